/* The part of `lockstep status` about requests across shards. The nodes themselves report it, because slots stay locked
 * precisely when the first shard can't answer. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_STATUS_CROSSING_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_STATUS_CROSSING_H

#include "cmd/lockstep/cluster/view/cluster_status.h"

void crossing_print(const struct cluster_status *cluster_status);
/* Adds the statistics of cross-shard requests to `sharding`, a copy of cluster_status->list, which may be NULL. */
void crossing_add_json(const struct cluster_status *cluster_status, json_t *sharding);

#endif
