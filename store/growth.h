/* Bounds what a write adds to the dataset by its arguments alone, so the bound holds whatever is written before it. A
 * write without such a bound, like COPY, must be measured (docs/internals/MEMORY.md). Loop thread only. */
#ifndef LOCKSTEP_STORE_GROWTH_H
#define LOCKSTEP_STORE_GROWTH_H

#include "store/store.h"

/* Returns the size of the data that must be in a replica's memory, as all replicas count it: store_charged_memory and
 * the second trees of large collections, without the spillable bytes if `is_tiered`. May be called at any time. */
uint64_t store_resident_memory(const struct store *store, bool is_tiered);
/* Returns the most memory that the dataset has needed since the last call, with the working memory of large entries,
 * and without what this replica can spill. */
uint64_t store_take_peak(struct store *store);

/* What writes add to store_charged_memory, and to store_resident_memory. */
struct store_added {
    uint64_t bytes, resident_bytes;
};

struct store_growth {
    /* The caller sets these, and zeroes the rest. */
    const struct store *store;
    bool is_tiered;  /* the argument for store_resident_memory */
    bool compresses; /* writes in flight may store compressed strings */
    bool is_next;    /* nothing is written before the request, so the bounds may use the present lengths of its keys */
    /* The results. Those for search indexes and for the cells of merge groups are estimates. */
    uint64_t bytes;          /* added to store_charged_memory in proportion to the arguments */
    uint64_t loose_bytes;    /* added beyond that in the worst case, such as the zeros before SETBIT's offset */
    uint64_t known_bytes;    /* the part of loose_bytes that is no guess, if `is_next`: padding, a restored value */
    uint64_t resident_bytes; /* added to store_resident_memory beyond all that, in the worst case */
    bool is_unbounded;       /* there is no worst case */
    /* private */
    unsigned database;
    bool has_idmp; /* the transaction is wrapped in IDMP, so its commands' replies are stored */
};
void store_growth_bound(struct store_growth *growth, const struct store_request *request);

/* A command is *plain* if its row has no function `growth`. It adds at most its record and STORE_GROWTH_PLAIN_MORE to
 * store_memory, and STORE_GROWTH_RESIDENT_TIMES as much to store_resident_memory. In a store that merges, or that has
 * indexes, no command is plain. */
#define STORE_GROWTH_PLAIN_MORE 64u
#define STORE_GROWTH_RESIDENT_TIMES 64u

/* Every node keeps this much memory free for a command to use while it runs. */
#define STORE_GROWTH_WORKING_BYTES ((uint64_t)16 * 1024 * 1024)

#endif
