/* Leader: transfers leadership to another voter (Raft thesis, section 3.10). */
#ifndef LOCKSTEP_CONSENSUS_ELECTION_TRANSFER_H
#define LOCKSTEP_CONSENSUS_ELECTION_TRANSFER_H

#include "consensus/replica.h"

struct replica_transfer {
    /* public */
    uint64_t transfers; /* number of transfers begun since the start */
    struct replica_handover handover;
    /* private */
    uint64_t to;
    uint64_t deadline_us; /* when the transfer is aborted, or 0 if none is being prepared */
    bool ready;           /* all read grants have expired: no new proposals, and those in flight finish */
    /* The number of successors that did not take over in this term, and when the next is tried (0 if not set yet). */
    unsigned failed;
    uint64_t again_us;
};

/* Continue with a transfer that is being prepared. */
void replica_transfer_advance(struct replica *r);
/* Returns when replica_transfer_advance has to be called next, or UINT64_MAX if it need not be. */
uint64_t replica_transfer_next_us(const struct replica *r);
/* True if a transfer has reached the stage in which nothing may be proposed. */
bool replica_transfer_is_ready(const struct replica *r);
/* Returns the node to which leadership is being transferred, or 0 if there is no transfer. */
uint64_t replica_transfer_target(const struct replica *r);
/* Returns the best successor among those whose disks are not full, or 0 if there is none. */
uint64_t replica_transfer_successor_with_space(struct replica *r);
/* Start a transfer on the leader's own initiative; the reason goes to the log and to replica_last_handover. Returns
 * false if no transfer can start now. */
bool replica_transfer_away(struct replica *r, uint64_t to, enum replica_handover_cause cause, const char *format, ...)
    __attribute__((format(printf, 4, 5)));
void replica_transfer_lead_ends(struct replica *r);

#endif
