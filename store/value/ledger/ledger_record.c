#include "store/value/ledger/ledger_record.h"

#include <assert.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "store/arg.h"
#include "store/value/ledger/ledger_order.h"
#include "store/value/ledger/ledger_tombstone.h"

uint64_t ledger_arguments_hash(const struct ledger_legs *legs, uint64_t pending_ms)
{
    uint64_t hash = XXH3_64bits_withSeed(legs->data.iov_base, legs->data.iov_len, pending_ms);
    for (const struct ledger_leg *leg = legs->at; leg < legs->at + legs->n; leg++) {
        const int64_t narrow = (int64_t)leg->amount;
        hash = XXH3_64bits_withSeed(leg->from.iov_base, leg->from.iov_len, hash);
        hash = XXH3_64bits_withSeed(leg->to.iov_base, leg->to.iov_len, hash);
        hash = narrow == leg->amount ? XXH3_64bits_withSeed(&narrow, sizeof narrow, hash)
                                     : XXH3_64bits_withSeed(&leg->amount, sizeof leg->amount, hash);
    }
    return legs->reverses.iov_len > 0 ? XXH3_64bits_withSeed(legs->reverses.iov_base, legs->reverses.iov_len, hash)
                                      : hash;
}

/* --- Finding ------------------------------------------------------------------------------------------------------ */

bool record_parse(struct iovec element, struct record *record)
{
    struct reader r = read_from(element);
    record->id = take_text(&r, LEDGER_NAME_BYTES_MAX);
    if (!r.ok || r.end - r.at < 9) {
        return false;
    }
    record->state = (enum record_state)r.at[0];
    record->arguments = stream_number_read(r.at + 1, 8);
    r.at += 9;
    uint64_t *const numbers[] = {&record->first.ms, &record->first.seq, &record->end.ms,
                                 &record->end.seq,  &record->due_ms,    &record->capture,
                                 &record->legs,     &record->outcome,   &record->leg};
    for (unsigned i = 0; i < sizeof numbers / sizeof numbers[0]; i++) {
        *numbers[i] = r.at < r.end ? take_number(&r) : 0;
    }
    /* The rest of a pending record is space reserved for the entries that will end it. */
    return r.ok && record->id.iov_len > 0 && record->state <= STATE_POSTED_PART && record->legs <= LEDGER_LEGS_MAX &&
           record->outcome <= LEDGER_FINAL_MAX && (r.at == r.end || record->state == STATE_PENDING);
}

static bool element_find(const struct value *ledger, struct iovec id, struct record *record)
{
    struct cursor cursor;
    return ledger_find(ledger, ELEMENT_RECORD, id, &cursor) && record_parse(cursor.element, record);
}

/* If `last` is on the last entry of a transfer with this id and no record, makes the record that it would have. */
static bool record_of_entries(const struct cursor *last, struct iovec id, struct record *record)
{
    struct ledger_entry entry;
    struct ledger_legs legs;
    ledger_entry_read(&entry, last->element);
    if (!entry.alone || entry.left > 0 || !arg_equal(entry.id, id)) {
        return false;
    }
    struct cursor first = *last, cursor = *last;
    for (unsigned left = 1; cursor_previous(&cursor) && cursor_is(&cursor, ELEMENT_ENTRY); left++) {
        ledger_entry_read(&entry, cursor.element);
        if (entry.left != left) {
            break;
        }
        first = cursor;
    }
    ledger_legs_read(&first, &entry, &legs);
    *record = (struct record){.state = STATE_DONE, .arguments = ledger_arguments_hash(&legs, 0), .first = entry.at};
    return true;
}

/* Finds a transfer in the journal. The map has only the low bits of its entry's `number`, so tries each match. */
static bool entry_find(const struct value *ledger, uint32_t number, struct iovec id, struct record *record)
{
    struct stream_head head;
    struct cursor cursor;
    ledger_journal_end(ledger, &head, &cursor);
    const uint64_t back = (head.added - number) & (MAP_ENTRY - 1);
    for (uint64_t n = head.added - back; ledger_entry_at(ledger, &head, n, &cursor); n -= MAP_ENTRY) {
        if (record_of_entries(&cursor, id, record)) {
            return true;
        }
    }
    return false;
}

static bool find_in_small(const struct value *ledger, struct iovec id, struct record *record)
{
    struct cursor cursor;
    for (bool more = ledger_first(ledger, ELEMENT_ENTRY, &cursor); more; more = cursor_next(&cursor)) {
        if (record_of_entries(&cursor, id, record)) {
            return true;
        }
    }
    return ledger->count > 0 && element_find(ledger, id, record);
}

static bool find_in_large(const struct value *ledger, struct iovec id, struct record *record)
{
    struct map_search search;
    map_search_begin(&search, &ledger->large->map, ledger_id_hash(id, ledger->large->seed));
    for (uint32_t n = map_search_next(&search); n != 0; n = map_search_next(&search)) {
        if (n >= MAP_ENTRY ? entry_find(ledger, n, id, record) : n == MAP_RECORD && element_find(ledger, id, record)) {
            return true;
        }
    }
    return false;
}

bool record_find(const struct value *ledger, unsigned flags, struct iovec id, struct record *record)
{
    const bool found =
        (ledger->large != NULL ? find_in_large(ledger, id, record) : find_in_small(ledger, id, record)) ||
        ((flags & LEDGER_KEEPS) != 0 && tombstone_find(ledger, id, record));
    record->id = id;
    return found;
}

void record_of_due(const struct value *ledger, struct iovec due, struct record *record)
{
    const struct iovec id = {(uint8_t *)due.iov_base + 9, due.iov_len - 9};
    const bool found = element_find(ledger, id, record);
    assert(found);
    (void)found;
    record->id = id;
}

