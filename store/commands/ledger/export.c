/* LEDGER.EXPORT: a ledger as the records that LEDGER.IMPORT takes (docs/reference/ledger.md). */
#include "store/commands/ledger/entry_reply.h"
#include "store/value/ledger/ledger_import.h"
#include "store/value/ledger/ledger_order.h"
#include "store/value/ledger/ledger_refusal.h"
#include "store/value/ledger/ledger_retention.h"

struct exporter {
    struct store_call *call;
    struct value ledger;
    struct ledger_head head;
    unsigned extras;       /* the optional fields to export with each entry */
    size_t records, words; /* the records in the page, and the words in the open record */
};

/* --- Fields ------------------------------------------------------------------------------------------------------- */

static void put_name(struct exporter *x, const char *name)
{
    reply_text(x->call, name);
    x->words += 2;
}

/* Writes a field, unless its value is empty. */
static void put_bytes(struct exporter *x, const char *name, struct iovec value)
{
    if (value.iov_len > 0) {
        put_name(x, name);
        reply_bulk(x->call, value);
    }
}

static void put_digits(struct exporter *x, const char *name, int128 value)
{
    put_name(x, name);
    ledger_reply_digits(x->call, value);
}

static void put_unless(struct exporter *x, const char *name, int128 value, int128 preset)
{
    if (value != preset) {
        put_digits(x, name, value);
    }
}

static void put_id(struct exporter *x, const char *name, struct stream_id id)
{
    put_name(x, name);
    stream_reply_id(x->call, id);
}

static void put_hex(struct exporter *x, const char *name, struct iovec bytes)
{
    put_name(x, name);
    ledger_reply_hex(x->call, bytes);
}

static void record_begin(struct exporter *x, const char *type)
{
    x->records++;
    x->words = 0;
    reply_array_open(x->call);
    put_bytes(x, "type", arg_of(type));
}

static void record_end(struct exporter *x)
{
    reply_array_close(x->call, x->words);
}

/* --- Records ------------------------------------------------------------------------------------------------------ */

static void export_head(struct exporter *x, struct iovec element)
{
    struct ledger_head *head = &x->head;
    (void)element;
    record_begin(x, "ledger");
    if ((head->flags & LEDGER_KEEPS) != 0) {
        put_digits(x, "keep", head->keep_s);
    }
    put_digits(x, "dedup", head->dedup_s);
    put_digits(x, "timedids", (head->flags & LEDGER_TIMED_IDS) != 0);
    put_digits(x, "wide", (head->flags & LEDGER_WIDE) != 0);
    put_digits(x, "noarchive", (head->flags & LEDGER_NO_ARCHIVE) != 0);
    put_digits(x, "added", head->journal.added);
    put_digits(x, "entries", stream_length(&x->ledger));
    put_id(x, "last-trimmed", head->journal.deleted);
    put_digits(x, "watermark", head->forgotten_ms > 0 ? head->forgotten_ms + LEDGER_ID_AHEAD_MS : 0);
    put_unless(x, "refusals-watermark", head->refused_ms, 0);
    if ((head->flags & LEDGER_CHAINED) != 0) {
        put_hex(x, "id", LEDGER_BYTES_OF(head->chain.identity));
        put_digits(x, "chain-start", head->chain_start);
        put_hex(x, "start-hash", LEDGER_BYTES_OF(head->chain.start));
        put_hex(x, "trimmed-hash", LEDGER_BYTES_OF(head->chain.trimmed));
    }
    record_end(x);
}

static void export_account(struct exporter *x, struct iovec element)
{
    struct ledger_account account;
    struct ledger_walk walk;
    account_take(element, &account);
    ledger_walk_begin(&walk, &x->ledger, &account, x->head.journal.deleted);
    record_begin(x, "account");
    put_bytes(x, "name", account.name);
    put_bytes(x, "unit", account_unit(&account));
    put_digits(x, "balance", account.balance);
    put_digits(x, "reserved", account.reserved);
    if (account.floor == LEDGER_NO_FLOOR) {
        put_bytes(x, "floor", arg_of("none"));
    } else {
        put_digits(x, "floor", account.floor);
    }
    put_bytes(x, "state", arg_of(ledger_account_states[account.state]));
    put_bytes(x, "metadata", ledger_metadata_read(&x->ledger, account.name));
    put_unless(x, "archived", walk.n, 0);
    record_end(x);
}

