#include "cmd/lockstep/ledger/archive/rewind.h"

#include <string.h>

#include "cmd/lockstep/ledger/history.h"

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

static bool scan(struct books *books, const char *command, const char *option,
                 bool (*take)(struct reply_cursor *page, struct balances *b), struct balances *b)
{
    char cursor[BOOKS_CURSOR_MAX] = "0";
    do {
        struct reply_cursor page;
        struct iovec reply;
        if (!books_call(books, BOOKS_WORDS(command, books_key, cursor, "COUNT", "1000", option), &reply) ||
            !books_page(books, reply, cursor, &page)) {
            return false;
        }
        while (page.at < page.end) {
            if (!take(&page, b)) {
                return books_malformed(books);
            }
        }
    } while (strcmp(cursor, "0") != 0);
    return true;
}

static bool is_first(void **seen, struct named key)
{
    return named_find(seen, key) == NULL && named_add(seen, key, sizeof key) != NULL;
}

/* The first later entry about an account or hold says what it was before. */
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

bool rewind_balances(struct books *books, const char *archive, uint64_t segment, uint64_t n, struct balances *b)
{
    enum history_status status;
    struct balances seen = {0};
    struct journal_leg leg;
    struct history h = {0};
    bool ok = scan(books, "LEDGER.SCAN", "WITHBALANCES", take_account, b) &&
              scan(books, "LEDGER.HOLDS", NULL, take_hold, b) && history_init(&h, books, archive, false);
    history_seek_segment(&h, segment);
    while (ok && (status = history_next_past(&h)) != HISTORY_END) {
        ok = status == HISTORY_ENTRY && journal_leg_of(books, &h.entry, &leg);
        if (ok && h.n > n) {
            take_back(b, &seen, &h.entry, &leg);
        }
    }
    history_fini(&h);
    balances_fini(&seen);
    return ok;
}
