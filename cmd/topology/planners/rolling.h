/* The order of a rolling restart, for its job and for `lockstep restart --dry-run`. */
#ifndef LOCKSTEP_TOPOLOGY_PLANNERS_ROLLING_H
#define LOCKSTEP_TOPOLOGY_PLANNERS_ROLLING_H

#include "cmd/topology/job.h"

/* The node of the shard that restarts next: one that leads the fewest groups. NULL: none is left. */
const struct cluster_node *rolling_next(const struct job *job, const struct cluster_view *view);

#endif
