/* `lockstep shard confirm`: lets a restarted shard serve, although it reaches no other shard. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_SHARD_CONFIRM_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_SHARD_CONFIRM_H

#include "cmd/lockstep/options.h"

/* Confirms the shard of the first seed that awaits confirmation. Retries for `wait_s` while some seed may still reach
 * that state. Prints the outcome, and returns the exit code. */
int shard_confirm(const struct seeds *seeds, uint32_t wait_s);

#endif
