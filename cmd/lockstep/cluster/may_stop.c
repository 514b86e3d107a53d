#include "cmd/lockstep/cluster/may_stop.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/levels.h"
#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/cluster/view/leader.h"
#include "cmd/lockstep/cluster/view/node_name.h"
#include "cmd/lockstep/parallel.h"
#include "consensus/health/stop.h"

/* How long a follower that seems to lag gets to store what the leader had committed. Lag is not measured in entries,
 * since a few entries may require a whole snapshot. */
#define CATCH_UP_MS 300u
/* The longest that a node spends asking its peers for the permit to stop. */
#define PERMIT_MS 4000u

static bool is_linked(const struct cluster_view *view, uint64_t id)
{
    for (const struct cluster_node *node = view->nodes; node < view->nodes + view->n; node++) {
        const struct node_member *member = node->up ? node_status_member(&node->status, id) : NULL;
        if (member != NULL && member->is_linked) {
            return true;
        }
    }
    return false;
}

/* True if the node may run although it gave no status: it may be slow, refuse this user, or be unreachable from
 * here. */
static bool is_hidden(const struct cluster_view *view, const struct cluster_node *node)
{
    const bool is_absent =
        node->is_foreign || (strstr(node->error, "cannot connect") != NULL && strstr(node->error, "timed out") == NULL);

    return !node->up && (!is_absent || is_linked(view, node->member.id));
}

/* Asks a node for its health and the ends of its logs once more. The leaders' commit indexes stay those of the first
 * request. */
static void update_logs(struct cluster_node *node, unsigned timeout_ms)
{
    struct node_status *now = malloc(sizeof *now), *status = &node->status;
    char error[CONNECTION_ERROR_MAX];

    if (now != NULL && node_status_fetch(&node->member.address, timeout_ms, now, error)) {
        status->last = now->last;
        status->health = now->health;
        for (struct node_group *g = status->groups; g < status->groups + status->n_groups; g++) {
            const struct node_group *newer = node_status_group(now, g->name);
            g->last = newer != NULL ? newer->last : g->last;
            g->health = newer != NULL ? newer->health : g->health;
        }
    }
    free(now);
}

struct holding {
    struct cluster_view *view;
    uint64_t id;
    unsigned timeout_ms;
};

/* Asks another node to promise not to stop (STATUS HOLD). One that does not promise counts as restarting. Versions
 * before 0.6.0 can't promise, so their status stays unchanged. */
static void hold_cb(void *ctx, unsigned index)
{
    static const char *const words[] = {"LOCKSTEP", "STATUS", "HOLD"};
    const struct holding *h = ctx;
    struct cluster_node *node = &h->view->nodes[index];
    char reply[LEADER_REPLY_MAX];

    if (node->up && node->member.id != h->id && !leader_ask(&node->member.address, h->timeout_ms, 3, words, reply) &&
        answer_of(reply).kind != ANSWER_TOO_OLD) {
        node->status.is_restarting = true;
    }
}

/* A node that gives no status needs no permit, since others don't count on it. */
bool may_stop_take_permit(const struct cluster_view *view, uint64_t id, unsigned timeout_ms)
{
    static const char *const words[] = {"LOCKSTEP", "STATUS", "PERMIT"};
    const struct cluster_node *node = cluster_view_node(view, id);
    char reply[LEADER_REPLY_MAX];

    if (node == NULL || !node->up) {
        return true;
    }
    if (node->status.feature_level_max < LEVEL_STOP_PERMITS) {
        fprintf(stderr, "lockstep: note: the version of node %s takes no permit, so stop no other node meanwhile\n",
                NODE_NAME(id, view->shard));
        return true;
    }
    if (!leader_ask(&node->member.address, timeout_ms + PERMIT_MS, 3, words, reply)) {
        fprintf(stderr, "lockstep: node %s got no permit: %s\n", NODE_NAME(id, view->shard), leader_reason(reply));
        return false;
    }
    return true;
}

enum quorum_result may_stop_ask(struct cluster_view *view, uint64_t id, unsigned timeout_ms)
{
    struct quorum_question question = {.view = view, .id = id};
    bool has_paused = false;

    for (struct cluster_node *node = view->nodes; node < view->nodes + view->n; node++) {
        if (is_hidden(view, node)) {
            node_set_add(&question.hidden, node->member.id);
        } else if (quorum_node_lags(view, node)) {
            pause_ms(has_paused ? 0 : CATCH_UP_MS);
            has_paused = true;
            update_logs(node, timeout_ms);
        }
    }
    if (quorum_allows(quorum_without(&question).result)) {
        parallel_run(view->n, hold_cb, &(struct holding){view, id, timeout_ms});
    }
    return quorum_without(&question).result;
}
