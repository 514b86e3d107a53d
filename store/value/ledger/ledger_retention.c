/* With KEEP, a transfer goes through four stages:
 *
 *   in the journal --KEEP, acknowledged--> tombstone --forgotten_ms passes it--> forgotten --with its block--> gone
 *
 * The first and the last step are budgeted work, and don't change the reply to a retry. The middle one does, so it
 * is one assignment, made before any budgeted work of the same instant. A script's speculation
 * (store/speculation/overlay.c) and the log entry with its effects thus agree on which ids are remembered, although
 * their budgets differ. */
#include "store/value/ledger/ledger_retention.h"

#include "base/number.h"
#include "store/plant.h"
#include "store/value/ledger/ledger_chain.h"
#include "store/value/ledger/ledger_consumer.h"
#include "store/value/ledger/ledger_order.h"
#include "store/value/ledger/ledger_refusal.h"
#include "store/value/ledger/ledger_reversal.h"
#include "store/value/ledger/ledger_tombstone.h"

/* Without KEEP, younger entries are never trimmed. */
#define DEFAULT_KEEP_MS (UINT64_C(24) * 60 * 60 * 1000)
/* Trimming wakes at multiples of this, so that it finds many entries at once. */
#define TRIM_INTERVAL_MS UINT64_C(100)
/* The cutoff advances at this interval, by at most twice that: after an outage, clients have half of DEDUP to retry. */
#define STEP_MS UINT64_C(60000)
/* This many entries or tombstones take as long to remove as one key. */
#define REMOVALS_PER_KEY 4u

/* --- Forgetting ids ----------------------------------------------------------------------------------------------- */

static bool oldest_block(const struct value *ledger, struct cursor *cursor, struct tombstone_block *block)
{
    const bool found = ledger_first(ledger, ELEMENT_TOMBSTONES, cursor);
    if (found) {
        tombstones_open(block, cursor->element);
    }
    return found;
}

/* Advances the cutoff by at most `by_ms`, and forgets the tombstones up to it. */
static void forget(const struct value_change *ledger, struct ledger_head *head, uint64_t by_ms)
{
    const uint64_t dedup_ms = head->dedup_s * 1000;
    struct tombstone_block block;
    struct ledger_entry entry;
    struct cursor cursor;
    const bool has_blocks = oldest_block(&ledger->value, &cursor, &block);
    /* A ledger without tombstones takes no steps. The oldest one shows that the cluster was up at its time. */
    const uint64_t from_ms = max_u64(head->cutoff_ms, has_blocks ? saturating_sub(block.oldest_ms, dedup_ms) : 0);
    head->cutoff_ms = min_u64(from_ms + by_ms, saturating_sub(store_time_ms(ledger->store), dedup_ms));
    uint64_t until_ms = min_u64(head->cutoff_ms, head->journal.deleted.ms);
    if (ledger_oldest_entry(&ledger->value, &entry)) {
        until_ms = min_u64(until_ms, saturating_sub(entry.at.ms, 1));
    }
    if (has_blocks && block.oldest_ms <= until_ms) {
        head->forgotten_ms = max_u64(head->forgotten_ms, until_ms);
    }
}

static void step_if_due(const struct value_change *ledger, struct ledger_head *head)
{
    const uint64_t time_ms = store_time_ms(ledger->store);
    if ((head->flags & LEDGER_KEEPS) != 0 && head->step_ms <= time_ms) {
        forget(ledger, head, 2 * STEP_MS);
        head->step_ms = time_ms + STEP_MS;
    }
}

/* Removes the oldest block if all of it is forgotten. Returns the number of its tombstones. */
static unsigned purge_block(struct value_change *ledger, struct ledger_head *head)
{
    struct tombstone_block block;
    struct cursor cursor;
    if (!oldest_block(&ledger->value, &cursor, &block) || block.newest_ms > head->forgotten_ms) {
        return 0;
    }
    value_remove(ledger, &cursor);
    head->tombstones -= block.n;
    return block.n;
}

/* --- Trimming ----------------------------------------------------------------------------------------------------- */

/* The number of the newest entry that the archive has. */
static uint64_t archived(const struct value *ledger, const struct ledger_head *head)
{
    struct ledger_consumer slowest;
    if (ledger_slowest_consumer(ledger, &slowest)) {
        return STORE_PLANT(STORE_PLANT_LEDGER_TRIMS_UNACKED) ? UINT64_MAX : slowest.n;
    }
    return (head->flags & (LEDGER_KEEPS | LEDGER_NO_ARCHIVE)) == LEDGER_KEEPS ? 0 : UINT64_MAX;
}

