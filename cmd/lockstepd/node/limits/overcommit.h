/* A `maxmemory` above what is safe lets the data take the memory that is planned for clients and buffers, and also swap
 * space and what the other nodes of a pool leave unused. The limit in force is then measured: the data stops growing
 * shortly before the system would end the process. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_LIMITS_OVERCOMMIT_H
#define LOCKSTEP_LOCKSTEPD_NODE_LIMITS_OVERCOMMIT_H

#include <stdbool.h>
#include <stdint.h>

struct node_memory;

/* The sums over all groups. */
struct overcommit_data {
    uint64_t logical_bytes;  /* store_memory */
    uint64_t resident_bytes; /* store_resident_memory */
    uint64_t cold_bytes;     /* the part of logical_bytes that this node has spilled */
    uint64_t garbage_bytes;  /* store_garbage_bytes */
    uint64_t deleted_bytes;  /* store_footprint.deleted_bytes */
};

/* node_memory embeds this struct. Public, read only. */
struct overcommit {
    uint64_t logical_bytes; /* the size of the data at the measurement */
    uint64_t logical_max;   /* the limit for all groups together */
    uint64_t grace_bytes;   /* by how much they may pass it */
    uint64_t resident_max;  /* the most store_resident_memory of all groups, with the grace */
    uint64_t extra_bytes;   /* what the system can give beyond the budget */
    bool includes_work;     /* a running command held memory at the measurement */
};

#define OVERCOMMIT_NONE ((struct overcommit){.logical_max = INT64_MAX, .resident_max = INT64_MAX})

/* Measures what fits beside `data`. The result is at least `safe_bytes`, the limit without overcommit. */
struct overcommit overcommit_measure(const struct node_memory *memory, struct overcommit_data data,
                                     uint64_t safe_bytes);
/* Returns the most that group `i` can hold, if all groups hold `all_bytes`. */
uint64_t overcommit_group_most(const struct node_memory *memory, unsigned i, uint64_t all_bytes);

#endif
