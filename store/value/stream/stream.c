#include "store/value/stream/stream.h"

#include <assert.h>
#include <endian.h>
#include <stdlib.h>
#include <string.h>

#include "store/arg.h"
#include "store/entry/allocate.h"
#include "store/value/stream/stream_element.h"
#include "store/value/stream/stream_queue.h"
#include "store/value/types.h"
#include "store/value/zset.h"

#define HEAD_BYTES (1 + 2 * STREAM_ID_BYTES + 8u + STREAM_NUMBER_BYTES)
#define ENTRY_HEAD_BYTES (1 + STREAM_ID_BYTES)

/* --- Ids and numbers ---------------------------------------------------------------------------------------------- */

int stream_id_compare(struct stream_id a, struct stream_id b)
{
    return a.ms != b.ms ? (a.ms < b.ms ? -1 : 1) : (a.seq > b.seq) - (a.seq < b.seq);
}

bool stream_id_next(struct stream_id *id)
{
    if (id->seq == UINT64_MAX && id->ms == UINT64_MAX) {
        return false;
    }
    id->ms += id->seq == UINT64_MAX;
    id->seq++;
    return true;
}

bool stream_id_previous(struct stream_id *id)
{
    if (id->seq == 0 && id->ms == 0) {
        return false;
    }
    id->ms -= id->seq == 0;
    id->seq--;
    return true;
}

/* --- Elements ----------------------------------------------------------------------------------------------------- */

/* Where an element has its label, by which it is ordered within its section. Ledgers have further kinds. */
static const struct {
    bool has_section, has_id;
    uint8_t name;                 /* offset of the name, which ends the element; 0: no name is part of the label */
    uint8_t bytes_min, bytes_max; /* bytes_max is 0 if there is no limit */
} layouts[STREAM_RANKS] = {
    [STREAM_HEAD] = {.bytes_min = HEAD_BYTES, .bytes_max = HEAD_BYTES},
    [STREAM_GROUP] = {.name = 31, .bytes_min = 31},
    [STREAM_CONSUMER] = {.has_section = true, .name = 21, .bytes_min = 21},
    [STREAM_NAME] = {.has_section = true, .bytes_min = 7},
    [STREAM_PENDING] = {.has_section = true, .has_id = true, .bytes_min = 45, .bytes_max = 51},
    [STREAM_TAKEN] = {.has_section = true, .has_id = true, .bytes_min = 23, .bytes_max = 23},
    [STREAM_ENTRY] = {.has_id = true, .bytes_min = ENTRY_HEAD_BYTES + 2},
    [STREAM_ACTIVE] = {.has_section = true, .bytes_min = 15, .bytes_max = 15},
    [STREAM_PRODUCERS] = {.bytes_min = 31, .bytes_max = 31},
    [STREAM_PRODUCER] = {.name = 7, .bytes_min = 7},
    [STREAM_SENT] = {.has_section = true, .name = 31, .bytes_min = 31},
    [STREAM_SENT_AT] = {.has_section = true, .has_id = true, .bytes_min = 23},
};

static struct iovec label_of(struct iovec element)
{
    uint8_t *at = element.iov_base;
    const unsigned name = layouts[at[0]].name;
    if (layouts[at[0]].has_id) {
        return (struct iovec){at + (layouts[at[0]].has_section ? STREAM_SECTION_BYTES : 1), STREAM_ID_BYTES};
    }
    return name > 0 ? (struct iovec){at + name, element.iov_len - name} : (struct iovec){0};
}

/* The kind and the section in one number, in the order of elements. */
static uint64_t section_key(enum stream_kind kind, uint64_t section)
{
    return stream_kind_rank(kind) << 48 | section;
}

static uint64_t section_of(struct iovec element)
{
    const uint8_t *at = element.iov_base;
    return section_key(at[0], layouts[at[0]].has_section ? stream_number_read(at + 1, STREAM_NUMBER_BYTES) : 0);
}

/* A mark has 4 bits for the kind, 16 for the section, and what fits of the label. A number that is too large is
 * clamped, and then the elements themselves are compared. */
static uint64_t mark_of(uint64_t section, struct iovec label)
{
    const uint64_t rank = section >> 48;
    const enum stream_kind kind = rank == stream_kind_rank(STREAM_ENTRY) ? STREAM_ENTRY : (enum stream_kind)rank;
    const unsigned bits = layouts[kind].has_section ? 44 : 60;
    const uint64_t most = (UINT64_C(1) << bits) - 1, number = section & UINT64_C(0xffffffffffff);
    uint64_t first = 0;
    if (label.iov_len > 0) {
        memcpy(&first, label.iov_base, label.iov_len < sizeof first ? label.iov_len : sizeof first);
    }
    first = be64toh(first);
    /* An id starts with zero bytes, so clamp it instead of taking its upper bits. */
    first = !layouts[kind].has_id ? first >> (64 - bits) : first < most ? first : most;
    if (number >= 0xffff) {
        return rank << 60 | UINT64_C(0xffff) << 44;
    }
    return rank << 60 | number << 44 | first;
}

