/* Leader: compares the digests that all replicas report, and finds out who holds wrong data.
 *
 * If a majority of voters report the same digest for an index, that digest is correct, whether or not this node agrees.
 * A node that reported another digest holds wrong data:
 *
 * - A follower or learner: the leader gives it no read grants, no leadership and no promotion, and sends it the
 * majority's digest. If the follower's own digest at that index differs from that one, it goes into quarantine
 *   (quarantine.h).
 * - The leader: it goes into quarantine, and hands leadership over.
 *
 * Nodes of different versions may compute digests by different formulas. The leader compares only digests of its own
 * formula.
 *
 * If two digests differ and neither has a majority, there is a dispute: nobody knows which one is correct. All nodes
 * that hear of it refuse reads, until an index has a majority again. */
#ifndef LOCKSTEP_CONSENSUS_INTEGRITY_COMPARISON_H
#define LOCKSTEP_CONSENSUS_INTEGRITY_COMPARISON_H

#include "consensus/integrity/digests.h"
#include "consensus/replica.h"

struct replica_peer;

#define COMPARISON_REPORTS_KEPT 16u

/* What one peer reported in this term and connection. */
struct peer_comparison {
    /* public: changed by comparison.c alone */
    bool differs; /* the peer's dataset differs from the majority's */
    /* private */
    struct digest_point reports[COMPARISON_REPORTS_KEPT];
    unsigned next;
    uint64_t judged; /* the newest index at which the peer's report was compared with the majority's digest */
    uint64_t given;  /* the index of the last snapshot sent to the peer, or 0 once it reports a newer digest */
    uint64_t denied; /* the index for which a refusal to send the peer a snapshot was last logged */
};

struct replica_comparison {
    /* public: changed by comparison.c alone */
    uint64_t dispute_index; /* the index at which digests differ without a majority, or 0 if there is no dispute */
    /* private */
    uint64_t agreed_index; /* newest index at which a majority has this node's digest */
    uint64_t mismatches;
};

/* Record a peer's digest. A report with index 0, or with another formula than this node's, is ignored. */
void replica_comparison_reported(struct replica *r, struct replica_peer *peer, const struct digest_point *report);
/* The peer has received our snapshot of `index`. If its digest still differs afterwards, that is logged again. */
void replica_comparison_snapshot_sent(struct replica_peer *peer, uint64_t index);
/* True if this node's dataset may replace the peer's. `majority` is the majority's digest as the peer knows it. */
bool replica_comparison_may_send_snapshot(struct replica *r, struct replica_peer *peer,
                                          const struct digest_point *majority);
/* Discard the peer's reports, since it may have restarted. */
void replica_comparison_forget_peer(struct replica_peer *peer);
void replica_comparison_lead_begins(struct replica *r);
void replica_comparison_end_dispute(struct replica *r);
void replica_comparison_info(const struct replica *r, struct replica_info *info);

#endif
