/* Inside store/: makes room for a write. Admission counts the holes that deletions leave as free, and compaction frees
 * them in idle time. A transaction, a burst of writes or a replay leaves no such time. So a write that would not fit
 * beside the holes compacts the dataset first. A snapshot that still keeps the memory is given up. Never
 * changes the dataset. */
#ifndef LOCKSTEP_STORE_KEYSPACE_SHORTAGE_HEADROOM_H
#define LOCKSTEP_STORE_KEYSPACE_SHORTAGE_HEADROOM_H

#include <stddef.h>

#include "store/address_space.h"

struct store_call;

/* The struct starts zeroed. */
struct headroom {
    /* public, read only */
    struct store_spare host;
    /* private */
    size_t counted_churn;  /* memory_churn when the holes were last counted */
    size_t hole_bytes;     /* what a pass would free, or 0 if that is too little */
    size_t left_bytes;     /* what the last pass could not free */
    size_t measured_churn; /* memory_churn when the host was last asked */
    uint64_t spare_bytes;  /* its answer, or 0 if that is outdated */
};

/* Call it before a write, while nobody holds a pointer into a block. The store must have a host. May pause. */
void headroom_before_write(const struct store_call *call);
/* Call it when a snapshot ends: a pass can now move the blocks that it has pinned. */
void headroom_snapshot_ended(struct store *store);
/* Call it regularly: others may have taken the spare memory. */
static inline void headroom_forget(struct headroom *headroom)
{
    headroom->spare_bytes = 0;
}

#endif
