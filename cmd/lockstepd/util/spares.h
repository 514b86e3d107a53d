/* A pool of memory blocks of one size. Thousands of requests begin and end in each loop iteration, which is more than
 * the allocator's own caches hold. Starts as zeros. For one thread. */
#ifndef LOCKSTEP_LOCKSTEPD_UTIL_SPARES_H
#define LOCKSTEP_LOCKSTEPD_UTIL_SPARES_H

#include <stdlib.h>

#ifdef __SANITIZE_ADDRESS__
#define SPARES_MAX 0u /* otherwise ASan would miss a use after spares_put */
#else
#define SPARES_MAX 16384u
#endif

struct spares {
    /* private */
    struct spare {
        struct spare *next;
    } * first;
    unsigned n;
};

/* Gives `bytes` that are not initialised, for spares_put. `bytes` is the same in each call. NULL: out of memory. */
static inline void *spares_get(struct spares *spares, size_t bytes)
{
    struct spare *block = spares->first;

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

static inline void spares_put(struct spares *spares, void *memory)
{
    struct spare *block = memory;

    if (spares->n == SPARES_MAX) {
        free(block);
        return;
    }
    block->next = spares->first;
    spares->first = block;
    spares->n++;
}

static inline void spares_fini(struct spares *spares)
{
    while (spares->first != NULL) {
        free(spares_get(spares, 0));
    }
}

#endif