static uint64_t mark(struct iovec element)
{
    return mark_of(section_of(element), label_of(element));
}

/* wanted.number is the section, wanted.bytes the label. */
static int compare(const struct wanted *wanted, struct iovec element)
{
    const uint64_t section = section_of(element);
    return wanted->number != section ? (wanted->number < section ? -1 : 1)
                                     : arg_compare(wanted->bytes, label_of(element));
}

static struct wanted want_label(uint64_t section, struct iovec label)
{
    return (struct wanted){.mark = mark_of(section, label), .compare = compare, .bytes = label, .number = section};
}

static void want(struct wanted *wanted, struct iovec element)
{
    *wanted = want_label(section_of(element), label_of(element));
}

static bool find(const struct value *stream, uint64_t section, struct iovec label, struct cursor *cursor)
{
    const struct wanted wanted = want_label(section, label);
    const bool found = value_find(stream, &wanted, cursor);
    cursor->wanted = NULL; /* `wanted` does not outlive this function */
    return found;
}

bool stream_find(const struct value *stream, enum stream_kind kind, uint64_t section, struct iovec label,
                 struct cursor *cursor)
{
    return find(stream, section_key(kind, section), label, cursor);
}

void stream_put(struct value_change *stream, const uint8_t *head, size_t head_bytes, struct iovec name)
{
    const struct iovec element[] = {{(void *)(uintptr_t)head, head_bytes}, name};
    const struct chunks pieces = {.at = element, .n = 2};
    const struct iovec label = layouts[head[0]].name > 0 ? name : label_of(element[0]);
    struct cursor cursor;
    if (find(&stream->value, section_of(element[0]), label, &cursor)) {
        value_replace(stream, &cursor, pieces);
    } else {
        value_insert(stream, &cursor, pieces);
    }
}

bool stream_remove(struct value_change *stream, enum stream_kind kind, uint64_t section, struct iovec label)
{
    struct cursor cursor;
    const bool found = stream_find(&stream->value, kind, section, label, &cursor);
    if (found) {
        value_remove(stream, &cursor);
    }
    return found;
}

bool stream_remove_id(struct value_change *stream, enum stream_kind kind, uint64_t section, struct stream_id id)
{
    uint8_t label[STREAM_ID_BYTES];
    (void)stream_id_write(label, id);
    return stream_remove(stream, kind, section, (struct iovec){label, sizeof label});
}

bool stream_is_in(const struct cursor *cursor, enum stream_kind kind, uint64_t section)
{
    return cursor->element.iov_base != NULL && section_of(cursor->element) == section_key(kind, section);
}

bool stream_first(const struct value *stream, enum stream_kind kind, uint64_t section, struct cursor *cursor)
{
    (void)stream_find(stream, kind, section, (struct iovec){0}, cursor);
    return stream_is_in(cursor, kind, section);
}

bool stream_next(struct cursor *cursor)
{
    const uint64_t section = section_of(cursor->element);
    return cursor_next(cursor) && section_of(cursor->element) == section;
}

/* Counts the elements before this section. */
static uint64_t rank_of(const struct value *stream, uint64_t section)
{
    struct cursor cursor;
    (void)find(stream, section, (struct iovec){0}, &cursor);
    return cursor.element.iov_base != NULL ? cursor_rank(&cursor) : stream->count;
}

uint64_t stream_rank(const struct value *stream, enum stream_kind kind, uint64_t section)
{
    return rank_of(stream, section_key(kind, section));
}

uint64_t stream_count(const struct value *stream, enum stream_kind kind, uint64_t section)
{
    const uint64_t begin = section_key(kind, section);
    if (stream->count == 0) {
        return 0;
    }
    const uint64_t end = kind == STREAM_ENTRY
                             ? stream->count
                             : rank_of(stream, layouts[kind].has_section ? begin + 1 : section_key(kind + 1, 0));
    return end - rank_of(stream, begin);
}

/* --- The type ----------------------------------------------------------------------------------------------------- */

static bool fields_valid(const uint8_t *at, const uint8_t *end)
{
    unsigned n = 0;
    for (; at != NULL && at < end; n++) {
        size_t len;
        at = packed_length_check(at, end, &len);
        at = at != NULL && len <= (size_t)(end - at) ? at + len : NULL;
    }
    return at == end && n > 0 && n % 2 == 0;
}

static bool valid(struct iovec element)
{
    const uint8_t *at = element.iov_base;
    if (element.iov_len == 0 || at[0] > STREAM_SENT_AT || element.iov_len < layouts[at[0]].bytes_min ||
        (layouts[at[0]].bytes_max > 0 && element.iov_len > layouts[at[0]].bytes_max)) {
        return false;
    }
    if (at[0] == STREAM_PENDING) { /* with or without a sequence number */
        return element.iov_len == layouts[at[0]].bytes_min || element.iov_len == layouts[at[0]].bytes_max;
    }
    return at[0] != STREAM_ENTRY || fields_valid(at + ENTRY_HEAD_BYTES, at + element.iov_len);
}

