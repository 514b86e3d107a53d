#include "cmd/lockstep/cluster/quorum.h"

#include <stdlib.h>

#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/cluster/view/one_group.h"

/* Nodes are not asked at the same instant, so a healthy follower of a busy leader seems to lag. It gets so long to
 * store what the leader had committed. A number of entries would be no measure: a few may stand for a whole snapshot.
 */
#define CATCH_UP_MS 300u

static bool is_voter(const struct cluster_view *view, const struct cluster_node *node, const char *name)
{
    const struct cluster_node *asked = view->leader;
    for (unsigned i = 0; asked == NULL && i < view->n; i++) {
        const struct node_group *own = node_status_group(&view->nodes[i].status, name);
        asked = view->nodes[i].up && (own == NULL || own->n_members > 0) ? &view->nodes[i] : NULL;
    }
    const struct node_group *group = asked != NULL ? node_status_group(&asked->status, name) : NULL;
    for (unsigned i = 0; group != NULL && i < group->n_members; i++) {
        if (group->members[i].id == node->member.id) {
            return group->members[i].voter;
        }
    }
    return group == NULL && node->member.voter;
}

/* True if this node could help to commit a write. During an election, candidates count. */
static bool may_help(const struct cluster_view *view, const struct cluster_node *node)
{
    const struct node_status *s = &node->status;
    if (!node->up) {
        return false;
    }
    const bool votes =
        strcmp(s->role, "leader") == 0 || strcmp(s->role, "follower") == 0 || strcmp(s->role, "candidate") == 0;
    return votes && (view->leader == NULL || s->last >= view->leader->status.commit);
}

/* While nobody writes, a node that is cut off from the leader does not lag. One with a vote floor may not help to elect
 * the next leader. */
static bool is_healthy(const struct cluster_view *view, const struct cluster_node *node)
{
    return may_help(view, node) && (view->leader == NULL || node->status.leader != 0) &&
           !node_repair_has_vote_floor(node->status.damage.repair);
}

/* True if the node will regain a full vote by itself. */
static bool is_returning(const struct node_status *status)
{
    return strcmp(status->role, "loading") == 0 ||
           (node_repair_has_vote_floor(status->damage.repair) && status->damage.repair != REPAIR_STUCK);
}

static bool is_linked(const struct cluster_view *view, uint64_t id)
{
    for (const struct cluster_node *node = view->nodes; node < view->nodes + view->n; node++) {
        for (unsigned i = 0; node->up && i < node->status.n_members; i++) {
            if (node->status.members[i].id == id && node->status.members[i].is_linked) {
                return true;
            }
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

bool quorum_lacks_voter(const struct cluster_view *view)
{
    const struct cluster_node *speaker = cluster_view_best_node(view);
    const struct node_replacement *last = speaker != NULL ? &speaker->status.spares.replacement : NULL;

    return last != NULL && strcmp(last->state, "running") == 0 && cluster_view_node(view, last->old_id) == NULL;
}

/* The voters of a group. The last three leave out the node that is to stop. */
struct tally {
    unsigned voters;
    unsigned healthy, hidden, returning;
};

static struct tally count_voters(const struct cluster_view *view, const bool *hidden, const char *name, uint64_t id)
{
    struct tally tally = {0};

    for (unsigned i = 0; i < view->n; i++) {
        const struct cluster_node *node = &view->nodes[i];
        const bool votes = is_voter(view, node, name), is_other = votes && node->member.id != id;
        tally.voters += votes;
        tally.healthy += is_other && is_healthy(view, node);
        tally.hidden += is_other && hidden[i];
        tally.returning += is_other && node->up && is_returning(&node->status);
    }
    return tally;
}

/* `hidden` is in the order of the view's nodes. Only a leader's list of members is sure to be current. */
static enum quorum_result check_group(const struct cluster_view *view, const bool *hidden, const char *name,
                                      uint64_t id)
{
    const struct cluster_node *node = cluster_view_node(view, id), *leader = view->leader;
    const struct tally t = count_voters(view, hidden, name, id);
    const unsigned majority = t.voters / 2 + 1;
    const bool is_sure = leader != NULL ? !leader->status.change_pending : t.hidden == 0 && t.voters > 0;

    if (node == NULL) {
        return leader != NULL && is_sure ? QUORUM_SPARES : QUORUM_UNKNOWN;
    }
    if (!may_help(view, node) && !hidden[node - view->nodes]) {
        return QUORUM_SPARES;
    }
    const bool needs_all = majority == t.voters && !quorum_lacks_voter(view);
    if (!is_voter(view, node, name) || t.healthy >= majority || needs_all) {
        return is_sure ? QUORUM_SPARES : QUORUM_UNKNOWN;
    }
    if (node->up && t.hidden == 0 && t.healthy + 1 == majority) {
        return QUORUM_NEEDS;
    }
    return is_sure && leader == NULL && t.healthy + t.returning + 1 < majority ? QUORUM_SPARES : QUORUM_UNKNOWN;
}

/* Asks the nodes that lag for the end of their logs once more. */
static void ask_again(struct cluster_view *view, const char *name, unsigned timeout_ms)
{
    struct node_status *now = malloc(sizeof *now);
    char error[CONNECTION_ERROR_MAX];

    pause_ms(CATCH_UP_MS);
    for (unsigned i = 0; now != NULL && i < view->n; i++) {
        struct cluster_node *node = &view->nodes[i];
        if (node->up && !may_help(view, node) && node_status_fetch(&node->member.address, timeout_ms, now, error) &&
            node_status_choose(now, name)) {
            node->status.last = now->last;
        }
    }
    free(now);
}

static bool has_lag(const struct cluster_view *view)
{
    for (unsigned i = 0; view->leader != NULL && i < view->n; i++) {
        if (view->nodes[i].up && view->nodes[i].status.last < view->leader->status.commit) {
            return true;
        }
    }
    return false;
}

enum quorum_result quorum_check(struct cluster_view *view, uint64_t id, unsigned timeout_ms)
{
    char names[NODE_GROUPS_MAX][NODE_GROUP_NAME_MAX], error[CONNECTION_ERROR_MAX];
    const unsigned n = cluster_view_groups(view, names);
    bool answered[NODE_STATUS_MEMBERS_MAX] = {false}, hidden[NODE_STATUS_MEMBERS_MAX] = {false};
    enum quorum_result verdict = QUORUM_SPARES;

    for (unsigned i = 0; i < view->n; i++) {
        answered[i] = view->nodes[i].up;
        hidden[i] = is_hidden(view, &view->nodes[i]);
    }
    for (unsigned g = 0; g < n && verdict == QUORUM_SPARES; g++) {
        for (unsigned i = 0; i < view->n; i++) {
            view->nodes[i].up = answered[i]; /* it may have lacked the group before */
        }
        if (!cluster_view_choose(view, names[g], error)) {
            return QUORUM_UNKNOWN;
        }
        if (has_lag(view)) {
            ask_again(view, names[g], timeout_ms);
        }
        verdict = check_group(view, hidden, names[g], id);
    }
    return verdict;
}
