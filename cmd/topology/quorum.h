/* Decides whether a shard keeps its majorities without one of its nodes. `lockstep status --may-stop` and the restarts
 * of jobs both ask here (docs/internals/JOBS.md, section Restarts). Pure. */
#ifndef LOCKSTEP_TOPOLOGY_QUORUM_H
#define LOCKSTEP_TOPOLOGY_QUORUM_H

#include "cmd/topology/report/regions.h"

/* The results are in the order of rising severity. */
enum quorum_result {
    QUORUM_KEPT,   /* the other voters are a majority, or the node does not help to commit anyway */
    QUORUM_PAUSES, /* writes pause, but waiting can't help: the group has no majority, or needs all its voters */
    QUORUM_NEEDS,  /* other voters are down, lagging, restarting, repairing their logs or being replaced */
    QUORUM_UNKNOWN /* the result depends on hidden nodes, or on unknown members */
};

struct quorum_question {
    const struct cluster_view *view;
    uint64_t id;            /* the node that is to stop */
    struct node_set hidden; /* nodes that have given no status, but may be running */
    /* True if it is worth waiting for a voter that can't help now. If the callback is NULL, it always is. */
    bool (*may_return)(const void *ctx, const char *group, uint64_t id);
    const void *ctx;
};

struct quorum_answer {
    enum quorum_result result;
    const char *group; /* the group with this result, borrowed from the view; "" without regions */
    uint64_t awaited;  /* a voter of that group that can't help now but may return, or 0 if there is none */
};

/* Returns the most severe result of all groups. */
struct quorum_answer quorum_without(const struct quorum_question *question);

static inline bool quorum_allows(enum quorum_result result)
{
    return result <= QUORUM_PAUSES;
}

/* True if the node answers, but lacks entries that the leader of one of its groups has committed. */
bool quorum_node_lags(const struct cluster_view *view, const struct cluster_node *node);
/* Returns a group in which the node, which must be up, has no leader yet or has not applied the leader's commits, or
 * NULL if there is none. Groups that can't elect a leader don't count. The name is borrowed from the view, and is "" if
 * the cluster has no regions. */
const char *quorum_group_to_catch_up(const struct cluster_view *view, const struct cluster_node *node);
/* True if a replacement has removed the old node, and is not finished. The new one may have no vote yet. */
bool quorum_lacks_voter(const struct cluster_view *view);

#endif
