/* Detects a split brain: two history ids in one group, or two leaders that each have a quorum. The two clusters have no
 * links with each other, so only a tool that asks both can compare them. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_STATUS_TWINS_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_STATUS_TWINS_H

#include "cmd/lockstep/cluster/view/cluster_status.h"

/* Compares the members of each shard, those `seeds` that are no members, and the leaders that any of them follow. Gives
 * an array of sentences (json_decref), or NULL if memory runs out. */
json_t *twins_find(const struct cluster_status *cluster_status, const struct seeds *seeds, unsigned timeout_ms);

#endif
