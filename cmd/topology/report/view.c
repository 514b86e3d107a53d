#include "cmd/topology/report/view.h"

/* A follower counts as up to date if it is at most this many entries behind. */
#define BEHIND_MAX 10000u

const struct cluster_node *cluster_view_node(const struct cluster_view *view, uint64_t id)
{
    for (unsigned i = 0; i < view->n; i++) {
        if (view->nodes[i].member.id == id) {
            return &view->nodes[i];
        }
    }
    return NULL;
}

bool cluster_view_is_up(const struct cluster_view *view, uint64_t id)
{
    const struct cluster_node *node = cluster_view_node(view, id);

    return node != NULL && node->up;
}

const struct cluster_node *cluster_view_best_node(const struct cluster_view *view)
{
    return view->leader != NULL ? view->leader : cluster_view_follower(view);
}

const char *cluster_view_region(const struct cluster_view *view, uint64_t id)
{
    for (unsigned i = 0; i < view->n; i++) {
        const struct node_status *status = &view->nodes[i].status;
        if (view->nodes[i].up && status->n_groups > 0) {
            return node_group_region(&status->groups[0], id);
        }
    }
    return "";
}

uint64_t cluster_view_lag(const struct cluster_view *view, const struct cluster_node *node)
{
    const uint64_t commit = view->leader != NULL ? view->leader->status.commit : 0;
    return commit > node->status.applied ? commit - node->status.applied : 0;
}

const char *cluster_node_role(const struct cluster_node *node)
{
    return node->up ? node->status.role : "down";
}

const struct cluster_node *cluster_view_follower(const struct cluster_view *view)
{
    const struct cluster_node *best = view->leader;
    for (unsigned i = 0; i < view->n; i++) {
        const struct cluster_node *node = &view->nodes[i];
        const bool fresh = node->up && node != view->leader &&
                           (view->leader == NULL || node->status.applied + BEHIND_MAX >= view->leader->status.commit);
        if (fresh && (best == view->leader || node->status.applied > best->status.applied)) {
            best = node;
        }
    }
    return best;
}

void cluster_view_derive(struct cluster_view *view)
{
    view->leader = NULL;
    for (const struct cluster_node *node = view->nodes; node < view->nodes + view->n; node++) {
        if (node->up && view->shard[0] == '\0') {
            memcpy(view->shard, node->status.shard, sizeof view->shard);
        }
        if (node->up && strcmp(node->status.role, "leader") == 0 &&
            (view->leader == NULL || node->status.term > view->leader->status.term)) {
            view->leader = node;
        }
    }
}

const char *cluster_view_shard(const struct cluster_view *view)
{
    return view->shard[0] != '\0' ? view->shard : NULL;
}

bool cluster_view_is_sharded(const struct cluster_view *view)
{
    bool is = cluster_view_shard(view) != NULL;
    for (unsigned i = 0; i < view->n; i++) {
        for (unsigned g = 0; view->nodes[i].up && g < view->nodes[i].status.n_groups; g++) {
            is = is || view->nodes[i].status.groups[g].is_sharded;
        }
    }
    return is;
}
