/* Decides when a leader hands over because another voter would serve better (leader_choice.h), or because its own disk
 * hangs. Only voters in the home region are considered for the former. A leader that can't commit, and so can't hand
 * over, steps down.
 *
 * Leadership must not wander. So a reason must have held for some seconds, and a node acts on each kind of reason only
 * a few times an hour. A leader that an operator has chosen ignores its host. If it was worse than another voter then,
 * it stays until it has recovered and gets worse again. */
#ifndef LOCKSTEP_CONSENSUS_ELECTION_HANDOVER_H
#define LOCKSTEP_CONSENSUS_ELECTION_HANDOVER_H

#include "consensus/election/leader_choice.h"
#include "consensus/replica.h"

#define HANDOVERS_SLOW_MAX 2u /* the most handovers per hour for slowness */
#define HANDOVERS_MAX 6u      /* the most handovers per hour for each other reason */

struct replica_peer;

/* What is known of a member besides its health. */
struct peer_handover {
    /* private */
    unsigned host_leaders;
    uint32_t write_us; /* the last known write latency, kept so that an idle slow disk does not attract leaders */
};

struct replica_handovers {
    /* private */
    struct handover_reason {
        unsigned held_s;                  /* the seconds in which the reason held, less those in which it did not */
        uint64_t acted_us[HANDOVERS_MAX]; /* the times of the last handovers, newest first; 0 if unused */
    } reasons[CHOICE_REASONS];
    struct peer_handover own;
    unsigned shard;
    unsigned stuck_s;              /* the seconds for which only other voters have had a working majority */
    bool is_excused;               /* this leader was slow or badly linked when the operator chose it, and still is */
    unsigned excused_broken_links; /* the broken links at that time; one more clears `is_excused` */
    uint64_t chosen_term;          /* an operator has chosen this node to lead in this term */
};

void replica_handover_lead_begins(struct replica *r);
/* Call it once a second, after the members were classified. */
void replica_handover_tick(struct replica *r);
/* Call when the leader of `term` says that an operator has chosen this node as its successor. */
void replica_handover_chosen(struct replica *r, uint64_t term);
/* Begins a transfer because entries wait for this leader's snapshot (snapshot/hold.h). Returns false if no voter could
 * serve at once. */
bool replica_handover_for_snapshot(struct replica *r);
/* True if voter `a` would lead clearly better than voter `b`. */
bool replica_handover_prefers(struct replica *r, uint64_t a, uint64_t b);

#endif
