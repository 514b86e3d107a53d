/* An upper bound of the age of this node's copy, for stale reads. It is measured, and assumes nothing about clocks or
 * links. docs/internals/PROOFS.md, "Stale reads". */
#ifndef LOCKSTEP_CONSENSUS_LEASE_FRESHNESS_H
#define LOCKSTEP_CONSENSUS_LEASE_FRESHNESS_H

#include "consensus/replica.h"

struct replica_peer;

/* A leader without a lease confirms the peer's time `asked` once a majority has echoed a time above `send_time`. */
struct peer_freshness {
    /* private */
    uint64_t asked, send_time;
    uint64_t answered; /* the peer's newest time that was confirmed that way, or 0 */
};

struct replica_freshness {
    /* private */
    uint64_t us;                  /* everything acknowledged before this instant is applied here */
    uint64_t next_us, next_index; /* `us` becomes `next_us` once `next_index` is applied; 0 if nothing is pending */
};

/* Follower: record that every write acknowledged before our own time `instant` has an index up to `exposed`. */
void replica_freshness_receive(struct replica *r, uint64_t instant, uint64_t exposed);
void replica_freshness_advance(struct replica *r);
void replica_freshness_leader_changed(struct replica *r);

/* Leader: returns, for an AppendEntries, a time on the peer's clock such that all writes acknowledged before it are
 * exposed here, or 0 if none is certain. `newest` is the time in the peer's newest heartbeat response. */
uint64_t replica_freshness_instant(struct replica *r, struct replica_peer *peer, uint64_t newest, uint64_t now_us);
void replica_freshness_lead_begins(struct replica *r);

#endif
