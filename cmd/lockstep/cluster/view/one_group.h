/* Narrows a status to one group of a cluster with regions. By default, the roles, terms and logs in LOCKSTEP STATUS
 * concern the first group, as do commands that name no group. Without regions, the only group is named "". */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_VIEW_ONE_GROUP_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_VIEW_ONE_GROUP_H

#include "cmd/lockstep/cluster/view/view.h"

/* Makes the status show this group's role, term, log, level, uuid and history. "" stands for the only group. Returns
 * false if the node lacks the group, or if `group` is "" and the node has several. */
bool node_status_choose(struct node_status *status, const char *group);
/* Applies node_status_choose to all nodes, and finds the group's leader. On failure, `error` names the groups. */
bool cluster_view_choose(struct cluster_view *view, const char *group, char error[CONNECTION_ERROR_MAX]);

/* Lists the names of all groups that any node has, and returns their number. Without regions, the only name is "". */
unsigned cluster_view_groups(const struct cluster_view *view, char names[NODE_GROUPS_MAX][NODE_GROUP_NAME_MAX]);

/* Asks a node which group owns the keys that begin with `prefix`. The name is "" in a cluster without regions. On
 * failure, `error` says why. */
bool cluster_view_owner(const struct cluster_view *view, unsigned timeout_ms, const char *prefix,
                        char group[NODE_GROUP_NAME_MAX], char error[CONNECTION_ERROR_MAX]);
/* True if `owner`, as cluster_view_owner returns it, denotes a merge prefix. */
bool group_merges(const char *owner);

/* Appends the name of the group, if it has one, to a command of `argc` arguments. `argv` needs space for two more.
 * Returns the new number of arguments. */
int group_append_args(const char **argv, int argc, const char *group);

#endif
