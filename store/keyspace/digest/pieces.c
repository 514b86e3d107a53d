#include "store/keyspace/digest/pieces.h"

#include "store/keyspace/pause.h"
#include "store/levels.h"

#include <xxhash.h>
#if defined(__x86_64__) && __has_include(<xxh_x86dispatch.h>)
#include <xxh_x86dispatch.h> /* the same hashes, with the processor's widest vectors */
#endif

/* How many chunks are hashed between two checks for a pause. */
#define PIECES_AT_ONCE 64u

unsigned pieces_type(const struct store *store, size_t value_len)
{
    return KEYSPACE_STRING | (store->level >= STORE_LEVEL_PIECES && value_len > PIECES_ABOVE ? KEY_IN_PIECES : 0u);
}

uint64_t pieces_hash(const void *bytes, size_t len)
{
    return XXH3_64bits(bytes, len);
}

uint64_t pieces_sum_from(size_t piece, const uint8_t *bytes, size_t len)
{
    uint64_t sum = 0;
    for (size_t at = 0; at < len; at += PIECE_BYTES, piece++) {
        const uint64_t words[2] = {XXH3_64bits(bytes + at, len - at < PIECE_BYTES ? len - at : PIECE_BYTES), piece};
        sum += XXH3_64bits(words, sizeof words);
    }
    return sum;
}

uint64_t pieces_sum(const uint8_t *value, size_t len, size_t from, size_t to)
{
    const size_t begin = from - from % PIECE_BYTES;
    const size_t whole = to < len ? (to + PIECE_BYTES - 1) / PIECE_BYTES * PIECE_BYTES : len;
    const size_t end = whole < len ? whole : len;
    return begin < end ? pieces_sum_from(begin / PIECE_BYTES, value + begin, end - begin) : 0;
}

/* Within the first `n` bytes of name and value: the number of value bytes that are in complete chunks. */
static size_t bytes_ended(const struct key_view *view, size_t n)
{
    const size_t read = n > view->name_len ? n - view->name_len : 0;
    return read == view->value_len ? read : read - read % PIECE_BYTES;
}

uint64_t pieces_sum_between(const struct key_view *view, size_t from, size_t to)
{
    return pieces_sum(view->value, view->value_len, bytes_ended(view, from), bytes_ended(view, to));
}

uint64_t pieces_sum_changing(struct store *store, const uint8_t *value, size_t len, size_t from, size_t to)
{
    uint64_t sum = 0;
    from -= from % PIECE_BYTES;
    for (size_t end; from < to && from < len; from = end) {
        end = from + PIECES_AT_ONCE * PIECE_BYTES < to ? from + PIECES_AT_ONCE * PIECE_BYTES : to;
        sum += pieces_sum(value, len, from, end);
        (void)pause_after(store, end - from);
    }
    return sum;
}
