/* What a node's status says of its copy of a lost group. Pure. */
#ifndef LOCKSTEP_TOPOLOGY_REPORT_COPY_H
#define LOCKSTEP_TOPOLOGY_REPORT_COPY_H

#include "cmd/topology/report/regions.h"

/* True if the node has given up its copy for that of a new group. */
bool copy_is_retired(const struct node_group *group);
/* True if other nodes have refused the node because its group was lost, and it has not yet caught up with the groups
 * that name the successor. An interrupted repair looks the same. */
bool copy_is_uninformed(const struct node_group *group);
/* True if copy `a` is newer than `b`. The copy of a later group is newer, whatever its entries are. */
bool copy_is_newer(const struct node_group *a, const struct node_group *b);
/* True if a node has just begun to retire a copy. Its status will soon say more. */
bool copy_any_is_retiring(const struct cluster_view *view);
/* True if the group is being replaced already. */
bool copy_any_is_retired(const struct cluster_view *view, const struct region_group *group);

#endif
