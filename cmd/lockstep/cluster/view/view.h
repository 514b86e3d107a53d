/* All nodes of one shard and their status, found through any of them. cluster_status.h covers all shards. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_VIEW_VIEW_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_VIEW_VIEW_H

#include "cmd/lockstep/cluster/view/node_status.h"
#include "cmd/topology/report/view.h"

/* Asks the seeds in turn who belongs to the cluster, then all members at once for their status. A node that waits to be
 * added to a cluster is shown alone. On failure, `error` says why. */
bool cluster_view_get(struct cluster_view *view, const struct seeds *seeds, unsigned timeout_ms,
                      char error[CONNECTION_ERROR_MAX]);
/* Like cluster_view_get, for a caller that needs only this group. For a merge group, it leaves out the nodes of other
 * regions, except the first group's leader: in a partition, each poll of them would take the whole timeout. */
bool cluster_view_get_for(struct cluster_view *view, const struct seeds *seeds, const char *group, unsigned timeout_ms,
                          char error[CONNECTION_ERROR_MAX]);
/* Like cluster_view_get, for a shard whose nodes another shard has listed. If none answers, all appear as down. */
void cluster_view_get_listed(struct cluster_view *view, const char *shard, const struct node_member *listed, unsigned n,
                             unsigned timeout_ms);
void cluster_view_free(struct cluster_view *view);
/* Lists the addresses at which to ask these nodes again, starting with the nodes that are up. */
void cluster_view_seeds(const struct cluster_view *view, struct seeds *seeds);
#endif
