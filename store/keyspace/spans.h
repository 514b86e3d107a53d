/* Inside memory.c: blocks above 4 KiB and up to 256 KiB. A span is a region of SPAN_BYTES, aligned to its size, whose
 * blocks are of one size class. Such blocks are never moved. They cover whole pages of the system instead, so free ones
 * are given back where they lie. Maps and unmaps nothing. */
#ifndef LOCKSTEP_STORE_KEYSPACE_SPANS_H
#define LOCKSTEP_STORE_KEYSPACE_SPANS_H

#include <stddef.h>

#include "store/keyspace/link.h"

#define SPAN_BYTES ((size_t)4 * 1024 * 1024)
#define SPAN_BLOCK_ABOVE ((size_t)4096)
#define SPAN_BLOCK_MAX ((size_t)256 * 1024)
#define SPAN_CLASSES (6u * 32) /* 32 per doubling, so rounding loses at most 3 % */

struct spans {
    /* public, read only */
    size_t used_bytes;
    /* private */
    size_t dirty_bytes; /* of free blocks that are still resident */
    size_t n;
    unsigned next_purged;           /* class */
    struct link open[SPAN_CLASSES]; /* spans with a free block; those with a dirty one come first */
    struct link full;
};

void spans_init(struct spans *spans);
size_t spans_usable(size_t size);

bool spans_have_room(const struct spans *spans, size_t size);
/* Takes a region, for blocks of this size. */
void spans_add(struct spans *spans, void *region, size_t size, bool is_resident);
/* There must be room. */
void *spans_alloc(struct spans *spans, size_t size);
/* A region that is not needed any more goes into the list `dead`, by a link at its beginning. */
void spans_release(struct spans *spans, void *block, struct link *dead);
/* The same with all regions. */
void spans_discard(struct spans *spans, struct link *dead);
/* `to`, which is empty, takes all spans. */
void spans_move(struct spans *to, struct spans *from);

/* If more is dirty than new blocks will soon take, gives the free blocks of one span back to the system. Returns their
 * bytes; 0: there is nothing to do. */
size_t spans_purge(struct spans *spans);

#endif