bool ledger_is_ripe(const struct value_change *ledger, const struct ledger_entry *first)
{
    struct ledger_head head;
    ledger_head_read(&ledger->value, &head);
    return (head.flags & LEDGER_KEEPS) != 0 && first->at.ms + head.keep_s * 1000 <= store_time_ms(ledger->store) &&
           first->n + first->left <= archived(&ledger->value, &head);
}

struct trimming {
    struct value_change *ledger;
    struct ledger_head head;
    struct stream_id before;
    uint64_t archived, limit, removed;
    struct tombstone_writer tombstones;
};

static void trimming_begin(struct trimming *t, struct stream_id before, uint64_t limit)
{
    const uint64_t keep_ms = (t->head.flags & LEDGER_KEEPS) != 0 ? t->head.keep_s * 1000 : DEFAULT_KEEP_MS;
    const struct stream_id young = {saturating_sub(store_time_ms(t->ledger->store) + 1, keep_ms), 0};
    t->before = stream_id_compare(before, young) < 0 ? before : young;
    t->archived = archived(&t->ledger->value, &t->head);
    t->limit = limit;
    t->removed = 0;
    step_if_due(t->ledger, &t->head);
}

static void leave_tombstone(struct trimming *t, const struct record *record)
{
    uint8_t fingerprint[FINGERPRINT_BYTES];
    if ((t->head.flags & LEDGER_KEEPS) != 0 && !STORE_PLANT(STORE_PLANT_LEDGER_NO_TOMBSTONE)) {
        tombstone_fingerprint(record->id, fingerprint);
        tombstones_add(&t->tombstones, fingerprint, record);
    }
}

/* Updates a transfer's record before its entries are trimmed. Returns false if the entries must stay, as those of an
 * open hold do without KEEP. */
static bool trim_record(struct trimming *t, const struct ledger_entry *first, const struct ledger_legs *legs)
{
    char id[LEDGER_NAME_BYTES_MAX];
    struct record record;
    if (!record_find(&t->ledger->value, 0, name_copy(id, first->id), &record)) {
        return true;
    }
    if (record.state == STATE_PENDING) {
        if ((t->head.flags & LEDGER_KEEPS) == 0) {
            return false;
        }
        record_detach(t->ledger, record.id, legs);
    } else if (first->kind != LEDGER_PENDING) {
        record.state = first->kind == LEDGER_TIMEOUT ? STATE_TIMED_OUT : record.state;
        leave_tombstone(t, &record);
        (void)ledger_remove(t->ledger, ELEMENT_RECORD, record.id);
    }
    return true;
}

/* Trims as many transfers as one block of tombstones takes. Returns the number of their entries. */
static unsigned trim_some(struct trimming *t)
{
    const struct value *value = &t->ledger->value;
    struct record plain = {.state = STATE_DONE};
    struct ledger_entry first;
    struct ledger_legs legs;
    struct cursor cursor;
    unsigned n = 0;
    const uint64_t length = ledger_first(value, ELEMENT_ENTRY, &cursor) ? value->count - cursor_rank(&cursor) : 0;
    tombstones_begin(&t->tombstones, value, &t->head);
    while (n < length && n < BLOCK_TOMBSTONES_MAX && t->tombstones.block.n < BLOCK_TOMBSTONES_MAX) {
        ledger_legs_read(&cursor, &first, &legs);
        const struct stream_id last = {first.at.ms, first.at.seq + first.left};
        if (stream_id_compare(last, t->before) >= 0 || first.n + first.left > t->archived ||
            (t->removed > 0 && t->removed + legs.n > t->limit)) {
            break;
        }
        if (first.alone) {
            plain.id = first.id;
            plain.first = first.at;
            plain.arguments = ledger_arguments_hash(&legs, 0);
            leave_tombstone(t, &plain);
        } else if (first.kind < LEDGER_OPENED) {
            if (!trim_record(t, &first, &legs)) {
                break;
            }
            (void)value_at(value, value->count - length + n + legs.n, &cursor);
        }
        t->head.journal.deleted = last;
        t->removed += legs.n;
        n += legs.n;
    }
    if (n > 0 && (t->head.flags & LEDGER_CHAINED) != 0 && value_at(value, value->count - length + n - 1, &cursor)) {
        (void)ledger_entry_hash(cursor.element, &t->head.chain.trimmed);
    }
    value_remove_range(t->ledger, value->count - length, n);
    tombstones_end(&t->tombstones, t->ledger, &t->head);
    reversed_trim(t->ledger, t->head.journal.deleted);
    return n;
}

