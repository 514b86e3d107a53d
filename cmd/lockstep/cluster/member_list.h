/* `lockstep member list`: the members as their leaders have committed them. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_MEMBER_LIST_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_MEMBER_LIST_H

#include "cmd/lockstep/options.h"

/* Prints the members, and returns the exit code. Without `all`, prints bare ids of the seeds' shard, for scripts. */
int member_list(const struct seeds *seeds, uint32_t wait_s, bool all, bool json);

#endif
