#include "store/value/hash.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "store/keyspace/shortage/exhausted.h"
#include "store/value/types.h"

/* Redis calls a hash with more fields, or a longer name or value, a "hashtable". */
#define LISTPACK_FIELDS 512u
#define LISTPACK_BYTES 64u

#define DEADLINE_BYTES 8u

/* --- Fields ------------------------------------------------------------------------------------------------------- */

void hash_field_read(struct hash_field *field, struct iovec element)
{
    const uint8_t *end = (const uint8_t *)element.iov_base + element.iov_len;
    size_t head;
    const uint8_t *at = packed_length_read(element.iov_base, &head);
    field->deadline_ms = KEYSPACE_NO_DEADLINE;
    if (head & 1) {
        memcpy(&field->deadline_ms, at, DEADLINE_BYTES);
        at += DEADLINE_BYTES;
    }
    field->name = (struct iovec){.iov_base = (void *)(uintptr_t)at, .iov_len = head >> 1};
    at += field->name.iov_len;
    field->value = (struct iovec){.iov_base = (void *)(uintptr_t)at, .iov_len = (size_t)(end - at)};
}

static bool valid(struct iovec element)
{
    const uint8_t *end = (const uint8_t *)element.iov_base + element.iov_len;
    uint64_t deadline_ms = 0;
    size_t head;
    const uint8_t *at = packed_length_check(element.iov_base, end, &head);
    if (at != NULL && (head & 1) != 0 && end - at >= (ptrdiff_t)DEADLINE_BYTES) {
        memcpy(&deadline_ms, at, DEADLINE_BYTES);
    }
    return at != NULL && (head >> 1) + (head & 1) * DEADLINE_BYTES <= (size_t)(end - at) && deadline_ms <= INT64_MAX;
}

static bool special(struct iovec element)
{
    struct hash_field field;
    hash_field_read(&field, element);
    return field.name.iov_len > LISTPACK_BYTES || field.value.iov_len > LISTPACK_BYTES;
}

static const char *encoding(const struct value *hash)
{
    return hash->count > LISTPACK_FIELDS || hash->timed || value_special(hash) > 0 ? "hashtable" : "listpack";
}

/* --- The order of names ------------------------------------------------------------------------------------------- */

uint64_t hash_mark(struct iovec name)
{
    return XXH3_64bits(name.iov_base, name.iov_len);
}

static uint64_t mark(struct iovec element)
{
    struct hash_field field;
    hash_field_read(&field, element);
    return hash_mark(field.name);
}

static bool same(const struct wanted *wanted, struct iovec element)
{
    struct hash_field field;
    hash_field_read(&field, element);
    return field.name.iov_len == wanted->bytes.iov_len &&
           memcmp(field.name.iov_base, wanted->bytes.iov_base, field.name.iov_len) == 0;
}

static int compare(const struct wanted *wanted, struct iovec element)
{
    struct hash_field field;
    hash_field_read(&field, element);
    const uint64_t hash = hash_mark(field.name);
    if (hash != wanted->mark) {
        return wanted->mark < hash ? -1 : 1;
    }
    if (field.name.iov_len != wanted->bytes.iov_len) {
        return wanted->bytes.iov_len < field.name.iov_len ? -1 : 1;
    }
    return memcmp(wanted->bytes.iov_base, field.name.iov_base, field.name.iov_len);
}

static void want_name(struct wanted *wanted, struct iovec name)
{
    *wanted = (struct wanted){.mark = hash_mark(name), .compare = compare, .bytes = name};
}

static void want(struct wanted *wanted, struct iovec element)
{
    struct hash_field field;
    hash_field_read(&field, element);
    want_name(wanted, field.name);
}

/* --- Deadlines ---------------------------------------------------------------------------------------------------- */

/* An element of the index: the deadline of a field, and the hash of its name. */
struct timing {
    uint64_t deadline_ms, name_hash;
};
static_assert(sizeof(struct timing) <= VALUE_INDEX_BYTES_MAX, "fits an index");

static struct timing timing_read(struct iovec element)
{
    struct timing timing;
    memcpy(&timing, element.iov_base, sizeof timing);
    return timing;
}

