/* Looks at one group of a cluster with regions. What LOCKSTEP STATUS says of roles, terms and logs otherwise concerns
 * the first group, and so do commands that name no group. In a cluster without regions the name of its group is "". */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_VIEW_ONE_GROUP_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_VIEW_ONE_GROUP_H

#include "cmd/lockstep/cluster/view/view.h"

/* From now on, role, term, log, level, uuid and history are those of this group. "" stands for the only group. False:
 * the node does not have it, or has several. */
bool node_status_choose(struct node_status *status, const char *group);
/* Applies node_status_choose to all nodes, and finds the group's leader. False: `error` names the groups. */
bool cluster_view_choose(struct cluster_view *view, const char *group, char error[CONNECTION_ERROR_MAX]);

/* The names of all groups that any node has, "" alone in a cluster without regions. Returns how many there are. */
unsigned cluster_view_groups(const struct cluster_view *view, char names[NODE_GROUPS_MAX][NODE_GROUP_NAME_MAX]);

/* Asks a node which group owns the keys that begin with `prefix`. "" in a cluster without regions. False: `error` says
 * why that is not known. */
bool cluster_view_owner(const struct cluster_view *view, unsigned timeout_ms, const char *prefix,
                        char group[NODE_GROUP_NAME_MAX], char error[CONNECTION_ERROR_MAX]);
/* True if `owner`, as cluster_view_owner returns it, denotes a merge prefix. */
bool group_merges(const char *owner);

/* Appends the name of the group, if it has one, to a command of `argc` arguments. `argv` needs space for two more.
 * Returns the new number of arguments. */
int group_append_args(const char **argv, int argc, const char *group);

#endif
