/* The order of a rolling restart, for its job and for `lockstep restart --dry-run`. */
#ifndef LOCKSTEP_TOPOLOGY_PLANNERS_ROLLING_H
#define LOCKSTEP_TOPOLOGY_PLANNERS_ROLLING_H

#include "cmd/topology/plan.h"

/* True if a job for these shards should go host by host (job_sweep.is_on): there are several hosts, shards share one,
 * the feature level suffices, and the job's record has room for all nodes. */
bool rolling_should_sweep(const struct cluster_view *const *views, unsigned n);
/* Returns the shard's next node to restart, which leads the fewest groups, or NULL if none is left. Once a sweep has
 * chosen a host, only the nodes on that host count. */
const struct cluster_node *rolling_next(const struct job *job, const struct cluster_view *view);
/* Makes the host of `next` the sweep's current host, unless the sweep already has one. */
void rolling_choose_host(struct job *job, const struct cluster_node *next);
/* True if a sweep need not wait in this shard for the node that it has asked to restart. */
bool rolling_may_go_on(const struct plan *plan);

#endif