enum record_state record_exact_state(const struct value *ledger, const struct record *record)
{
    struct ledger_entry entry;
    struct cursor cursor;
    if (record->state != STATE_VOIDED || !stream_seek(ledger, record->end, &cursor)) {
        return record->state;
    }
    ledger_entry_read(&entry, cursor.element);
    return entry.kind == LEDGER_TIMEOUT ? STATE_TIMED_OUT : STATE_VOIDED;
}

/* --- The legs of holds -------------------------------------------------------------------------------------------- */

static bool held_parse(struct iovec element, struct ledger_legs *legs)
{
    struct reader r = read_from(element);
    const struct iovec id = take_text(&r, LEDGER_NAME_BYTES_MAX);
    const uint64_t n = take_number(&r);
    for (legs->n = 0; legs->n < n && legs->n < LEDGER_LEGS_MAX; legs->n++) {
        struct ledger_leg *leg = &legs->at[legs->n];
        leg->from = take_text(&r, LEDGER_NAME_BYTES_MAX);
        leg->to = take_text(&r, LEDGER_NAME_BYTES_MAX);
        leg->amount = take_amount(&r);
    }
    legs->data = take_rest(&r);
    legs->reverses = (struct iovec){0};
    return r.ok && id.iov_len > 0 && n > 0 && n == legs->n && legs->data.iov_len <= LEDGER_DATA_BYTES_MAX;
}

bool held_valid(struct iovec element)
{
    struct ledger_legs legs;
    return held_parse(element, &legs);
}

bool record_legs(const struct value *ledger, const struct record *record, struct ledger_legs *legs)
{
    struct ledger_entry first;
    struct cursor cursor;
    if (record->state != STATE_REFUSED && stream_seek(ledger, record->first, &cursor)) {
        ledger_legs_read(&cursor, &first, legs);
        return true;
    }
    return record->state == STATE_PENDING && ledger_find(ledger, ELEMENT_HELD, record->id, &cursor) &&
           held_parse(cursor.element, legs);
}

void record_detach(struct value_change *ledger, struct iovec id, const struct ledger_legs *legs)
{
    uint8_t bytes[1 + LEDGER_LEGS_MAX * (2 * TEXT_BYTES_MAX + AMOUNT_BYTES_MAX) + LEDGER_DATA_BYTES_MAX];
    uint8_t *to = put_number(bytes, legs->n);
    for (const struct ledger_leg *leg = legs->at; leg < legs->at + legs->n; leg++) {
        to = put_amount(put_text(put_text(to, leg->from), leg->to), leg->amount);
    }
    if (legs->data.iov_len > 0) {
        memcpy(to, legs->data.iov_base, legs->data.iov_len);
    }
    ledger_put_named(ledger, ELEMENT_HELD, id, (struct iovec){bytes, (size_t)(to - bytes) + legs->data.iov_len});
}

/* --- Writing ------------------------------------------------------------------------------------------------------ */

struct iovec due_element(uint8_t bytes[DUE_BYTES_MAX], uint64_t due_ms, struct iovec id)
{
    bytes[0] = ELEMENT_DUE;
    memcpy(stream_number_write(bytes + 1, due_ms, 8), id.iov_base, id.iov_len);
    return (struct iovec){bytes, 9 + id.iov_len};
}

void record_write(struct value_change *ledger, const struct record *record, const struct ledger_legs *held)
{
    uint8_t bytes[9 + 9 * NUMBER_BYTES_MAX + LEDGER_LEGS_MAX * (LEDGER_LEG_BYTES_MAX + 3 * LEDGER_NAME_BYTES_MAX)];
    const uint64_t numbers[] = {record->first.ms, record->first.seq, record->end.ms,  record->end.seq, record->due_ms,
                                record->capture,  record->legs,      record->outcome, record->leg};
    unsigned n = sizeof numbers / sizeof numbers[0];
    assert((held != NULL) == (record->state == STATE_PENDING));
    bytes[0] = (uint8_t)(record->state == STATE_TIMED_OUT ? STATE_VOIDED : record->state);
    uint8_t *to = stream_number_write(bytes + 1, record->arguments, 8);
    while (held == NULL && n > 0 && numbers[n - 1] == 0) {
        n--; /* zeros at the end are left out */
    }
    for (unsigned i = 0; i < n; i++) {
        to = put_number(to, numbers[i]);
    }
    /* An open hold reserves the space for the entries that end it, so that it can end when memory is full. */
    for (unsigned i = 0; held != NULL && i < held->n; i++) {
        const size_t room =
            LEDGER_LEG_BYTES_MAX + record->id.iov_len + held->at[i].from.iov_len + held->at[i].to.iov_len;
        to = (uint8_t *)memset(to, 0, room) + room;
    }
    ledger_put_named(ledger, ELEMENT_RECORD, record->id, (struct iovec){bytes, (size_t)(to - bytes)});
    if (record->due_ms > 0) {
        ledger_put(ledger, due_element(bytes, record->due_ms, record->id));
        ledger->value.timed = true;
    }
}

void record_remove_due(struct value_change *ledger, const struct record *record)
{
    uint8_t bytes[DUE_BYTES_MAX];
    (void)ledger_remove(ledger, ELEMENT_DUE, ledger_label(due_element(bytes, record->due_ms, record->id)));
}

void record_close(struct value_change *ledger, struct record *record)
{
    record_remove_due(ledger, record);
    if (record->state == STATE_PENDING && ledger_flags(&ledger->value) != 0) {
        (void)ledger_remove(ledger, ELEMENT_HELD, record->id);
    }
    record->due_ms = 0;
}
