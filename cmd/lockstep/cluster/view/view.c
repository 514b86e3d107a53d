#include "cmd/lockstep/cluster/view/view.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstep/parallel.h"
#include "consensus/members/region.h"

static bool members_of(struct cluster_view *view, const struct node_status *seed, const struct address *address)
{
    view->n = seed->n_members > 0 ? seed->n_members : 1;
    view->nodes = calloc(view->n, sizeof *view->nodes);
    if (view->nodes == NULL) {
        view->n = 0;
        return false;
    }
    if (view->shard[0] == '\0') {
        memcpy(view->shard, seed->shard, sizeof view->shard);
    }
    view->nodes[0].member = (struct node_member){.id = seed->id, .address = *address, .voter = true};
    for (unsigned i = 0; i < seed->n_members; i++) {
        view->nodes[i].member = seed->members[i];
    }
    return true;
}

struct question {
    struct cluster_view *view;
    unsigned timeout_ms;
};

static void node_ask_cb(void *ctx, unsigned index)
{
    const struct question *q = ctx;
    struct cluster_node *node = &q->view->nodes[index];
    const char *expected = q->view->shard, *shard = node->status.shard;

    node->up = node_status_fetch(&node->member.address, q->timeout_ms, &node->status, node->error);
    if (node->up && (node->status.id != node->member.id ||
                     (expected[0] != '\0' && shard[0] != '\0' && strcmp(shard, expected) != 0))) {
        snprintf(node->error, sizeof node->error, "node %s answers there", NODE_NAME(node->status.id, shard));
        node->up = false;
        node->is_foreign = true;
    }
}

/* If this member is the seed, and answers at another address than the listed one, it has moved. A foreign node with the
 * same id may answer at the old address, and below feature level 10 no history id reveals that. */
static void seed_note(struct cluster_node *node, const struct node_status *seed, const struct address *at)
{
    const bool is_elsewhere = !address_equal(&node->member.address, at);

    if (node->member.id == seed->id && (!node->up || (is_elsewhere && node->status.process != seed->process))) {
        node->moved = true;
        node->expected = node->member.address;
        node->member.address = *at;
        node->status = *seed;
        node->up = true;
        node->is_foreign = false;
    }
}

/* Rejects a node with another history than the seed's. Such a twin might otherwise be taken for the leader, or be
 * backed up. */
static void check_history_id(struct cluster_node *node, const struct node_status *seed)
{
    if (node->up && node_status_histories_differ(&node->status, seed)) {
        (void)snprintf(
            node->error, sizeof node->error,
            "it runs with the history %016" PRIx64 ", and node %" PRIu64 " with %016" PRIx64
            ": these are two clusters, and each lacks the writes of the other. Stop the nodes of the wrong one",
            node->status.history.id, seed->id, seed->history.id);
        node->up = false;
        node->is_foreign = true;
    }
}

/* Asks all nodes of the view for their status. `seed` may be NULL. */
static void nodes_ask(struct cluster_view *view, const struct node_status *seed, const struct address *at,
                      unsigned timeout_ms)
{
    parallel_run(view->n, node_ask_cb, &(struct question){view, timeout_ms});
    for (unsigned i = 0; i < view->n; i++) {
        struct cluster_node *node = &view->nodes[i];
        if (seed != NULL) {
            check_history_id(node, seed);
            seed_note(node, seed, at);
        }
    }
    cluster_view_derive(view);
}

/* Replaces the view's nodes with the members that `seed` names. It may be one of them. */
static bool members_ask(struct cluster_view *view, const struct node_status *seed, const struct address *at,
                        unsigned timeout_ms)
{
    struct cluster_node *old = view->nodes;

    view->leader = NULL;
    const bool ok = members_of(view, seed, at);
    nodes_ask(view, seed, at, timeout_ms);
    free(old);
    return ok;
}

/* Polls again if `authority` (may be NULL) lists other members than the view, whose source may have been outdated. */
static bool members_update(struct cluster_view *view, const struct cluster_node *authority, unsigned timeout_ms)
{
    if (authority == NULL || authority->status.n_members == 0) {
        return true;
    }
    const struct node_status *status = &authority->status;
    bool same = status->n_members == view->n;
    for (unsigned i = 0; same && i < view->n; i++) {
        const struct node_member *known = &status->members[i];
        struct node_member *member = &view->nodes[i].member;
        same = known->id == member->id && (view->nodes[i].up || address_equal(&known->address, &member->address));
        member->voter = known->voter;
        member->place = known->place;
    }
    return same || members_ask(view, status, &authority->member.address, timeout_ms);
}

