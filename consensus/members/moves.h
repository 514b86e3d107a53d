/* Leader of a group with a home region: promotes and demotes servers until the voters match the placement, and
 * transfers leadership to the home region. It takes one step at a time (plan.h), each of which is a configuration entry
 * or a transfer. So a move continues after any crash: the next leader sees from the configuration what is left to do.
 */
#ifndef LOCKSTEP_CONSENSUS_MEMBERS_MOVES_H
#define LOCKSTEP_CONSENSUS_MEMBERS_MOVES_H

#include "consensus/members/plan.h"
#include "consensus/replica.h"

struct replica_moves {
    /* private */
    uint64_t next_us;      /* when this leader looks for a step again */
    uint64_t transfer_us;  /* no leadership transfer before this time */
    uint64_t keep_lead_us; /* how long a leader outside the home region keeps leadership at first */
    uint64_t handed_us;    /* when this node last handed leadership over, or 0 if it never did */
    /* The node `withheld` is not promoted to voter before `withheld_until_us` (replica_withhold_vote). */
    uint64_t withheld, withheld_until_us;
};

void replica_moves_lead_begins(struct replica *r);
/* Leader, at each event: take the next step, if it is time and the step can be taken. */
void replica_moves_advance(struct replica *r);
void replica_moves_info(struct replica *r, struct replica_info *info);

/* True if acknowledged writes now survive the loss of any one region, but would not with these servers. */
bool replica_moves_concentrate(const struct replica *r, const struct replica_server *servers, unsigned n);
bool replica_moves_can_survive_region(const struct replica *r, const struct placement *placement);

#endif
