/* Inside store/: the memory of one Lua state. A script can fill most of a node's memory with small objects. In the C
 * library's heap, one later block above them would keep all their address space from the data for good. This heap has
 * mappings of its own, so it can return everything. Knows nothing of Lua. */
#ifndef LOCKSTEP_STORE_SCRIPT_HEAP_H
#define LOCKSTEP_STORE_SCRIPT_HEAP_H

#include <stddef.h>
#include <stdint.h>

#define SCRIPT_HEAP_BINS 64u

/* Starts as zeros, and must not move. It holds nothing once all blocks are freed and it is trimmed. */
struct script_heap {
    /* public */
    size_t *total_bytes; /* a sum over several heaps, to which this one adds its `bytes`; optional */
    /* public, read only */
    size_t bytes; /* held from the system, with the free blocks */
    /* private */
    uint64_t used_bins; /* bit mask: the bins that may have a block */
    struct script_block *bins[SCRIPT_HEAP_BINS];
};

/* Allocates from 1 byte to 1 GiB, aligned to 8 bytes. Returns NULL if the system has no memory. */
void *script_heap_alloc(struct script_heap *heap, size_t bytes);
/* As realloc. `block` is not NULL, and `bytes` is not 0. Shrinking never fails. */
void *script_heap_resize(struct script_heap *heap, void *block, size_t bytes);
void script_heap_release(struct script_heap *heap, void *block);
/* Returns the mappings that hold no block to the system. */
void script_heap_trim(struct script_heap *heap);

#endif
