/* Inside memory.c: blocks above 4 KiB and up to 256 KiB. A span is an aligned mapping of up to SPAN_BYTES, whose blocks
 * are of one size class. The memory of free blocks is returned to the system in place, but their address space only
 * with the whole span. Maps and unmaps nothing. */
#ifndef LOCKSTEP_STORE_KEYSPACE_SPANS_H
#define LOCKSTEP_STORE_KEYSPACE_SPANS_H

#include <stddef.h>

#include "store/keyspace/mapping.h"

#define SPAN_BYTES MAPPING_ALIGNMENT
#define SPAN_BLOCK_ABOVE ((size_t)4096)
#define SPAN_BLOCK_MAX ((size_t)256 * 1024)
#define SPAN_CLASSES (6u * 32) /* 32 per doubling, so rounding loses at most 3 % */

struct spans {
    /* public, read only */
    size_t used_bytes, mapped_bytes;
    /* private */
    size_t dirty_bytes;             /* the bytes of free blocks that are still resident */
    unsigned next_purged;           /* the class that spans_purge tries next */
    struct link open[SPAN_CLASSES]; /* spans with a free block; those with a dirty one come first */
    struct link full;
    struct span_class {
        size_t n_free;       /* the number of free blocks */
        struct span *target; /* the span that spans_alloc_denser fills; may be NULL */
    } classes[SPAN_CLASSES];
};

void spans_init(struct spans *spans);
size_t spans_usable(size_t size);

bool spans_have_free_block(const struct spans *spans, size_t size);
/* Returns the bytes to map for a span with blocks of this size. */
size_t spans_length(size_t size, size_t grain_bytes);
/* Adds a span for blocks of `size`. Takes the mapping, whose length must be spans_length. */
void spans_add(struct spans *spans, struct mapping *mapping, size_t size, bool is_resident);
/* Allocates a block. Requires spans_have_free_block. */
void *spans_alloc(struct spans *spans, size_t size);
/* Returns a new block into which `block` should move so that its span can become free, or NULL if it should stay. */
void *spans_alloc_denser(struct spans *spans, void *block);
/* Returns the bytes of the spans that compaction would free. */
size_t spans_fragmented(const struct spans *spans);
/* Free a block. A span that is no longer needed is added to the list `dead`, by a link at its beginning. */
void spans_release(struct spans *spans, void *block, struct link *dead);
/* Add all spans to the list `dead`. */
void spans_discard(struct spans *spans, struct link *dead);
/* Moves all spans to `to`, which must be empty. */
void spans_move(struct spans *to, struct spans *from);

/* If more free blocks are resident than allocations will soon reuse, return those of one span to the system. Returns
 * their bytes, or 0 if there is nothing to do. */
size_t spans_purge(struct spans *spans);

#endif
