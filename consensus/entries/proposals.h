/* Tracks the command entries that this node has proposed, and reports their outcome to the proposers. */
#ifndef LOCKSTEP_CONSENSUS_ENTRIES_PROPOSALS_H
#define LOCKSTEP_CONSENSUS_ENTRIES_PROPOSALS_H

#include "consensus/replica.h"
#include "consensus/wal/tail.h"

struct replica_proposals {
    /* public */
    uint64_t bytes;    /* the size of the entries in flight, which are neither applied nor reported as unknown */
    uint64_t proposed; /* number of entries proposed since the start */
};

/* Detach and return the proposal of an entry that is about to be applied, or NULL if it has none. */
struct proposal *replica_proposals_take(struct replica *r, struct log_tail_entry *entry);
/* Report an unknown outcome for all proposals from `index` on. */
void replica_proposals_unknown(struct replica *r, uint64_t index);

#endif
