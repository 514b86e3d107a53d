/* All nodes of one shard, and what each has answered to LOCKSTEP STATUS. Pure. */
#ifndef LOCKSTEP_TOPOLOGY_REPORT_VIEW_H
#define LOCKSTEP_TOPOLOGY_REPORT_VIEW_H

#include "cmd/topology/report/status.h"

struct cluster_node {
    struct node_member member;
    bool up;
    bool is_foreign; /* the member is down, and another node answers at its address */
    bool moved;      /* the node answers at member.address, but the cluster expects it at `expected` */
    struct address expected;
    struct node_status status;         /* valid if up */
    char error[NODE_STATUS_ERROR_MAX]; /* why the node is down */
};

struct cluster_view {
    struct cluster_node *nodes; /* all members */
    unsigned n;
    const struct cluster_node *leader; /* the leader with the highest term, or NULL if there is none */
    char shard[NODE_SHARD_BYTES];      /* the shard's name; "" if the cluster has only one, or no node can name it */
};

/* Returns the member with this id, or NULL if there is none. */
const struct cluster_node *cluster_view_node(const struct cluster_view *view, uint64_t id);
/* Returns the leader, or else any node that is up, or NULL if all are down. */
const struct cluster_node *cluster_view_best_node(const struct cluster_view *view);
/* Returns the region of node `id`, or "" if the cluster has no regions or no node is up. */
const char *cluster_view_region(const struct cluster_view *view, uint64_t id);
/* Returns the number of entries that the leader has committed and the node has not applied. */
uint64_t cluster_view_lag(const struct cluster_view *view, const struct cluster_node *node);
/* Returns the node's role, or "down". */
const char *cluster_node_role(const struct cluster_node *node);
/* True if this node answers. */
bool cluster_view_is_up(const struct cluster_view *view, uint64_t id);
/* Returns the node to copy data from: an up-to-date follower or learner, or else the leader. NULL if all are down. */
const struct cluster_node *cluster_view_follower(const struct cluster_view *view);
/* Takes the leader and the name of the shard from what the nodes have answered. */
void cluster_view_derive(struct cluster_view *view);
/* Returns the shard's name, borrowed from the view, or NULL if the cluster has only one shard. */
const char *cluster_view_shard(const struct cluster_view *view);
/* True if the cluster is sharded. That includes a shard that no node can name, because the nodes have restarted after
 * the loss of their first group. */
bool cluster_view_is_sharded(const struct cluster_view *view);

#endif
