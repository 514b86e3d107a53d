/* Computes digests of this node's dataset at the same entries on all replicas, so that they can be compared. */
#ifndef LOCKSTEP_CONSENSUS_INTEGRITY_DIGESTS_H
#define LOCKSTEP_CONSENSUS_INTEGRITY_DIGESTS_H

#include "consensus/replica.h"

/* Entries between two digests, and the number of digests that are kept. */
#define DIGESTS_EVERY 64u
#define DIGESTS_KEPT 64u

/* The digest of the dataset after the entry `index`. An index of 0 means that there is no digest. */
struct digest_point {
    uint64_t index, digest;
    uint32_t formula; /* replica_fsm.digest_formula, from 1 */
};

struct replica_digests {
    /* private */
    struct digest_point points[DIGESTS_KEPT];
    unsigned next; /* next slot of `points` to fill */
    struct replica_digest_watch *watches;
};

/* Call after each applied entry, to record a digest if one is due. */
void replica_digests_applied(struct replica *r);
struct digest_point replica_digests_newest(const struct replica *r);
/* Get this node's digest at `theirs->index`, for comparison. Returns false if no digest was taken at that index, it is
 * no longer kept, or the formulas differ. */
bool replica_digests_compare(const struct replica *r, const struct digest_point *theirs, uint64_t *own);
/* The formula of this node's digests. */
uint32_t replica_digests_formula(const struct replica *r);
/* The dataset was replaced: forget the digests of the old one. */
void replica_digests_forget(struct replica *r);

#endif
