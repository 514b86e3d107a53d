/* Decides which prepared batches (store/prepared.h) count when all shards are copied at one instant: those that their
 * coordinators had committed by then. Pure. */
#ifndef LOCKSTEP_FILES_COMMITS_H
#define LOCKSTEP_FILES_COMMITS_H

#include "store/prepared.h"

/* Zero-initialize this struct. It is too large for the stack. */
struct commits {
    /* private */
    bool is_added[STORE_SHARDS_MAX];
    struct store_batch_id committed[STORE_BATCH_SOURCES][STORE_SHARDS_MAX]; /* in any order; the rest is zeros */
    struct store_batch_id held[STORE_SHARDS_MAX][STORE_BATCH_SOURCES];      /* zeros: none */
};

/* Adds a shard's batches from the reply to LOCKSTEP SNAPSHOT CUT: three lists of ids, of which the last two may be
 * empty. Returns false if the lists are malformed. */
bool commits_add_cut(struct commits *commits, unsigned shard, const struct iovec lists[3]);
/* Adds a shard's batches from its store, which must have a slot table. */
void commits_add_store(struct commits *commits, const struct store *store);
/* Finds the shard's committed batches. If a batch's coordinator was not added, omits the batch and returns false. */
bool commits_of(const struct commits *commits, unsigned shard, struct store_sources *sources);

#endif