/* --- The schedule ------------------------------------------------------------------------------------------------- */

/* A backlog is due now rather than in the past, so that it does not hold up the expiry of other keys. */
static uint64_t next_due_ms(const struct value_change *ledger, const struct ledger_head *head, uint64_t archived_n)
{
    uint64_t due_ms = min_u64(LEDGER_NEVER_MS, refusals_due_ms(&ledger->value, head));
    struct tombstone_block block;
    struct ledger_entry entry;
    struct cursor cursor;
    if ((head->flags & LEDGER_KEEPS) != 0 && ledger_oldest_entry(&ledger->value, &entry) &&
        entry.n + entry.left <= archived_n) {
        const uint64_t ripe_ms = entry.at.ms + head->keep_s * 1000;
        due_ms = min_u64(due_ms, (ripe_ms + TRIM_INTERVAL_MS - 1) / TRIM_INTERVAL_MS * TRIM_INTERVAL_MS);
    }
    if (due_ms > store_time_ms(ledger->store) && oldest_block(&ledger->value, &cursor, &block)) {
        due_ms = min_u64(due_ms, block.newest_ms <= head->forgotten_ms ? 0 : head->step_ms);
    }
    return max_u64(due_ms, max_u64(store_time_ms(ledger->store), 1));
}

static void trimming_end(struct trimming *t)
{
    t->head.due_ms = next_due_ms(t->ledger, &t->head, t->archived);
    ledger_head_write(t->ledger, &t->head);
}

void ledger_schedule(struct value_change *ledger)
{
    struct ledger_head head;
    ledger_head_read(&ledger->value, &head);
    const uint64_t due_ms = next_due_ms(ledger, &head, archived(&ledger->value, &head));
    if (due_ms != head.due_ms) {
        head.due_ms = due_ms;
        ledger_head_write(ledger, &head);
    }
}

/* Sets up an extended head. Ids that were stored before may have any spelling. With KEEP, starts the hash chain. */
static void extend(const struct value_change *ledger, struct ledger_head *head)
{
    const uint64_t newest_ms = max_u64(store_time_ms(ledger->store), head->journal.last.ms) + LEDGER_ID_AHEAD_MS;
    for (unsigned i = 0; i < SPELLINGS && ledger->value.count > 1; i++) {
        head->spelled_ms[i] = max_u64(head->spelled_ms[i], newest_ms);
    }
    if ((head->flags & (LEDGER_KEEPS | LEDGER_CHAINED)) == LEDGER_KEEPS) {
        ledger_chain_start(ledger, head);
    }
}

void ledger_configure(struct value_change *ledger, struct ledger_head *head)
{
    struct ledger_head old;
    ledger_head_read(&ledger->value, &old);
    head->flags |= LEDGER_CONFIGURED;
    if (head->flags == old.flags && head->keep_s == old.keep_s && head->dedup_s == old.dedup_s) {
        return;
    }
    if (head->dedup_s < old.dedup_s) {
        forget(ledger, head, LEDGER_NEVER_MS);
    }
    if (head->flags != old.flags && (head->flags & LEDGER_EXTENDED) != 0) {
        extend(ledger, head);
    }
    ledger_head_write(ledger, head);
    ledger_schedule(ledger);
}

unsigned ledger_retain(struct value_change *ledger)
{
    struct trimming t;
    t.ledger = ledger;
    ledger_head_read(&ledger->value, &t.head);
    if (t.head.flags == 0 || t.head.due_ms > store_time_ms(ledger->store)) {
        return 0;
    }
    trimming_begin(&t, STREAM_ID_MAX, UINT64_MAX);
    unsigned n = purge_block(ledger, &t.head);
    n += refusals_purge(ledger, &t.head);
    n += (t.head.flags & LEDGER_KEEPS) != 0 ? trim_some(&t) : 0;
    trimming_end(&t);
    return 1 + n / REMOVALS_PER_KEY;
}

uint64_t ledger_trim(struct value_change *ledger, struct stream_id id, uint64_t limit)
{
    struct trimming t;
    t.ledger = ledger;
    ledger_head_read(&ledger->value, &t.head);
    trimming_begin(&t, id, limit);
    while (trim_some(&t) > 0) {
        (void)keyspace_should_continue(ledger->store, KEYSPACE_WORK_KEY);
    }
    if (t.removed > 0) {
        trimming_end(&t);
    }
    return t.removed;
}
