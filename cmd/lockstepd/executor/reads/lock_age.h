/* How old this node's copy of locked slots may be. The coordinator acknowledges a transaction across shards before its
 * participants apply it, and may then fail. So locked slots age even in a replica that has applied its whole log.
 * Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_READS_LOCK_AGE_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_READS_LOCK_AGE_H

#include "store/prepared.h"

struct executor;

struct lock_age {
    /* public, read only */
    uint64_t fresh_us; /* a time before which the locking batch can't have been acknowledged; 0: unknown */
    uint64_t number;   /* counts the prepared batches that this process has seen, from 1 */
    /* private */
    struct store_batch_id id;
};

struct lock_ages {
    uint64_t n; /* the highest `number` */
    struct lock_age of_source[STORE_BATCH_SOURCES];
};

/* Call after an entry was applied or a snapshot installed. */
void lock_age_update(struct executor *ex);
/* Returns the oldest prepared batch's age, valid until the next entry is applied, or NULL if no slot is locked. */
const struct lock_age *lock_age_get(const struct executor *ex);
/* True if a `stale` read with this bound (0: none) meets a lock, and may miss a write that is older than the bound. */
bool lock_age_exceeds(const struct executor *ex, const struct store_request *read, uint64_t max_us);

#endif
