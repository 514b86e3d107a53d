#include "store/value/stream/stream_queue.h"

#include <assert.h>

#include "store/value/stream/stream_element.h"

/* An element of the index is a key that memcmp orders: group, time, sequence number and id. */
#define SEQUENCE_AT (STREAM_NUMBER_BYTES + 8u)
#define ID_AT (SEQUENCE_AT + STREAM_SEQUENCE_BYTES)
#define KEY_BYTES (ID_AT + STREAM_ID_BYTES)
static_assert(KEY_BYTES <= VALUE_INDEX_BYTES_MAX, "a key is an element of the index");

#define SEQUENCE_MAX ((UINT64_C(1) << 8 * STREAM_SEQUENCE_BYTES) - 1)

static void key_write(uint8_t key[KEY_BYTES], const struct stream_pending *pending)
{
    const uint64_t time =
        stream_pending_is_released(pending) ? 0 : pending->delivered_ms + (pending->delivered_ms < UINT64_MAX);
    uint8_t *to = stream_number_write(stream_number_write(key, pending->group, STREAM_NUMBER_BYTES), time, 8);
    (void)stream_id_write(stream_number_write(to, pending->sequence, STREAM_SEQUENCE_BYTES), pending->id);
}

/* --- The index ---------------------------------------------------------------------------------------------------- */

size_t stream_queue_element(uint8_t to[VALUE_INDEX_BYTES_MAX], struct iovec element, uint32_t seed)
{
    struct stream_pending pending;
    (void)seed;
    if (*(const uint8_t *)element.iov_base != STREAM_PENDING) {
        return 0;
    }
    stream_pending_read(element, &pending);
    key_write(to, &pending);
    return KEY_BYTES;
}

/* A mark has 16 bits for the group, and 48 for the time. A number that is too large is clamped. */
uint64_t stream_queue_mark(struct iovec index_element)
{
    const uint8_t *key = index_element.iov_base;
    const uint64_t group = stream_number_read(key, STREAM_NUMBER_BYTES), most = (UINT64_C(1) << 48) - 1;
    const uint64_t time = stream_number_read(key + STREAM_NUMBER_BYTES, 8);
    return group >= 0xffff ? UINT64_MAX : group << 48 | (time < most ? time : most);
}

static int compare(const struct wanted *wanted, struct iovec index_element)
{
    return memcmp(wanted->bytes.iov_base, index_element.iov_base, KEY_BYTES);
}

void stream_queue_want(struct wanted *wanted, struct iovec index_element)
{
    *wanted = (struct wanted){.mark = stream_queue_mark(index_element), .compare = compare, .bytes = index_element};
}

/* --- Searching ---------------------------------------------------------------------------------------------------- */

static bool neighbor_in_index(const struct tree *index, const uint8_t *key, bool is_after, uint8_t *found)
{
    struct wanted wanted;
    struct cursor cursor;
    stream_queue_want(&wanted, (struct iovec){(void *)(uintptr_t)key, KEY_BYTES});
    const bool is_there = tree_seek(index, &wanted, &cursor);
    bool exists = cursor.element.iov_base != NULL;
    if (is_after) {
        exists = exists && (!is_there || cursor_next(&cursor));
    } else {
        const uint64_t rank = exists ? cursor_rank(&cursor) : index->count;
        exists = rank > 0 && tree_at(index, rank - 1, &cursor);
    }
    if (exists) {
        memcpy(found, cursor.element.iov_base, KEY_BYTES);
    }
    return exists;
}

static bool is_beyond(const uint8_t *key, const uint8_t *from, bool is_after)
{
    return is_after ? memcmp(key, from, KEY_BYTES) > 0 : memcmp(key, from, KEY_BYTES) < 0;
}

/* Finds the nearest key of the same group after or before `key`. Returns false if there is none. */
static bool neighbor(const struct value *stream, const uint8_t *key, bool is_after, uint8_t *found)
{
    uint8_t other[VALUE_INDEX_BYTES_MAX];
    struct cursor cursor;
    bool exists = false;
    if (stream->large != NULL) {
        return neighbor_in_index(&stream->large->index, key, is_after, found) &&
               memcmp(found, key, STREAM_NUMBER_BYTES) == 0;
    }
    bool more = stream_first(stream, STREAM_PENDING, stream_number_read(key, STREAM_NUMBER_BYTES), &cursor);
    for (; more; more = stream_next(&cursor)) {
        (void)stream_queue_element(other, cursor.element, 0);
        if (is_beyond(other, key, is_after) && (!exists || is_beyond(found, other, is_after))) {
            memcpy(found, other, KEY_BYTES);
            exists = true;
        }
    }
    return exists;
}

bool stream_queue_next(const struct value *stream, struct stream_pending *pending)
{
    uint8_t key[KEY_BYTES], next[KEY_BYTES];
    key_write(key, pending);
    return neighbor(stream, key, true, next) &&
           stream_pending_find(stream, pending->group, stream_id_read(next + ID_AT), pending);
}

bool stream_queue_first(const struct value *stream, uint64_t group, struct stream_pending *pending)
{
    /* Only RESTORE can make the id 0-0 pending. */
    if (stream_pending_find(stream, group, (struct stream_id){0, 0}, pending) && stream_pending_is_released(pending) &&
        pending->sequence == 0) {
        return true;
    }
    *pending = (struct stream_pending){.group = group, .consumer = group};
    return stream_queue_next(stream, pending);
}

int stream_queue_compare(const struct stream_pending *a, const struct stream_pending *b)
{
    uint8_t keys[2][KEY_BYTES];
    key_write(keys[0], a);
    key_write(keys[1], b);
    return memcmp(keys[0], keys[1], KEY_BYTES);
}

uint64_t stream_queue_sequence(const struct value *stream, const struct stream_pending *pending)
{
    uint8_t key[KEY_BYTES], last[KEY_BYTES];
    key_write(key, pending);
    memset(key + SEQUENCE_AT, 0xff, KEY_BYTES - SEQUENCE_AT);
    if (!neighbor(stream, key, false, last) || memcmp(last, key, SEQUENCE_AT) != 0) {
        return 0;
    }
    const uint64_t sequence = stream_number_read(last + SEQUENCE_AT, STREAM_SEQUENCE_BYTES);
    return sequence + (sequence < SEQUENCE_MAX);
}
