/* Quarantine: this node's dataset differs from a majority's, or may do so.
 *
 * A replica in quarantine answers no reads of any kind, holds no grant and takes no snapshots. It does not campaign,
 * and accepts no leadership. If it leads, it proposes nothing more. Its proposals in flight end with an unknown
 * outcome, since their replies would come from wrong data. It continues to log entries and to vote, and gets the
 * leader's dataset (rebuild.h).
 *
 * A restart ends quarantine, too. Then the dataset comes from the newest snapshot and the log, and is compared
 * again. */
#ifndef LOCKSTEP_CONSENSUS_INTEGRITY_QUARANTINE_H
#define LOCKSTEP_CONSENSUS_INTEGRITY_QUARANTINE_H

#include "consensus/integrity/digests.h"
#include "consensus/replica.h"
#include "consensus/messages/message.h"

struct replica_quarantine {
    /* public: changed by quarantine.c alone */
    uint64_t index;               /* the index at which the datasets differed, or 0 if not in quarantine */
    struct digest_point majority; /* the majority's digest at that index */
    /* private */
    uint64_t disputed_until_us; /* until then, this follower assumes the dispute that its leader reported */
};

/* Enter quarantine: this node's digest `own` differs from the majority's. */
void replica_quarantine_begin(struct replica *r, const struct digest_point *majority, uint64_t own);
/* Follower: handle the result of the leader's comparison of digests. */
void replica_quarantine_receive(struct replica *r, const struct message_digest_result *digest_result);
/* At each heartbeat: a leader in quarantine hands leadership over. */
void replica_quarantine_tick(struct replica *r);
/* Call when the dataset has been replaced by a peer's snapshot of (index, term). */
void replica_quarantine_replaced(struct replica *r, uint64_t index, uint64_t term);
void replica_quarantine_lead_begins(struct replica *r);

#endif
