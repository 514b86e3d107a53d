#include "store/value/ledger/ledger_rewind.h"

#include <assert.h>

#include "store/value/ledger/ledger_chain.h"
#include "store/value/ledger/ledger_consumer.h"
#include "store/value/ledger/ledger_order.h"
#include "store/value/ledger/ledger_record.h"

#define REOPENED_MS UINT64_C(60000)
#define WORK_LEG ((uint64_t)64 * KEYSPACE_WORK_KEY)

/* A copy of legs. Their account names are stored in `names`, so that they outlive changes to the ledger. */
struct copied_legs {
    struct ledger_legs legs;
    char names[LEDGER_LEGS_MAX][2][LEDGER_NAME_BYTES_MAX];
};

static bool is_acknowledged_after(const struct value *ledger, uint64_t n)
{
    struct ledger_consumer consumer;
    struct cursor cursor;
    for (bool more = ledger_first(ledger, ELEMENT_CONSUMER, &cursor); more; more = ledger_next(&cursor)) {
        if (consumer_parse(cursor.element, &consumer) && consumer.n > n) {
            return true;
        }
    }
    return false;
}

static bool has_only_timeouts_after(const struct value_change *ledger, const struct ledger_head *head, uint64_t n)
{
    struct ledger_entry first;
    struct ledger_legs legs;
    struct record record;
    struct cursor cursor;
    bool ok = ledger_entry_at(&ledger->value, &head->journal, n + 1, &cursor);
    while (ok && cursor_is(&cursor, ELEMENT_ENTRY)) {
        ledger_legs_read(&cursor, &first, &legs);
        ok = first.kind == LEDGER_TIMEOUT && record_find(&ledger->value, 0, first.id, &record) &&
             record.legs == legs.n && stream_id_compare(record.end, first.at) == 0;
        (void)keyspace_should_continue(ledger->store, WORK_LEG);
    }
    return ok;
}

static void last_entry(const struct value *ledger, struct cursor *cursor, struct ledger_entry *entry)
{
    (void)value_at(ledger, ledger->count - 1, cursor);
    ledger_entry_read(entry, cursor->element);
}

static void remove_last_entry(struct value_change *ledger)
{
    char names[2][LEDGER_NAME_BYTES_MAX];
    struct ledger_account account;
    struct ledger_entry entry;
    struct cursor cursor;
    last_entry(&ledger->value, &cursor, &entry);
    const struct iovec accounts[] = {name_copy(names[0], entry.leg.from), name_copy(names[1], entry.leg.to)};
    value_remove(ledger, &cursor);
    for (unsigned i = 0; i < 2 && ledger_account_read(&ledger->value, accounts[i], &account); i++) {
        account.last = i == 0 ? entry.from_before : entry.to_before;
        ledger_account_write(ledger, &account);
    }
}

/* Copies a hold's legs. If its own entries are trimmed, takes them from the entries of its timeout. */
static void recover_legs(struct value_change *ledger, const struct record *hold, struct copied_legs *to)
{
    struct ledger_entry first;
    struct cursor cursor;
    const bool is_trimmed = !record_legs(&ledger->value, hold, &to->legs);
    if (is_trimmed) {
        (void)stream_seek(&ledger->value, hold->end, &cursor);
        ledger_legs_read(&cursor, &first, &to->legs);
    }
    for (unsigned i = 0; i < to->legs.n; i++) {
        to->legs.at[i].from = name_copy(to->names[i][0], to->legs.at[i].from);
        to->legs.at[i].to = name_copy(to->names[i][1], to->legs.at[i].to);
    }
    if (is_trimmed) {
        record_detach(ledger, hold->id, &to->legs);
    }
}

/* Reopens the hold that the journal's last entries have ended. Removes those entries, and returns their number. */
static uint64_t reopen_last_hold(struct value_change *ledger, bool has_terms)
{
    char id[LEDGER_NAME_BYTES_MAX];
    struct ledger_account payer;
    struct ledger_entry entry;
    struct copied_legs held;
    struct record hold;
    struct cursor cursor;
    last_entry(&ledger->value, &cursor, &entry);
    const bool is_found = record_find(&ledger->value, 0, name_copy(id, entry.id), &hold);
    assert(is_found);
    recover_legs(ledger, &hold, &held);
    for (unsigned i = 0; i < held.legs.n; i++) {
        remove_last_entry(ledger);
        if (ledger_account_read(&ledger->value, held.legs.at[i].from, &payer)) {
            payer.reserved = amount_sum(payer.reserved, held.legs.at[i].amount);
            ledger_account_write(ledger, &payer);
        }
        (void)keyspace_should_continue(ledger->store, WORK_LEG);
    }
    hold.state = STATE_PENDING;
    hold.end = (struct stream_id){0};
    hold.true_due_ms = has_terms ? entry.at.ms : 0;
    hold.is_reopened = has_terms;
    hold.due_ms = keyspace_deadline_after(ledger->store, REOPENED_MS);
    record_write(ledger, &hold, &held.legs);
    return held.legs.n;
}

/* Requires KEEP, since only then does the journal show all changes of floors and states. */
bool ledger_rewind(struct value_change *ledger, uint64_t n, bool has_terms)
{
    struct ledger_head head;
    struct stream_id last;
    ledger_head_read(&ledger->value, &head);
    if (n == head.journal.added) {
        return true;
    }
    if ((head.flags & LEDGER_KEEPS) == 0 || !ledger_entry_id(&ledger->value, &head.journal, n, &last) ||
        is_acknowledged_after(&ledger->value, n) || !has_only_timeouts_after(ledger, &head, n)) {
        return false;
    }
    while (head.journal.added > n) {
        head.journal.added -= reopen_last_hold(ledger, has_terms);
    }
    head.journal.last = last;
    if (n < head.chain_start) { /* the backup is older than the chain */
        ledger_chain_start(ledger, &head);
    }
    ledger_head_write(ledger, &head);
    return true;
}

/* The loop can go by rank, since the deadlines and legs that it rewrites sort after all records. */
void ledger_restore_deadlines(struct value_change *ledger)
{
    const uint64_t first = ledger_rank(&ledger->value, ELEMENT_RECORD),
                   n = ledger_count(&ledger->value, ELEMENT_RECORD);
    for (uint64_t rank = first; rank < first + n; rank++) {
        char id[LEDGER_NAME_BYTES_MAX];
        struct ledger_legs legs;
        struct record hold;
        struct cursor cursor;
        (void)keyspace_should_continue(ledger->store, 8 * KEYSPACE_WORK_KEY);
        if (value_at(&ledger->value, rank, &cursor) && record_parse(cursor.element, &hold) &&
            hold.state == STATE_PENDING && hold.true_due_ms != 0) {
            hold.id = name_copy(id, hold.id);
            record_remove_due(ledger, &hold);
            hold.due_ms = hold.true_due_ms;
            hold.true_due_ms = hold.is_reopened = 0;
            (void)record_legs(&ledger->value, &hold, &legs);
            record_write(ledger, &hold, &legs);
        }
    }
}
