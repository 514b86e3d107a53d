/* The origins of a recovered shard's merge groups. Merged keys can move only between groups with equal origins. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_RECOVERY_SHARD_ORIGINS_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_RECOVERY_SHARD_ORIGINS_H

#include "cmd/lockstep/cluster/recovery/lost_shard.h"

/* The `n` groups are in the order of `lost->status`, and have their copies and random origins. Puts the origins of the
 * living shards into their uuids, and gives the writes in the copies to aliases (store/merge_alias.h). False: nothing
 * was changed, since another shard may have a region's replica of the same keys. */
bool shard_origins_keep(const struct lost_shard *lost, struct new_cluster_group *groups, unsigned n);

#endif