/* Finds the first seed that answers and knows the members. A node that waits for its first entries knows none. */
static bool first_seed(const struct seeds *seeds, unsigned timeout_ms, struct node_status *seed, unsigned *at,
                       char error[CONNECTION_ERROR_MAX])
{
    char ignored[CONNECTION_ERROR_MAX];

    if (!node_status_first(seeds, timeout_ms, seed, at, error)) {
        return false;
    }
    const unsigned first = *at;
    while (seed->n_members == 0 && *at + 1 < seeds->n) {
        ++*at;
        if (!node_status_fetch(&seeds->at[*at], timeout_ms, seed, ignored)) {
            seed->n_members = 0;
        }
    }
    if (seed->n_members > 0 || *at == first) {
        return true;
    }
    *at = first;
    return node_status_fetch(&seeds->at[first], timeout_ms, seed, error);
}

/* Reduces the seed's members to the leader and the nodes in the region of this merge group. Returns false, and changes
 * nothing, if the seed is not in that region. */
static bool keep_region(struct node_status *seed, const char *group)
{
    unsigned n = 0;

    if (seed->n_groups == 0 || !region_has_merge_group(node_group_region(&seed->groups[0], seed->id), group)) {
        return false;
    }
    for (const struct node_member *m = seed->members; m < seed->members + seed->n_members; m++) {
        if (m->id == seed->leader || region_has_merge_group(node_group_region(&seed->groups[0], m->id), group)) {
            seed->members[n++] = *m;
        }
    }
    seed->n_members = n;
    return true;
}

bool cluster_view_get_for(struct cluster_view *view, const struct seeds *seeds, const char *group, unsigned timeout_ms,
                          char error[CONNECTION_ERROR_MAX])
{
    struct node_status *seed = malloc(sizeof *seed);
    unsigned at = 0;
    *view = (struct cluster_view){0};
    snprintf(error, CONNECTION_ERROR_MAX, "out of memory");
    const bool has_seed = seed != NULL && first_seed(seeds, timeout_ms, seed, &at, error);
    const bool is_regional = has_seed && keep_region(seed, group);
    const bool ok = has_seed && members_ask(view, seed, &seeds->at[at], timeout_ms) &&
                    (is_regional || members_update(view, view->leader, timeout_ms));
    free(seed);
    return ok;
}

bool cluster_view_get(struct cluster_view *view, const struct seeds *seeds, unsigned timeout_ms,
                      char error[CONNECTION_ERROR_MAX])
{
    return cluster_view_get_for(view, seeds, "", timeout_ms, error);
}

void cluster_view_get_listed(struct cluster_view *view, const char *shard, const struct node_member *listed, unsigned n,
                             unsigned timeout_ms)
{
    *view = (struct cluster_view){.nodes = n > 0 ? calloc(n, sizeof *view->nodes) : NULL};
    (void)snprintf(view->shard, sizeof view->shard, "%s", shard);
    if (view->nodes == NULL) {
        return;
    }
    for (; view->n < n; view->n++) {
        view->nodes[view->n].member = listed[view->n];
    }
    nodes_ask(view, NULL, NULL, timeout_ms);
    if (view->leader == NULL) {
        (void)members_update(view, cluster_view_follower(view), timeout_ms);
    }
    (void)members_update(view, view->leader, timeout_ms);
}

void cluster_view_free(struct cluster_view *view)
{
    free(view->nodes);
    *view = (struct cluster_view){0};
}

static void seeds_add(const struct cluster_view *view, bool up, struct seeds *seeds)
{
    for (unsigned i = 0; i < view->n && seeds->n < SEEDS_MAX; i++) {
        if (view->nodes[i].up == up && !view->nodes[i].is_foreign) {
            seeds->at[seeds->n++] = view->nodes[i].member.address;
        }
    }
}

void cluster_view_seeds(const struct cluster_view *view, struct seeds *seeds)
{
    seeds->n = 0;
    seeds_add(view, true, seeds);
    seeds_add(view, false, seeds);
}
