/* Keeps each slot in the same shard for the merge groups of all regions (docs/internals/MERGE_MOVES.md). They differ if
 * a move has succeeded only in some regions, after a recovery, and when a region is new. This needs no goal.
 *
 * `first` is the job of the first group. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_BALANCER_ALIGNMENT_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_BALANCER_ALIGNMENT_H

#include "cmd/lockstepd/control/balancer/job.h"

/* Do they differ by this node's directories? Then rounds of the survey are needed. */
bool alignment_is_due(const struct job *first);
/* After each round: starts the moves that align those regions whose shards have all answered. */
void alignment_step(struct job *first, uint64_t now_ms);

#endif
