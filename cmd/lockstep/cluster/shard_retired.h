/* The end of `lockstep shard remove`: asks a shard's own nodes before it advises deleting their data. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_SHARD_RETIRED_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_SHARD_RETIRED_H

#include "cmd/lockstep/cluster/shard_ask.h"

/* Prints the outcome, and returns an exit code. `before` and `after` are STATUS replies from around the removal. */
int shard_report_retired(const char *name, const json_t *before, const json_t *after, uint32_t wait_s);

#endif
