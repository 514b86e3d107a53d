/* The end of `lockstep shard remove`: asks a shard's own nodes before it advises deleting their data. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_SHARD_RETIRED_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_SHARD_RETIRED_H

#include "cmd/lockstep/cluster/shard_ask.h"

/* True if the shard, a row of a STATUS reply, has a node of the pool, or if none of its nodes answers. Call it before
 * the removal, which makes such nodes leave the shard. */
bool shard_may_be_of_pool(const json_t *shard);
/* Prints the outcome, and returns an exit code. `before` and `after` are STATUS replies from around the removal. */
int shard_report_retired(const char *name, const json_t *before, const json_t *after, uint32_t wait_s);

#endif
