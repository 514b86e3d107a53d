/* Inside store/: compaction, which Redis calls active defragmentation. After many deletes, pages are left that hold few
 * blocks. A pass walks all keys, the trees of their collections and the indexes, and moves the blocks out of such
 * pages, which then go back to the system. Never changes the dataset. */
#ifndef LOCKSTEP_STORE_KEYSPACE_SHORTAGE_COMPACTION_H
#define LOCKSTEP_STORE_KEYSPACE_SHORTAGE_COMPACTION_H

#include "store/value/tree/node.h"

struct store;

/* The struct starts zeroed. */
struct compaction {
    /* private, except that search_compact uses these too */
    bool is_running;
    unsigned database, index;
    uint64_t cursor;
    uint64_t key;  /* keys already done at the cursor, or in the index */
    unsigned tree; /* trees of the current key that are already done */
    struct node_walk walk;
    size_t used_bytes; /* the used memory at the last store_plan_compaction */
    size_t left_bytes; /* the bytes that the last pass could not free */
    /* Under a limit on address space: */
    int64_t slack_bytes; /* mapped beyond the size of the data, as far as entries have paid for it */
    size_t added_bytes;  /* added to slack_bytes during this pass */
};

/* Run the pass for about 0.1 ms. Returns false if no pass is running. */
bool compaction_step(struct store *store);
/* Returns the bytes that a pass would free at best. */
size_t compaction_scattered_bytes(const struct store *store);
/* Frees the nodes of deleted trees, and returns all freed memory to the system. May pause. */
void compaction_free_garbage(struct store *store);
/* Runs a whole new pass, and then compaction_free_garbage. */
void compaction_run_pass(struct store *store);
/* Returns some freed memory to the system. Under a limit on address space, the entry also compacts in proportion to the
 * holes that it has left: a busy follower, or a node that replays its log, has no idle time for that. May pause. */
void compaction_end_entry(struct store *store);

#endif