static size_t index_element(uint8_t to[VALUE_INDEX_BYTES_MAX], struct iovec element, uint32_t seed)
{
    (void)seed; /* unused: the index must hold the same unseeded hash that orders the fields */
    struct hash_field field;
    hash_field_read(&field, element);
    if (field.deadline_ms == KEYSPACE_NO_DEADLINE) {
        return 0;
    }
    const struct timing timing = {field.deadline_ms, hash_mark(field.name)};
    memcpy(to, &timing, sizeof timing);
    return sizeof timing;
}

static uint64_t index_mark(struct iovec element)
{
    return timing_read(element).deadline_ms;
}

static int index_compare(const struct wanted *wanted, struct iovec element)
{
    const struct timing timing = timing_read(element);
    if (timing.deadline_ms != wanted->mark) {
        return wanted->mark < timing.deadline_ms ? -1 : 1;
    }
    return wanted->number < timing.name_hash ? -1 : wanted->number > timing.name_hash;
}

static void index_want(struct wanted *wanted, struct iovec element)
{
    const struct timing timing = timing_read(element);
    *wanted = (struct wanted){.mark = timing.deadline_ms, .compare = index_compare, .number = timing.name_hash};
}

static bool timed(struct iovec element)
{
    struct hash_field field;
    hash_field_read(&field, element);
    return field.deadline_ms != KEYSPACE_NO_DEADLINE;
}

static uint64_t next_deadline(const struct value *hash)
{
    uint64_t next = KEYSPACE_NO_DEADLINE;
    struct cursor cursor;
    if (hash->large != NULL) {
        return tree_at(&hash->large->index, 0, &cursor) ? index_mark(cursor.element) : next;
    }
    for (bool more = value_at(hash, 0, &cursor); more; more = cursor_next(&cursor)) {
        struct hash_field field;
        hash_field_read(&field, cursor.element);
        next = field.deadline_ms < next ? field.deadline_ms : next;
    }
    return next;
}

/* A comparison that finds the first index element with a deadline after wanted->mark. */
static int compare_due(const struct wanted *wanted, struct iovec element)
{
    return wanted->mark < timing_read(element).deadline_ms ? -1 : 1;
}

uint64_t hash_count(const struct value *hash, uint64_t time_ms)
{
    const struct wanted due = {.mark = time_ms, .compare = compare_due};
    struct cursor cursor;
    uint64_t n = 0;
    if (!hash->timed) {
        return hash->count;
    }
    if (hash->large != NULL) {
        (void)tree_seek(&hash->large->index, &due, &cursor);
        return hash->count - cursor_rank(&cursor);
    }
    for (bool more = value_at(hash, 0, &cursor); more; more = cursor_next(&cursor)) {
        struct hash_field field;
        hash_field_read(&field, cursor.element);
        n += field.deadline_ms > time_ms;
    }
    return n;
}

/* Finds the first of all fields with this hash, whatever their names. */
static int compare_hash(const struct wanted *wanted, struct iovec element)
{
    return wanted->mark <= mark(element) ? -1 : 1;
}

/* Puts `cursor` on a field whose deadline has passed. */
static bool find_due(const struct value_change *change, uint64_t time_ms, struct cursor *cursor)
{
    const struct value *hash = &change->value;
    struct hash_field field = {.deadline_ms = KEYSPACE_NO_DEADLINE};
    bool more;
    if (hash->large != NULL) {
        if (!tree_at(&hash->large->index, 0, cursor) || index_mark(cursor->element) > time_ms) {
            return false;
        }
        const struct wanted wanted = {.mark = timing_read(cursor->element).name_hash, .compare = compare_hash};
        (void)value_find(hash, &wanted, cursor);
        more = true; /* a field in the index always exists */
    } else {
        more = value_at(hash, 0, cursor);
    }
    for (; more; more = cursor_next(cursor)) {
        hash_field_read(&field, cursor->element);
        if (field.deadline_ms <= time_ms) {
            return true;
        }
        (void)keyspace_should_continue(change->store, KEYSPACE_WORK_ELEMENT); /* clients can make many equal hashes */
    }
    return false;
}

/* Removes the field at `cursor`. If names after it have the same hash, those that are due go as well: looking for them
 * one by one would take long if there are many. Returns their number, at most `budget`. */
