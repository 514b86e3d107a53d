#include "store/keyspace/digest/chunks.h"

#include "base/levels.h"
#include "store/keyspace/pause.h"

#include <xxhash.h>
#if defined(__x86_64__) && __has_include(<xxh_x86dispatch.h>)
#include <xxh_x86dispatch.h> /* the same hashes, with the processor's widest vectors */
#endif

/* How many chunks are hashed between two checks for a pause. */
#define CHUNKS_PER_PAUSE 64u

unsigned chunks_type(const struct store *store, size_t value_len)
{
    return KEYSPACE_STRING |
           (store->running.level >= LEVEL_CHUNKS && value_len > DIGEST_CHUNKS_ABOVE ? KEY_CHUNKED : 0u);
}

uint64_t chunks_hash(const void *bytes, size_t len)
{
    return XXH3_64bits(bytes, len);
}

uint64_t chunks_sum_from(size_t piece, const uint8_t *bytes, size_t len)
{
    uint64_t sum = 0;
    for (size_t at = 0; at < len; at += DIGEST_CHUNK_BYTES, piece++) {
        const uint64_t words[2] = {
            XXH3_64bits(bytes + at, len - at < DIGEST_CHUNK_BYTES ? len - at : DIGEST_CHUNK_BYTES), piece};
        sum += XXH3_64bits(words, sizeof words);
    }
    return sum;
}

uint64_t chunks_sum(const uint8_t *value, size_t len, size_t from, size_t to)
{
    const size_t begin = from - from % DIGEST_CHUNK_BYTES;
    const size_t whole = to < len ? (to + DIGEST_CHUNK_BYTES - 1) / DIGEST_CHUNK_BYTES * DIGEST_CHUNK_BYTES : len;
    const size_t end = whole < len ? whole : len;
    return begin < end ? chunks_sum_from(begin / DIGEST_CHUNK_BYTES, value + begin, end - begin) : 0;
}

/* Returns how many value bytes lie in complete chunks within the first `n` bytes of name and value. */
static size_t bytes_ended(const struct key_view *view, size_t n)
{
    const size_t read = n > view->name_len ? n - view->name_len : 0;
    return read == view->value_len ? read : read - read % DIGEST_CHUNK_BYTES;
}

uint64_t chunks_sum_between(const struct key_view *view, size_t from, size_t to)
{
    return chunks_sum(view->value, view->value_len, bytes_ended(view, from), bytes_ended(view, to));
}

uint64_t chunks_sum_changing(struct store *store, const uint8_t *value, size_t len, size_t from, size_t to)
{
    uint64_t sum = 0;
    from -= from % DIGEST_CHUNK_BYTES;
    for (size_t end; from < to && from < len; from = end) {
        end = from + CHUNKS_PER_PAUSE * DIGEST_CHUNK_BYTES < to ? from + CHUNKS_PER_PAUSE * DIGEST_CHUNK_BYTES : to;
        sum += chunks_sum(value, len, from, end);
        (void)pause_after(store, end - from);
    }
    return sum;
}
