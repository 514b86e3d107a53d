/* The memory limits of a node's merge groups, each of which will hold the writes of all regions
 * (docs/internals/MERGE.md, section Memory). Each limit applies to the store_memory of one group. Pure. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_MERGE_MERGE_MEMORY_H
#define LOCKSTEP_LOCKSTEPD_NODE_MERGE_MERGE_MEMORY_H

#include "store/eviction.h"

/* If the struct is all zero, there are no limits. */
struct merge_memory {
    /* As for executor_set_maxmemory, but for the clients of all regions together. */
    uint64_t limit_bytes, grace_bytes;
    uint64_t claimed_bytes; /* the part of the limit that the node's budget reserves for silent groups */
    enum store_policy policy;
    unsigned protected_databases; /* store/database_rules.h */
    uint64_t merged_bytes_max;    /* the leader merges until the group has this size */
    /* The node is safe if no group exceeds safe_bytes, and out of memory if all exceed fatal_bytes. 0: unknown. */
    uint64_t safe_bytes, fatal_bytes;
};

/* True if memory is reserved for other regions' writes. If any key may be evicted, it is freed when they arrive. */
static inline bool merge_memory_reserves(enum store_policy policy, unsigned protected_databases)
{
    return policy < STORE_ALLKEYS_LRU || protected_databases != 0;
}

/* A merge group on this node. */
struct merge_load {
    uint64_t bytes;
    bool has_backlog; /* committed entries that are not applied */
    /* set by merge_memory_overflows */
    uint64_t missing_bytes; /* the memory that this copy lacks; unless it is 0, the copy must stop applying its log */
};

/* Logs of leaders with more memory, or of version 0.3.0, can hold more than fits. The node *overflows* from when a
 * group is that large until all have caught up with the deletes that followed. Meanwhile the own group, `groups[0]`,
 * goes first, since clients can delete there. Then the copies pass their peaks one at a time. Returns whether the node
 * overflows now. */
bool merge_memory_overflows(const struct merge_memory *memory, bool did_overflow, struct merge_load *groups,
                            unsigned n);

#endif
