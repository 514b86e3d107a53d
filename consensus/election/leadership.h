/* Tracks who the leader is, and notifies the replica's other modules when this node gains or loses leadership. */
#ifndef LOCKSTEP_CONSENSUS_ELECTION_LEADERSHIP_H
#define LOCKSTEP_CONSENSUS_ELECTION_LEADERSHIP_H

#include "consensus/replica.h"
#include "consensus/replica/core.h"

struct replica_leadership {
    /* public: changed by leadership.c alone */
    uint64_t term_start;           /* the index of the first entry of this leader's term, or 0 until it exists */
    uint64_t elections;            /* number of elections in which this node was a candidate */
    uint64_t began_us;             /* when this node began to lead, or 0 if it never did */
    struct log_position last_made; /* the last entry that this process has appended as a leader */
    /* private */
    enum core_role role; /* role and term as of libraft's last step */
    uint64_t term;
    struct {
        enum core_role role;
        uint64_t term, leader;
    } told;                /* the values last reported to replica_config.changed */
    uint64_t entry_wanted; /* a barrier is appended if the log has no entry at this index; 0 if none is needed */
};

/* Call after each step of libraft, to detect that this node has gained or lost leadership. */
void replica_leadership_stepped(struct replica *r);
void replica_leadership_appended(struct replica *r, uint64_t index, uint64_t term);
/* Leader: append a barrier (no-op entry) if one is wanted, or the term has no entry yet (Raft thesis, section 6.4). */
void replica_leadership_advance(struct replica *r);
/* Leader: append an entry of this index, even if nobody writes, so that a newer snapshot can be taken. */
void replica_leadership_want_entry(struct replica *r, uint64_t index);
/* Call replica_config.changed if the role, term or leader has changed. */
void replica_leadership_notify(struct replica *r);

/* Returns the node to which clients' commands are sent, or 0 if no leader is known. */
uint64_t replica_current_leader(const struct replica *r);
/* Like replica_is_leader, but also true in quarantine. */
bool replica_is_ready(const struct replica *r);
/* Append a barrier with a copy of these bytes. Returns false if libraft refuses it during a leadership transfer. */
bool replica_submit_barrier(struct replica *r, const void *bytes, size_t len);

#endif
