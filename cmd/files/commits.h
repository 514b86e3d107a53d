/* Decides which prepared batches count in the copies of all shards from one instant (store/prepared.h): those that
 * their coordinators had committed then. Pure. */
#ifndef LOCKSTEP_FILES_COMMITS_H
#define LOCKSTEP_FILES_COMMITS_H

#include "store/prepared.h"

/* Starts as zeros. Too large for the stack. */
struct commits {
    /* private */
    bool is_added[STORE_SHARDS_MAX];
    struct store_batch_id committed[STORE_BATCH_SOURCES][STORE_SHARDS_MAX]; /* in any order; the rest is zeros */
    struct store_batch_id held[STORE_SHARDS_MAX][STORE_BATCH_SOURCES];      /* zeros: none */
};

/* Takes what the reply to LOCKSTEP SNAPSHOT CUT says of a shard's batches: the three lists of ids, of which the last
 * two may be empty. False: they are malformed. */
bool commits_add_cut(struct commits *commits, unsigned shard, const struct iovec lists[3]);
/* The same from the shard's store, which must have a slot table. */
void commits_add_store(struct commits *commits, const struct store *store);
/* Finds the shard's committed batches. False: the coordinator of one of them has not been added, so that is left out.
 */
bool commits_of(const struct commits *commits, unsigned shard, struct store_sources *sources);

#endif
