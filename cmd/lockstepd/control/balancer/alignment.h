/* Keeps each slot in the same shard for the merge groups of all regions (docs/internals/MERGE_MOVES.md). The regions
 * disagree after a move that succeeded in only some of them, after a recovery, and when a region is new. Alignment runs
 * without a goal.
 *
 * `first` is the job of the first group. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_BALANCER_ALIGNMENT_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_BALANCER_ALIGNMENT_H

#include "cmd/lockstepd/control/balancer/job.h"

/* True if this node's directories show that the regions disagree on a slot. The balancer must then poll the shards. */
bool alignment_is_due(const struct job *first);
/* Call after each poll round. Starts the moves that align the regions whose shards have all answered. */
void alignment_step(struct job *first, uint64_t now_ms);

#endif