static void export_limits(struct exporter *x, struct iovec element)
{
    char name[LEDGER_FIELD_BYTES];
    struct ledger_limits limits;
    ledger_limits_read(&x->ledger, ledger_label(element), 0, &limits);
    for (const struct ledger_limit *limit = limits.at; limit < limits.at + limits.n; limit++) {
        record_begin(x, "limit");
        put_bytes(x, "account", ledger_label(element));
        put_digits(x, "seconds", limit->seconds);
        put_unless(x, "amount", limit->most.amount, LIMIT_NONE);
        put_unless(x, "count", limit->most.count, LIMIT_NONE);
        put_unless(x, "bucket", limit->bucket, 0);
        for (unsigned i = 0; i < LIMIT_BUCKETS; i++) {
            put_unless(x, ledger_field_name(name, "amount", i), limit->used[i].amount, 0);
            put_unless(x, ledger_field_name(name, "count", i), limit->used[i].count, 0);
        }
        record_end(x);
    }
}

static void export_entry(struct exporter *x, struct iovec element)
{
    struct ledger_entry entry;
    ledger_entry_read(&entry, element);
    record_begin(x, "entry");
    put_id(x, "entry", entry.at);
    x->words += ledger_reply_entry_fields(x->call, &x->ledger, &entry, x->extras);
    record_end(x);
}

/* Writes the fields that holds and tombstones have in common. */
static void put_result(struct exporter *x, const struct record *record)
{
    put_bytes(x, "state", arg_of(ledger_record_states[record_exact_state(&x->ledger, record)]));
    put_digits(x, "hash", record->arguments);
    put_id(x, "entry", record->first);
    if (record->state >= STATE_POSTED) {
        put_id(x, "end", record->end);
        put_unless(x, "capture", record->capture, 0);
        put_unless(x, "partial", record->state == STATE_POSTED_PART, 0);
    }
}

static void put_detached_legs(struct exporter *x, const struct record *hold)
{
    char name[LEDGER_FIELD_BYTES];
    struct ledger_legs legs;
    if (stream_id_compare(hold->first, x->head.journal.deleted) > 0 || !record_legs(&x->ledger, hold, &legs)) {
        return;
    }
    for (unsigned i = 0; i < legs.n; i++) {
        put_bytes(x, ledger_field_name(name, "from", i), legs.at[i].from);
        put_bytes(x, ledger_field_name(name, "to", i), legs.at[i].to);
        put_digits(x, ledger_field_name(name, "amount", i), legs.at[i].amount);
    }
    put_bytes(x, "data", legs.data);
}

static void put_refusal(struct exporter *x, const struct record *record)
{
    put_digits(x, "hash", record->arguments);
    put_digits(x, "reason", record->outcome);
    put_digits(x, "leg", record->leg);
}

/* Exports a refusal. Its id is always spelled as a ULID, which can express any 128 bits. */
static void export_refusal(struct exporter *x, struct iovec element)
{
    char text[TIMED_ID_TEXT_MAX];
    struct record record;
    struct timed_id id;
    if (refusal_parse(element, &id, &record) && timed_id_ms(&id) > x->head.refused_ms) {
        record_begin(x, "refusal");
        put_bytes(x, "id", timed_id_format(&id, SPELLING_ULID + SPELLING_UPPER, text));
        put_refusal(x, &record);
        record_end(x);
    }
}

static void export_record(struct exporter *x, struct iovec element)
{
    struct record record;
    if (!record_parse(element, &record) || record.state == STATE_DONE) { /* the journal entries suffice */
        return;
    }
    record_begin(x, record.state == STATE_REFUSED ? "refusal" : "hold");
    put_bytes(x, "id", record.id);
    const bool is_kept_open = record.state == STATE_PENDING && record.true_due_ms != 0;
    put_unless(x, "deadline", is_kept_open ? record.true_due_ms : record.due_ms, 0);
    if (record.state == STATE_REFUSED) {
        put_refusal(x, &record);
    } else {
        put_result(x, &record);
        put_digits(x, "legs", record.legs);
        put_detached_legs(x, &record);
    }
    record_end(x);
}

static void export_tombstones(struct exporter *x, struct iovec element)
{
    struct tombstone_block block;
    struct record record;
    tombstones_open(&block, element);
    for (unsigned i = 0; i < block.n; i++) {
        const uint8_t *fingerprint = tombstones_next(&block, &record);
        if (tombstone_entry(&record).ms > x->head.forgotten_ms) {
            record_begin(x, "tombstone");
            put_hex(x, "fingerprint", (struct iovec){(void *)(uintptr_t)fingerprint, FINGERPRINT_BYTES});
            put_result(x, &record);
            record_end(x);
        }
    }
}

