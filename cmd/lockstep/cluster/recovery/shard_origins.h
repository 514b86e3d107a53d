/* The origins of a recovered shard's merge groups. Merged keys can move only between groups with equal origins. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_RECOVERY_SHARD_ORIGINS_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_RECOVERY_SHARD_ORIGINS_H

#include "cmd/lockstep/cluster/recovery/lost_shard.h"

/* Puts the origins of the living shards into the groups' uuids, and assigns the writes in the copies to aliases
 * (store/merge_alias.h). The `n` groups are in the order of `lost->status`, and have their copies and random origins.
 * Returns false, and changes nothing, if another shard may have a region's replica of the same keys. */
bool shard_origins_keep(const struct lost_shard *lost, struct new_cluster_group *groups, unsigned n);

#endif
