/* `lockstep shard recover --join`: makes the data directory of a further member of a recovered shard. It has no data,
 * but names the shard and its members, so that the node joins it whatever its configuration says. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_RECOVERY_SHARD_JOIN_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_RECOVERY_SHARD_JOIN_H

#include "cmd/lockstep/cluster/recovery/shard_recover.h"

/* Runs the command, and returns the exit code. */
int shard_join(struct shard_recover_options *options);

#endif
