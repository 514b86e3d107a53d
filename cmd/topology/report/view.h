/* All nodes of one shard, and what each has answered to LOCKSTEP STATUS. Pure. */
#ifndef LOCKSTEP_TOPOLOGY_REPORT_VIEW_H
#define LOCKSTEP_TOPOLOGY_REPORT_VIEW_H

#include "cmd/topology/report/status.h"

struct cluster_node {
    struct node_member member;
    bool up;
    bool is_foreign; /* it is down, and another node answers at its address */
    bool moved;      /* it answers at member.address, but the cluster expects it at `expected` */
    struct address expected;
    struct node_status status;         /* valid if up */
    char error[NODE_STATUS_ERROR_MAX]; /* why the node is down */
};

struct cluster_view {
    struct cluster_node *nodes; /* all members */
    unsigned n;
    const struct cluster_node *leader; /* the one with the highest term; NULL: there is none */
    char shard[NODE_SHARD_BYTES];      /* "": the cluster has only one, or no node can name it */
};

/* NULL: there is no member with this id. */
const struct cluster_node *cluster_view_node(const struct cluster_view *view, uint64_t id);
/* The leader, or else a node that is up; NULL: none is. */
const struct cluster_node *cluster_view_best_node(const struct cluster_view *view);
/* "": the cluster has no regions, or no node is up. */
const char *cluster_view_region(const struct cluster_view *view, uint64_t id);
/* Entries that the leader has committed, and the node has not applied. */
uint64_t cluster_view_lag(const struct cluster_view *view, const struct cluster_node *node);
/* Its role, or "down". */
const char *cluster_node_role(const struct cluster_node *node);
/* True if this node answers. */
bool cluster_view_is_up(const struct cluster_view *view, uint64_t id);
/* The node to copy data from: a follower or learner that is up to date, otherwise the leader. NULL: no node is up. */
const struct cluster_node *cluster_view_follower(const struct cluster_view *view);
/* Takes the leader and the name of the shard from what the nodes have answered. */
void cluster_view_derive(struct cluster_view *view);
/* The name of the shard of these nodes, borrowed from the view. NULL: the cluster has only one. */
const char *cluster_view_shard(const struct cluster_view *view);
/* True if the cluster is sharded, also if no node can name its shard because its first group is lost and it
 * restarted. */
bool cluster_view_is_sharded(const struct cluster_view *view);

#endif
