/* Inside store/: compaction, which Redis calls active defragmentation. After many deletes, pages are left that hold few
 * blocks. A pass walks all keys and the trees of their collections, and moves the blocks out of such pages, which then
 * go back to the system. Never changes content. */
#ifndef LOCKSTEP_STORE_KEYSPACE_SHORTAGE_COMPACTION_H
#define LOCKSTEP_STORE_KEYSPACE_SHORTAGE_COMPACTION_H

#include "store/value/tree/node.h"

struct store;

/* Starts as zeros. */
struct compaction {
    /* private */
    bool is_running;
    unsigned database;
    uint64_t cursor;
    uint64_t key;  /* of those at the cursor, so many are done */
    unsigned tree; /* of that key's trees, so many are done */
    struct node_walk walk;
    size_t used_bytes; /* at the last store_plan_compaction */
    size_t left_bytes; /* that the last pass could not free */
};

/* Some 0.1 ms of the pass. False: none is running. */
bool compaction_step(struct store *store);

#endif
