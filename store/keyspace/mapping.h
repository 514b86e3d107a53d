/* Inside store/keyspace/: address space from the system. Ends the process when there is no more. */
#ifndef LOCKSTEP_STORE_KEYSPACE_MAPPING_H
#define LOCKSTEP_STORE_KEYSPACE_MAPPING_H

#include <stddef.h>
#include <stdint.h>

#include "store/keyspace/link.h"

#define MAPPING_PAGE_BYTES ((size_t)64 * 1024)
#define MAPPING_ALIGNMENT (64 * MAPPING_PAGE_BYTES)

/* The first bytes of every mapping. */
struct mapping {
    struct link link; /* must be first, so that a link can be cast to its mapping */
    size_t bytes;     /* the size, including this header and the gaps */
    uint64_t gaps;    /* bit mask of unmapped pages, which other mappings may have reused */
};

/* Returns the lower of `ulimit -v` and `ulimit -d`, in bytes, or 0 if there is none. */
size_t mapping_limit_bytes(void);
/* Returns the smallest mapping size at which `limit_bytes` is reached before the system's limit on the number of
 * mappings: a power of two from MAPPING_PAGE_BYTES to MAPPING_ALIGNMENT. */
size_t mapping_grain_bytes(size_t limit_bytes);

/* Map `bytes`, a multiple of the system's page size. Free the result with mapping_shrink. */
struct mapping *mapping_new(size_t bytes);
struct mapping *mapping_new_aligned(size_t bytes, bool allows_huge_pages);
/* Grow a mapping from mapping_new that is in no list. It may move; the added bytes are zeros. */
struct mapping *mapping_grow(struct mapping *mapping, size_t bytes);
/* Unmap whole pages that belong to no `struct mapping`. */
void mapping_unmap(void *address, size_t bytes);
/* Unmaps the pages in the bit mask `pages`, which must be adjacent and must not include the first page. */
void mapping_add_gap(struct mapping *mapping, uint64_t pages);
/* Unmaps up to about `bytes` from the end, and returns how many. With its last byte, the mapping leaves its list. */
size_t mapping_shrink(struct mapping *mapping, size_t bytes);

#endif
