#include "store/keyspace/digest/pieces.h"

#include "store/keyspace/pause.h"
#include "store/levels.h"

#include <xxhash.h>
#if defined(__x86_64__) && __has_include(<xxh_x86dispatch.h>)
#include <xxh_x86dispatch.h> /* the same hashes, with the processor's widest vectors */
#endif

/* Pieces between two looks at the work. */
#define PIECES_AT_ONCE 64u

unsigned pieces_type(const struct store *store, size_t value_len)
{
    return KEYSPACE_STRING | (store->level >= STORE_LEVEL_PIECES && value_len > PIECES_ABOVE ? KEY_IN_PIECES : 0u);
}

uint64_t pieces_hash(const void *bytes, size_t len)
{
    return XXH3_64bits(bytes, len);
}

uint64_t pieces_sum(const uint8_t *value, size_t len, size_t from, size_t to)
{
    uint64_t sum = 0;
    to = to < len ? to : len;
    for (size_t piece = from / PIECE_BYTES; piece * PIECE_BYTES < to; piece++) {
        const size_t at = piece * PIECE_BYTES, left = len - at;
        const uint64_t words[2] = {XXH3_64bits(value + at, left < PIECE_BYTES ? left : PIECE_BYTES), piece};
        sum += XXH3_64bits(words, sizeof words);
    }
    return sum;
}

/* Of the first `n` bytes of name and value: those of the value in pieces that have ended. */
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