static void export_reversed(struct exporter *x, struct iovec element)
{
    char name[LEDGER_FIELD_BYTES];
    struct ledger_reversed reversed;
    if (reversed_parse(element, &reversed)) {
        record_begin(x, "reversed");
        put_id(x, "entry", reversed.payment);
        for (unsigned i = 0; i < reversed.n; i++) {
            put_digits(x, ledger_field_name(name, "amount", i), reversed.amounts[i]);
        }
        record_end(x);
    }
}

static void export_consumer(struct exporter *x, struct iovec element)
{
    struct ledger_consumer consumer;
    (void)consumer_parse(element, &consumer);
    record_begin(x, "consumer");
    put_bytes(x, "name", consumer.name);
    put_digits(x, "n", consumer.n);
    put_id(x, "entry", consumer.entry);
    put_bytes(x, "seal", consumer.seal);
    record_end(x);
}

/* --- Pages -------------------------------------------------------------------------------------------------------- */

/* An export's sections. An element takes one cursor position per record that it may yield, so COUNT bounds a page. */
static const struct section {
    enum ledger_element kind;
    unsigned positions;
    void (*put)(struct exporter *x, struct iovec element);
} sections[] = {
    {ELEMENT_HEAD, 1, export_head},
    {ELEMENT_ACCOUNT, 1, export_account},
    {ELEMENT_LIMITS, LEDGER_LIMITS_MAX, export_limits},
    {ELEMENT_ENTRY, 1, export_entry},
    {ELEMENT_RECORD, 1, export_record},
    {ELEMENT_REFUSAL, 1, export_refusal},
    {ELEMENT_REVERSED, 1, export_reversed},
    {ELEMENT_TOMBSTONES, BLOCK_TOMBSTONES_MAX, export_tombstones},
    {ELEMENT_CONSUMER, 1, export_consumer},
};

/* Replies the elements that begin at the positions from `from` to before `end`. Returns the number of all positions. */
static uint64_t export_range(struct exporter *x, uint64_t from, uint64_t end)
{
    uint64_t base = 0;
    for (const struct section *s = sections; s < sections + sizeof sections / sizeof sections[0]; s++) {
        const uint64_t count = ledger_count(&x->ledger, s->kind);
        uint64_t i = from > base ? (from - base + s->positions - 1) / s->positions : 0;
        struct cursor cursor;
        bool more = i < count && value_at(&x->ledger, ledger_rank(&x->ledger, s->kind) + i, &cursor);
        for (; more && base + i * s->positions < end &&
               keyspace_should_continue(x->call->store, 16 * s->positions * KEYSPACE_WORK_KEY);
             i++) {
            s->put(x, cursor.element);
            more = ledger_next(&cursor);
        }
        base += count * s->positions;
    }
    return base;
}

/* The export cursor is written like an entry id, "position-checksum". The checksum detects a change of the ledger. */
void cmd_ledger_export(struct store_call *call)
{
    struct exporter x = {.call = call, .extras = JOURNAL_TERMS};
    struct store_call plain = *call;
    struct stream_id scan_cursor;
    uint64_t count;
    if (!stream_id_parse(call->argv[2], 0, &scan_cursor, NULL) || scan_cursor.ms > INT64_MAX) {
        reply_error(call, "ERR invalid cursor");
        return;
    }
    if (call->argc > 3 && arg_is(call->argv[call->argc - 1], "WITHUNITS")) {
        x.extras |= JOURNAL_UNITS;
        plain.argc--;
    }
    call->has_failed = !ledger_count_parse(&plain, 3, &count);
    if (call->has_failed || !ledger_open_read(call, &x.ledger) || !ledger_exists(call, &x.ledger)) {
        return;
    }
    const struct stream_id next = {scan_cursor.ms + count, value_sum(keyspace_find(call->store, call->argv[1]))};
    if (scan_cursor.ms > 0 && scan_cursor.seq != next.seq) {
        reply_error(
            call,
            "ERR the ledger has changed since the last page: use `lockstep ledger export`, which reads a snapshot");
        return;
    }
    ledger_head_read(&x.ledger, &x.head);
    reply_array(call, 2);
    if (next.ms < export_range(&x, 0, 0)) {
        stream_reply_id(call, next);
    } else {
        reply_text(call, "0");
    }
    reply_array_open(call);
    (void)export_range(&x, scan_cursor.ms, next.ms);
    reply_array_close(call, x.records);
}
