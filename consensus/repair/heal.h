/* A running node whose log or newest snapshot is damaged still has the data in memory, and writes it again:
 *
 *   WAITING   until it has applied all entries of the damaged segments; new entries go into another segment
 *   TAKING    a snapshot
 *   CHECKING  that snapshot, by reading it back
 *   DROPPING  the log up to the last damaged segment
 *
 * It needs no vote floor, since it knows what it has acknowledged. After a crash the next start finds the damage. */
#ifndef LOCKSTEP_CONSENSUS_REPAIR_HEAL_H
#define LOCKSTEP_CONSENSUS_REPAIR_HEAL_H

#include "consensus/repair/snapshot_check.h"
#include "consensus/replica.h"

enum heal_state { HEAL_NONE, HEAL_WAITING, HEAL_TAKING, HEAL_CHECKING, HEAL_DROPPING };

struct replica_heal {
    /* private */
    enum heal_state state;
    struct replica_snapshot_request request;
    struct snapshot_check check;
    uint64_t retry_us; /* no snapshot is begun before this instant */
    unsigned failures; /* consecutive failed attempts */
    uint64_t pass;     /* replica_scrub_pass when the last repair was counted */
};

/* Report that this entry of the log can't be read. If it is not in memory, the node stops, and repairs at its start. */
void replica_heal_entry(struct replica *r, uint64_t index);
/* Report that a segment of the log is damaged; `what` says how. */
void replica_heal_segment(struct replica *r, uint32_t generation, const char *what);
/* Report that a snapshot is damaged, and mark the file as bad; `what` says how. */
void replica_heal_snapshot(struct replica *r, struct log_position file, const char *what);
bool replica_is_healing(const struct replica *r);
/* Call when libraft starts. It also replaces a damaged snapshot that the start has skipped. */
void replica_heal_started(struct replica *r);
void replica_heal_iteration_end(struct replica *r, uint64_t now_us);
void replica_heal_fini(struct replica *r);

#endif