static const char *encoding(const struct value *stream)
{
    (void)stream;
    return "stream";
}

const struct value_type value_stream = {.type = KEYSPACE_STREAM,
                                        .order = {.mark = mark},
                                        .valid = valid,
                                        .want = want,
                                        .encoding = encoding,
                                        .index_order = {.mark = stream_queue_mark},
                                        .index_want = stream_queue_want,
                                        .index_element = stream_queue_element};

/* --- The head ----------------------------------------------------------------------------------------------------- */

/* The head is the first element, so it needs no search. */
static bool head_find(const struct value *stream, struct cursor *cursor)
{
    return stream->count > 0 && value_at(stream, 0, cursor) && stream_is_in(cursor, STREAM_HEAD, 0);
}

void stream_head_read(const struct value *stream, struct stream_head *head)
{
    struct cursor cursor;
    *head = (struct stream_head){0};
    if (head_find(stream, &cursor)) {
        const uint8_t *at = (const uint8_t *)cursor.element.iov_base + 1;
        *head = (struct stream_head){stream_id_read(at), stream_id_read(at + STREAM_ID_BYTES),
                                     stream_number_read(at + 2 * STREAM_ID_BYTES, 8),
                                     stream_number_read(at + 2 * STREAM_ID_BYTES + 8, STREAM_NUMBER_BYTES)};
    }
}

void stream_head_write(struct value_change *stream, const struct stream_head *head)
{
    struct cursor cursor;
    uint8_t bytes[HEAD_BYTES] = {STREAM_HEAD};
    uint8_t *to = stream_id_write(stream_id_write(bytes + 1, head->last), head->deleted);
    (void)stream_number_write(stream_number_write(to, head->added, 8), head->numbers, STREAM_NUMBER_BYTES);
    if (!head_find(&stream->value, &cursor) ||
        !value_overwrite(stream, &cursor, (struct iovec){bytes + 1, sizeof bytes - 1})) {
        stream_put(stream, bytes, sizeof bytes, (struct iovec){0});
    }
}

/* --- Entries ------------------------------------------------------------------------------------------------------ */

bool stream_seek(const struct value *stream, struct stream_id id, struct cursor *cursor)
{
    uint8_t label[STREAM_ID_BYTES];
    (void)stream_id_write(label, id);
    return stream_find(stream, STREAM_ENTRY, 0, (struct iovec){label, sizeof label}, cursor);
}

bool stream_last_id(const struct value *stream, struct stream_id *id)
{
    struct cursor cursor;
    const uint8_t *end;
    const bool exists =
        stream->count > 0 && value_at(stream, stream->count - 1, &cursor) && stream_is_in(&cursor, STREAM_ENTRY, 0);
    *id = (struct stream_id){0, 0};
    if (exists) {
        (void)stream_entry_read(cursor.element, id, &end);
    }
    return exists;
}

bool stream_has_after(const struct value *stream, struct stream_id id)
{
    struct cursor cursor;
    if (!stream_id_next(&id)) {
        return false;
    }
    (void)stream_seek(stream, id, &cursor);
    return cursor.element.iov_base != NULL;
}

uint64_t stream_length(const struct value *stream)
{
    return stream_count(stream, STREAM_ENTRY, 0);
}

const uint8_t *stream_entry_read(struct iovec element, struct stream_id *id, const uint8_t **end)
{
    const uint8_t *at = element.iov_base;
    assert(at[0] == STREAM_ENTRY);
    *id = stream_id_read(at + 1);
    *end = at + element.iov_len;
    return at + ENTRY_HEAD_BYTES;
}

void stream_append(struct value_change *stream, struct stream_id id, const struct iovec *fields, unsigned n)
{
    size_t bytes = ENTRY_HEAD_BYTES;
    struct cursor cursor;
    for (unsigned i = 0; i < n; i++) {
        bytes += packed_length_bytes(fields[i].iov_len) + fields[i].iov_len;
    }
    uint8_t *entry = must_malloc(bytes), *to = entry;
    *to++ = STREAM_ENTRY;
    to = stream_id_write(to, id);
    for (unsigned i = 0; i < n; i++) {
        to = packed_length_write(to, fields[i].iov_len);
        if (fields[i].iov_len > 0) {
            memcpy(to, fields[i].iov_base, fields[i].iov_len);
        }
        to += fields[i].iov_len;
    }
    (void)value_at(&stream->value, stream->value.count, &cursor);
    value_insert(stream, &cursor, (struct chunks){.at = &(struct iovec){.iov_base = entry, .iov_len = bytes}, .n = 1});
    free(entry);
}
