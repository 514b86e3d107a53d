/* What a node's status says of its copy of a lost group. Pure. */
#ifndef LOCKSTEP_TOPOLOGY_REPORT_COPY_H
#define LOCKSTEP_TOPOLOGY_REPORT_COPY_H

#include "cmd/topology/report/regions.h"

/* Has the node given up its copy for that of a new group? */
bool copy_is_retired(const struct node_group *group);
/* Others have refused the node, since its group was lost. It has not caught up with the groups that say which one takes
 * the place. An interrupted repair looks the same. */
bool copy_is_uninformed(const struct node_group *group);
/* Is the first copy newer? That of a later group is, whatever the entries are. */
bool copy_is_newer(const struct node_group *a, const struct node_group *b);
/* Has a node just begun to retire a copy? In a moment it will say more. */
bool copy_any_is_retiring(const struct cluster_view *view);
/* Is the group being replaced already? */
bool copy_any_is_retired(const struct cluster_view *view, const struct region_group *group);

#endif
