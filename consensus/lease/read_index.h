/* Linearizable reads by ReadIndex (Raft thesis, section 6.4): a majority confirms the leadership. */
#ifndef LOCKSTEP_CONSENSUS_LEASE_READ_INDEX_H
#define LOCKSTEP_CONSENSUS_LEASE_READ_INDEX_H

#include "consensus/replica.h"

struct replica_read_index {
    /* public: changed by read_index.c alone */
    uint64_t confirmed, rounds; /* numbers of confirmed reads and of PING rounds since the start */
    /* private */
    struct replica_read *first, *last; /* pending reads, oldest first */
    uint64_t round_send_time;          /* the send time of the current round of PINGs, or 0 if there is none */
    uint64_t round_us;
};

/* True if a pending read needs a peer to echo a later send time than `send_time`. */
bool replica_read_index_wants(const struct replica *r, uint64_t send_time);
/* Answer the reads that are confirmed and applied. */
void replica_read_index_advance(struct replica *r);
/* Start a round of PINGs if reads are pending that no frame in flight can confirm. */
void replica_read_index_iteration_end(struct replica *r);
void replica_read_index_lead_begins(struct replica *r);
/* Fail all pending reads, since this node has lost leadership. */
void replica_read_index_fail(struct replica *r);

#endif
