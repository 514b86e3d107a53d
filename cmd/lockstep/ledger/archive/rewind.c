#include "cmd/lockstep/ledger/archive/rewind.h"

#include <string.h>

#include "cmd/lockstep/ledger/ledger_reader.h"

static bool take_account(struct reply_cursor *page, struct balances *b)
{
    struct iovec name;
    money_t balance, reserved;
    const bool ok = balances_take(page, &name, &balance, &reserved);
    if (ok) {
        balances_set(b, name, balance);
    }
    return ok;
}

static bool take_hold(struct reply_cursor *page, struct balances *b)
{
    struct record r = {0};
    struct iovec value;
    if (!record_take_value(page, &value) || !record_append_reply(&r, value)) {
        return false;
    }
    struct hold hold = {.key.name = record_get(&r, "id"), .memo = record_get(&r, "data")};
    struct reply_cursor legs = record_inside(record_get(&r, "legs"));
    for (struct reply_cursor counted = legs; record_take_value(&counted, &value);) {
        hold.key.leg++;
    }
    while (record_take_value(&legs, &value)) {
        struct reply_cursor leg = record_inside(value);
        struct iovec payee;
        if (!record_take_value(&leg, &hold.payer) || !record_take_value(&leg, &payee) ||
            !record_take_value(&leg, &value) || !money_parse(value, &hold.amount)) {
            return false;
        }
        hold.key.leg--;
        balances_hold(b, &hold);
    }
    return true;
}

static bool scan(struct ledger_client *client, const char *command, const char *option,
                 bool (*take)(struct reply_cursor *page, struct balances *b), struct balances *b)
{
    char cursor[LEDGER_CLIENT_CURSOR_MAX] = "0";
    do {
        struct reply_cursor page;
        struct iovec reply;
        if (!ledger_client_call(client, LEDGER_ARGS(command, ledger_key_arg, cursor, "COUNT", "1000", option),
                                &reply) ||
            !ledger_client_page(client, reply, cursor, &page)) {
            return false;
        }
        while (page.at < page.end) {
            if (!take(&page, b)) {
                return ledger_client_malformed(client);
            }
        }
    } while (strcmp(cursor, "0") != 0);
    return true;
}

static bool is_first(void **seen, struct named key)
{
    return named_find(seen, key) == NULL && named_add(seen, key, sizeof key) != NULL;
}

/* Rewinds `b` by one entry. Only the first later entry about an account or hold shows its earlier state. */
static void take_back(struct balances *b, struct balances *seen, const struct record *entry,
                      const struct journal_leg *leg)
{
    const struct named key = balances_hold_key(entry);
    for (unsigned side = 0; side < JOURNAL_SIDES; side++) {
        if (is_first(&seen->accounts, (struct named){leg->accounts[side], 0})) {
            balances_set(b, leg->accounts[side], leg->before[side]);
        }
    }
    const struct hold *hold = leg->reserves || leg->releases ? named_find(&b->holds, key) : NULL;
    if (leg->reserves && is_first(&seen->holds, key) && (hold == NULL || !hold->is_inferred)) {
        named_remove(&b->holds, key);
    } else if (leg->releases && named_find(&seen->holds, key) != NULL) {
        named_remove(&seen->holds, key);
    } else if (leg->releases && hold == NULL) {
        balances_hold(b, &(struct hold){key, leg->amount, leg->accounts[JOURNAL_FROM], {0}, true});
    }
}

bool rewind_balances(struct ledger_client *client, const char *archive, uint64_t segment, uint64_t n,
                     struct balances *b)
{
    enum ledger_reader_status status;
    struct balances seen = {0};
    struct journal_leg leg;
    struct ledger_reader h = {0};
    bool ok = scan(client, "LEDGER.SCAN", "WITHBALANCES", take_account, b) &&
              scan(client, "LEDGER.HOLDS", NULL, take_hold, b) && ledger_reader_init(&h, client, archive, false);
    ledger_reader_seek_segment(&h, segment);
    while (ok && (status = ledger_reader_next_past(&h)) != LEDGER_READER_END) {
        ok = status == LEDGER_READER_ENTRY && journal_leg_of(client, &h.entry, &leg);
        if (ok && h.n > n) {
            take_back(b, &seen, &h.entry, &leg);
        }
    }
    ledger_reader_fini(&h);
    balances_fini(&seen);
    return ok;
}
