/* The memory of chunks (write.c). */
#include <stdlib.h>

#include "base/swappable.h"
#include "consensus/wal/internal.h"

static size_t spares_max(const struct wal *wal)
{
    return wal->budget != NULL ? WAL_SPARE_CHUNKS : 2;
}

static struct wal_chunk *chunk_new(struct wal *wal, size_t need)
{
    for (size_t i = 0; i < spares_max(wal); i++) {
        struct wal_chunk *spare = wal->spare[i];
        if (spare != NULL && spare->cap >= need) {
            wal->spare[i] = NULL;
            return spare;
        }
    }
    struct wal_chunk *chunk = calloc(1, sizeof *chunk);
    if (chunk == NULL) {
        return NULL;
    }
    size_t cap = (need + ENV_BLOCK - 1) / ENV_BLOCK * ENV_BLOCK;
    chunk->buf = swappable_mapped(cap);
    chunk->is_mapped = chunk->buf != NULL;
    if (!chunk->is_mapped) {
        /* The full size: pages that are never touched cost nothing, and a chunk never has to be copied to grow. */
        cap = cap > WAL_CHUNK_BYTES + ENV_BLOCK ? cap : WAL_CHUNK_BYTES + ENV_BLOCK;
        chunk->buf = aligned_alloc(ENV_BLOCK, cap);
    }
    if (chunk->buf == NULL) {
        free(chunk);
        return NULL;
    }
    chunk->cap = cap;
    return chunk;
}

void wal_chunk_free(struct wal_chunk *chunk)
{
    if (chunk != NULL) {
        free(chunk->buf);
        free(chunk);
    }
}

void wal_chunk_recycle(struct wal *wal, struct wal_chunk *chunk)
{
    const uint64_t keep = wal->config.buffer_keep_bytes;
    const bool is_kept = !chunk->is_mapped && chunk->cap <= WAL_CHUNK_BYTES + ENV_BLOCK &&
                         (keep == 0 || chunk->used <= keep + ENV_BLOCK);

    for (size_t i = 0; is_kept && i < spares_max(wal); i++) {
        if (wal->spare[i] == NULL) {
            wal->spare[i] = chunk;
            return;
        }
    }
    wal_chunk_free(chunk);
}

bool wal_chunk_reserve(struct wal *wal, size_t need)
{
    struct wal_chunk *chunk = chunk_new(wal, need);
    if (chunk == NULL) {
        return false;
    }
    struct wal_chunk **at = &wal->reserved;
    while (*at != NULL) {
        at = &(*at)->next;
    }
    chunk->next = NULL;
    *at = chunk;
    return true;
}

void wal_chunk_unreserve(struct wal *wal)
{
    while (wal->reserved != NULL) {
        struct wal_chunk *chunk = wal->reserved;
        wal->reserved = chunk->next;
        wal_chunk_recycle(wal, chunk);
    }
}
