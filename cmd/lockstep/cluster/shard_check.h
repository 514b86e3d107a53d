/* `lockstep shard check`: has all nodes count the requests that several shards would refuse or slow down. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_SHARD_CHECK_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_SHARD_CHECK_H

#include "cmd/lockstep/options.h"

/* Counts for `seconds` or until Ctrl-C, and prints the sum. If `seconds` is 0, prints what the last check has counted.
 * Returns the exit code. */
int shard_check(const struct seeds *seeds, uint32_t seconds, bool json);

#endif