static unsigned remove_due(struct value_change *hash, struct cursor *cursor, uint64_t time_ms, unsigned budget)
{
    const uint64_t same = mark(cursor->element);
    uint64_t rank = cursor_rank(cursor);
    unsigned removed = 0;
    do {
        struct hash_field field;
        hash_field_read(&field, cursor->element);
        if (field.deadline_ms <= time_ms) {
            value_remove(hash, cursor);
            removed++;
        } else {
            rank++;
        }
        (void)keyspace_should_continue(hash->store, KEYSPACE_WORK_KEY);
    } while (removed < budget && value_at(&hash->value, rank, cursor) && mark(cursor->element) == same);
    return removed;
}

static unsigned expire(struct value_change *hash, uint64_t time_ms, unsigned budget)
{
    struct cursor cursor;
    while (budget > 0 && hash->value.timed && find_due(hash, time_ms, &cursor)) {
        budget -= remove_due(hash, &cursor, time_ms, budget);
    }
    return 1;
}

const struct value_type value_hash = {.type = KEYSPACE_HASH,
                                      .order = {.mark = mark},
                                      .valid = valid,
                                      .want = want,
                                      .same = same,
                                      .encoding = encoding,
                                      .special = special,
                                      .index_order = {.mark = index_mark},
                                      .index_want = index_want,
                                      .index_element = index_element,
                                      .timed = timed,
                                      .next_deadline = next_deadline,
                                      .expire = expire,
                                      .expired = STORE_EVENT_HEXPIRED};

/* --- Finding and changing ----------------------------------------------------------------------------------------- */

bool hash_find(const struct value *hash, struct iovec name, struct wanted *wanted, struct cursor *cursor)
{
    want_name(wanted, name);
    return value_find(hash, wanted, cursor);
}

/* Writes what precedes a field's name: the name's length, and the deadline if there is one. Returns the end. */
static uint8_t *head_write(uint8_t *to, const struct hash_field *field)
{
    const bool has_deadline = field->deadline_ms != KEYSPACE_NO_DEADLINE;
    to = packed_length_write(to, field->name.iov_len << 1 | has_deadline);
    if (has_deadline) {
        memcpy(to, &field->deadline_ms, DEADLINE_BYTES);
        to += DEADLINE_BYTES;
    }
    return to;
}

void hash_set_at(struct value_change *hash, const struct cursor *cursor, bool found, const struct hash_field *field)
{
    uint8_t head[PACKED_LENGTH_BYTES_MAX + DEADLINE_BYTES];
    const uint8_t *end = head_write(head, field);
    hash->value.timed = hash->value.timed || field->deadline_ms != KEYSPACE_NO_DEADLINE;
    const struct iovec pieces[] = {{.iov_base = head, .iov_len = (size_t)(end - head)}, field->name, field->value};
    const struct chunks element = {.at = pieces, .n = 3};
    if (found) {
        value_replace(hash, cursor, element);
    } else {
        value_insert(hash, cursor, element);
    }
}

bool hash_set(struct value_change *hash, const struct hash_field *field)
{
    struct wanted wanted;
    struct cursor cursor;
    const bool found = hash_find(&hash->value, field->name, &wanted, &cursor);
    hash_set_at(hash, &cursor, found, field);
    return !found;
}

void hash_set_deadline(struct value_change *hash, const struct cursor *cursor, uint64_t deadline_ms)
{
    uint8_t head[PACKED_LENGTH_BYTES_MAX + DEADLINE_BYTES];
    struct hash_field field;
    hash_field_read(&field, cursor->element);
    /* value_replace may overwrite the old element, so copy name and value first. */
    const size_t len = field.name.iov_len + field.value.iov_len;
    uint8_t small[512];
    uint8_t *copy = len <= sizeof small ? small : malloc(len);
    if (copy == NULL) {
        memory_exhausted(len);
    }
    memcpy(copy, field.name.iov_base, len);
    field.deadline_ms = deadline_ms;
    hash->value.timed = hash->value.timed || deadline_ms != KEYSPACE_NO_DEADLINE;
    const struct iovec pieces[] = {{head, (size_t)(head_write(head, &field) - head)}, {copy, len}};
    value_replace(hash, cursor, (struct chunks){.at = pieces, .n = 2});
    if (copy != small) {
        free(copy);
    }
}

bool hash_remove(struct value_change *hash, struct iovec name)
{
    struct wanted wanted;
    struct cursor cursor;
    const bool found = hash_find(&hash->value, name, &wanted, &cursor);
    if (found) {
        value_remove(hash, &cursor);
    }
    return found;
}
