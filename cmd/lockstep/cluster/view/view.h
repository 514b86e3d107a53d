/* All nodes of one shard and their status, found through any of them. census.h covers all shards. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_VIEW_VIEW_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_VIEW_VIEW_H

#include "cmd/lockstep/cluster/view/node_status.h"

struct cluster_node {
    struct node_member member;
    bool up;
    bool is_foreign; /* it is down, and another node answers at its address */
    bool moved;      /* it answers at member.address, but the cluster expects it at `expected` */
    struct address expected;
    struct node_status status;        /* valid if up */
    char error[CONNECTION_ERROR_MAX]; /* why the node is down, otherwise */
};

struct cluster_view {
    struct cluster_node *nodes; /* all members */
    unsigned n;
    const struct cluster_node *leader; /* the one with the highest term; NULL: there is none */
    char shard[NODE_SHARD_BYTES];      /* "": the cluster has only one, or no node can name it */
};

/* Asks the seeds in turn who belongs to the cluster, then all members at once for their status. A node that waits to be
 * added to a cluster is shown alone. False: `error` says why. */
bool cluster_view_get(struct cluster_view *view, const struct seeds *seeds, unsigned timeout_ms,
                      char error[CONNECTION_ERROR_MAX]);
/* The same for a caller that needs only this group. For a merge group, it leaves out the nodes of other regions, except
 * the first group's leader: in a partition, each look at them would take the whole timeout. */
bool cluster_view_get_for(struct cluster_view *view, const struct seeds *seeds, const char *group, unsigned timeout_ms,
                          char error[CONNECTION_ERROR_MAX]);
/* As cluster_view_get, for a shard whose nodes another shard has listed. If none of them answers, the view has them as
 * down. */
void cluster_view_get_listed(struct cluster_view *view, const char *shard, const struct node_member *listed, unsigned n,
                             unsigned timeout_ms);
void cluster_view_free(struct cluster_view *view);
/* The addresses at which to ask these nodes again; first those that are up. */
void cluster_view_seeds(const struct cluster_view *view, struct seeds *seeds);
/* NULL: there is no member with this id. */
const struct cluster_node *cluster_view_node(const struct cluster_view *view, uint64_t id);
/* The leader, or else a node that is up; NULL: none is. */
const struct cluster_node *cluster_view_speaker(const struct cluster_view *view);
/* "": the cluster has no regions, or no node is up. */
const char *cluster_view_region(const struct cluster_view *view, uint64_t id);
/* Entries that the leader has committed, and the node has not applied. */
uint64_t cluster_view_lag(const struct cluster_view *view, const struct cluster_node *node);
/* Its role, or "down". */
const char *cluster_node_role(const struct cluster_node *node);
/* Does this node answer? */
bool cluster_view_is_up(const struct cluster_view *view, uint64_t id);
/* The node to copy data from: a follower or learner that is up to date, otherwise the leader. NULL: no node is up. */
const struct cluster_node *cluster_view_follower(const struct cluster_view *view);

#endif
