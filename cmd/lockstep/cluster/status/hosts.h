/* The nodes of all shards, grouped by their hosts. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_STATUS_HOSTS_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_STATUS_HOSTS_H

#include "cmd/lockstep/cluster/view/cluster_status.h"

/* True if the node's host has several nodes, and none of them answers. */
bool hosts_is_down(const struct cluster_status *cluster_status, const struct cluster_node *node);
/* Appends one sentence for each host that hosts_is_down reports. */
void hosts_add_problems(const struct cluster_status *cluster_status, json_t *problems);
/* Appends a warning for each host whose nodes may together take more memory than it has. */
void hosts_add_warnings(const struct cluster_status *cluster_status, json_t *warnings);
/* Gives the warnings (json_decref) without those that hosts_add_problems sums up. */
json_t *hosts_filter_warnings(const struct cluster_status *cluster_status, const json_t *warnings);

#endif
