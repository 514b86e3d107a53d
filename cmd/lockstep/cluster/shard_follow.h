/* Gives the balancer of a cluster a goal, and shows its progress. The cluster does the work, so it goes on if the
 * command line ends. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_SHARD_FOLLOW_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_SHARD_FOLLOW_H

#include "cmd/lockstep/cluster/shard_ask.h"

/* Prints why the last request has failed. Returns EXIT_FAILED. */
int shard_fail(const struct shard_asker *asker);
/* Sends `words` as shard_ask does, and waits for the outcome unless `detaches`. Gives up when the work has been paused
 * for asker->wait_s. Returns the exit code. If the goal is reached and `done` is not NULL, gives the last status there
 * (json_decref). */
int shard_submit_goal(struct shard_asker *asker, const char *const *words, unsigned n, bool detaches, json_t **done);

#endif
