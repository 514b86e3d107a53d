/* Who leads, as far as this node knows. When this node begins or ceases to lead, this part tells the others. */
#ifndef LOCKSTEP_CONSENSUS_ELECTION_LEADERSHIP_H
#define LOCKSTEP_CONSENSUS_ELECTION_LEADERSHIP_H

#include "consensus/replica.h"
#include "consensus/replica/core.h"

struct replica_leadership {
    /* public: changed by leadership.c alone */
    uint64_t term_start;           /* leader: index of the first entry of its term, 0 until it exists */
    uint64_t elections;            /* in which this node stood */
    uint64_t began_us;             /* when this node began to lead, 0: it never did */
    struct log_position last_made; /* the last entry that this process has appended as a leader */
    /* private */
    enum core_role role; /* as of the last step ... */
    uint64_t term;
    struct {
        enum core_role role;
        uint64_t term, leader;
    } told;                /* what the owner was told last */
    uint64_t entry_wanted; /* append a barrier if there is no entry of this index, 0: not needed */
};

/* The core has made a step: does this node begin or cease to lead? */
void replica_leadership_stepped(struct replica *r);
void replica_leadership_appended(struct replica *r, uint64_t index, uint64_t term);
/* Leader: append a barrier if the term has no entry yet, or if one is wanted. */
void replica_leadership_settle(struct replica *r);
/* Leader: append an entry of this index, even if nobody writes, so that a newer snapshot can be taken. */
void replica_leadership_want_entry(struct replica *r, uint64_t index);
/* Tell the owner if role, term or leader have changed. */
void replica_leadership_tell(struct replica *r);

/* To whom clients' commands are sent, 0: no leader is known. */
uint64_t replica_current_leader(const struct replica *r);
/* Like replica_is_leader, but also true in quarantine. */
bool replica_is_ready(const struct replica *r);

#endif
