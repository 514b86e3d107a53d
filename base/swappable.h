/* Heap memory for the copies of a request or entry on its way. In lockstepd, a large block that does not
 * fit into memory is a mapped file instead (cmd/lockstepd/node/limits/swap.h). Such a block is passed to `free` and
 * `realloc` like any other, but not to a shared library that frees it. Any thread. */
#ifndef LOCKSTEP_BASE_SWAPPABLE_H
#define LOCKSTEP_BASE_SWAPPABLE_H

#include <stdlib.h>
#include <string.h>

#include "base/refusable.h"

/* Windows bound what smaller blocks take. */
#define SWAPPABLE_BYTES_MIN REFUSABLE_BYTES_MIN

/* Returns whole pages of a file, or NULL if the block belongs on the heap. Only the server defines it. */
void *swap_block_new(size_t bytes) __attribute__((weak));

static inline void *swappable_mapped(size_t bytes)
{
    return __builtin_expect(bytes >= SWAPPABLE_BYTES_MIN, 0) && swap_block_new != NULL ? swap_block_new(bytes) : NULL;
}

static inline void *swappable_malloc(size_t bytes)
{
    void *block = swappable_mapped(bytes);

    return block != NULL ? block : malloc(bytes);
}

/* `alignment` is at most that of a page. */
static inline void *swappable_aligned_alloc(size_t alignment, size_t bytes)
{
    void *block = swappable_mapped(bytes);

    return block != NULL ? block : aligned_alloc(alignment, bytes);
}

/* As refusable_realloc, but only the first `used` bytes are sure to be kept. `used` is at most `bytes`. */
static inline void *swappable_realloc(void *old, size_t used, size_t bytes)
{
    void *block = swappable_mapped(bytes);

    if (block == NULL) {
        return refusable_realloc(old, used, bytes);
    }
    if (old != NULL) {
        memcpy(block, old, used);
    }
    free(old);
    return block;
}

#endif
