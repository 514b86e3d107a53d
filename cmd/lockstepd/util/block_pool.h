/* A pool of memory blocks of one size. Thousands of requests begin and end in each loop iteration, which is more than
 * the allocator's own caches hold. Starts as zeros. For one thread. */
#ifndef LOCKSTEP_LOCKSTEPD_UTIL_BLOCK_POOL_H
#define LOCKSTEP_LOCKSTEPD_UTIL_BLOCK_POOL_H

#include <stdint.h>
#include <stdlib.h>

/* The most blocks that a pool keeps. */
extern unsigned block_pool_max;
/* Sets that number for a process that may use so much memory. */
void block_pools_fit(uint64_t memory_bytes);

struct block_pool {
    /* private */
    struct pooled_block {
        struct pooled_block *next;
    } * first;
    unsigned n;
};

/* Gives an uninitialised block, for block_pool_put, or NULL if out of memory. `bytes` must be the same in each call. */
static inline void *block_pool_get(struct block_pool *spares, size_t bytes)
{
    struct pooled_block *block = spares->first;

    if (block == NULL) {
        return malloc(bytes);
    }
    spares->first = block->next;
    spares->n--;
    for (size_t at = 0; block->next != NULL && at < bytes; at += 64) { /* prefetch the next block, which is cold */
        __builtin_prefetch((const char *)block->next + at, 1);
    }
    return block;
}

static inline void block_pool_put(struct block_pool *spares, void *memory)
{
    struct pooled_block *block = memory;

    if (spares->n >= block_pool_max) {
        free(block);
        return;
    }
    block->next = spares->first;
    spares->first = block;
    spares->n++;
}

static inline void block_pool_fini(struct block_pool *spares)
{
    while (spares->first != NULL) {
        free(block_pool_get(spares, 0));
    }
}

#endif
