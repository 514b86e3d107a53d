#include "store/keyspace/relocate.h"

#include <assert.h>

#include "base/number.h"
#include "store/keyspace/mapping.h"
#include "store/keyspace/pause.h"
#include "store/search/hooks.h"

#define CHUNK_BYTES (4 * MAPPING_PAGE_BYTES)

/* Copies a chunk. A speculation skips a chunk of zeros: most of a long string is never copied into the overlay
 * (store/speculation/overlay.c), and must not become resident here. */
static void copy_chunk(struct store *store, uint8_t *to, const uint8_t *from, size_t len)
{
    if (len > 0 && !(store->is_speculative && from[0] == 0 && memcmp(from, from + 1, len - 1) == 0)) {
        memcpy(to, from, len);
    }
    (void)pause_after(store, len);
}

struct key *relocate(struct store *store, struct key *key, size_t offset, size_t bytes)
{
    struct key_view view;
    key_view(key, &view);
    assert(view.value_len >= RELOCATE_BYTES_MIN);
    assert(offset + view.value_len <= bytes);
    pause_give_back(store, 2 * bytes);
    search_free_graphs_for(store, bytes);
    const struct iovec unused = memory_split(store->memory, key, view.bytes);
    if (unused.iov_len > 0) {
        mapping_unmap(unused.iov_base, unused.iov_len);
    }
    const struct iovec pages = memory_split(store->memory, key, view.bytes - view.value_len);
    const size_t first = (size_t)((uint8_t *)pages.iov_base - view.value);
    uint8_t *block = memory_alloc(store->memory, MEMORY_KEY, offset + MEMORY_MAPPED_MIN);
    copy_chunk(store, block + offset, view.value, first);
    for (size_t at = first; at < view.value_len; at += CHUNK_BYTES) {
        const size_t len = min_u64(CHUNK_BYTES, view.value_len - at);
        block = memory_grow(store->memory, block, offset + at + len);
        copy_chunk(store, block + offset + at, view.value + at, len);
        mapping_unmap(view.value + at, min_u64(CHUNK_BYTES, first + pages.iov_len - at));
    }
    return memory_grow(store->memory, block, bytes);
}
