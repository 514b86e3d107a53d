#include "cmd/topology/quorum.h"

/* What a node reports of its replica in one group. Without regions, these fields are in the status itself. */
struct replica_report {
    const struct node_status *status; /* NULL if the node does not answer, or lacks the group */
    const struct node_group *group;   /* NULL if the cluster has no regions */
    const char *role;
    uint64_t leader, term, commit, applied, last, age_ms, election_timeout_ms;
    enum replica_repair_state repair;
    enum health health;
    unsigned n_members;
    bool change_pending;
};

/* Initializes the fields that a status and each of its groups both have. `from` is either of them. */
#define SHARED_FIELDS(from)                                                                                            \
    .role = (from)->role, .leader = (from)->leader, .term = (from)->term, .commit = (from)->commit,                    \
    .applied = (from)->applied, .last = (from)->last, .age_ms = (from)->age_ms,                                        \
    .election_timeout_ms = (from)->election_timeout_ms, .n_members = (from)->n_members,                                \
    .change_pending = (from)->change_pending, .health = (from)->health

/* Returns the node's report on the group. Its role is "down" if `node` is NULL, is silent, or lacks the group. */
static struct replica_report report_of(const struct cluster_node *node, const char *name)
{
    const struct node_status *s = node != NULL && node->up ? &node->status : NULL;
    const struct node_group *g = s != NULL ? node_status_group(s, name) : NULL;

    if (g != NULL) {
        return (struct replica_report){.status = s, .group = g, .repair = g->repair, SHARED_FIELDS(g)};
    }
    if (s != NULL && name[0] == '\0') {
        return (struct replica_report){.status = s, .repair = s->damage.repair, SHARED_FIELDS(s)};
    }
    return (struct replica_report){.role = "down"};
}

static bool has_role(const struct replica_report *r, const char *role)
{
    return strcmp(r->role, role) == 0;
}

/* Returns the leader's report, or else the one with the highest term among those that list the members. */
static struct replica_report best_report(const struct cluster_view *view, const char *name)
{
    struct replica_report best = report_of(NULL, name);

    for (const struct cluster_node *node = view->nodes; node < view->nodes + view->n; node++) {
        const struct replica_report r = report_of(node, name);
        const bool leads = has_role(&r, "leader");
        if (r.n_members > 0 &&
            (best.status == NULL || (leads != has_role(&best, "leader") ? leads : r.term > best.term))) {
            best = r;
        }
    }
    return best;
}

/* --- One replica -------------------------------------------------------------------------------------------------- */

/* Nodes are not asked at the same instant, so the index of a sound follower of a busy leader is often too low. The age
 * of its copy then shows that it keeps up. */
static bool has_reached(const struct replica_report *r, uint64_t index, const struct replica_report *best)
{
    return !has_role(best, "leader") || index >= best->commit || r->age_ms <= r->election_timeout_ms;
}

/* True if the group may be relying on this voter. During an election, candidates count. */
static bool takes_part(const struct replica_report *r, const struct replica_report *best)
{
    return (has_role(r, "leader") || has_role(r, "follower") || has_role(r, "candidate")) && r->n_members > 0 &&
           has_reached(r, r->last, best);
}

/* True if this voter can help to commit now. While nobody writes, a voter that is cut off from the leader shows no lag.
 * A voter with a vote floor may be unable to help elect the next leader. */
static bool can_commit(const struct replica_report *r, const struct replica_report *best)
{
    const bool is_excused = r->health == HEALTH_LAGGING && !has_role(best, "leader"); /* without a leader, all lag */

    return takes_part(r, best) && (r->leader != 0 || !has_role(best, "leader")) &&
           (is_excused || !health_is_failed(r->health)) && !node_repair_has_vote_floor(r->repair) &&
           !r->status->is_restarting;
}

/* True if the node will regain a full vote by itself. */
static bool is_returning(const struct replica_report *r)
{
    return r->status != NULL && (has_role(r, "loading") || r->status->is_restarting ||
                                 (node_repair_has_vote_floor(r->repair) && r->repair < REPAIR_STUCK));
}

/* Returns the name of the node's group `i`, or NULL after the last. Without regions, a node has one group, named "". */
static const char *group_at(const struct node_status *status, unsigned i)
{
    return i < status->n_groups ? status->groups[i].name : i == 0 ? "" : NULL;
}

bool quorum_node_lags(const struct cluster_view *view, const struct cluster_node *node)
{
    const char *name;

    for (unsigned i = 0; node->up && (name = group_at(&node->status, i)) != NULL; i++) {
        const struct replica_report r = report_of(node, name), best = best_report(view, name);
        if (!has_reached(&r, r.last, &best) || (r.health == HEALTH_LAGGING && has_role(&best, "leader"))) {
            return true;
        }
    }
    return false;
}

/* --- One group ---------------------------------------------------------------------------------------------------- */

bool quorum_lacks_voter(const struct cluster_view *view)
{
    const struct cluster_node *speaker = cluster_view_best_node(view);
    const struct node_replacement *last = speaker != NULL ? &speaker->status.spares.replacement : NULL;

    return last != NULL && strcmp(last->state, "running") == 0 && cluster_view_node(view, last->old_id) == NULL;
}

static struct node_set voters_of(const struct replica_report *best)
{
    struct node_set voters = {.n = 0};

    for (unsigned i = 0; i < best->n_members; i++) {
        if (best->group != NULL ? best->group->members[i].voter : best->status->members[i].voter) {
            node_set_add(&voters, best->group != NULL ? best->group->members[i].id : best->status->members[i].id);
        }
    }
    return voters;
}

/* True unless it is known that too few voters are left to elect a leader. */
static bool may_elect(const struct cluster_view *view, const char *name, const struct replica_report *best)
{
    const struct node_set voters = voters_of(best);
    unsigned able = 0;

    for (const uint64_t *id = voters.ids; id < voters.ids + voters.n; id++) {
        const struct replica_report r = report_of(cluster_view_node(view, *id), name);
        able += r.status != NULL && !node_status_has_hung_disk(r.status) && r.repair < REPAIR_STUCK;
    }
    return voters.n == 0 || able > voters.n / 2;
}

const char *quorum_group_to_catch_up(const struct cluster_view *view, const struct cluster_node *node)
{
    const char *name;

    for (unsigned i = 0; (name = group_at(&node->status, i)) != NULL; i++) {
        const struct replica_report r = report_of(node, name), best = best_report(view, name);
        const bool is_behind = r.leader == 0 || has_role(&r, "loading") || node_repair_has_vote_floor(r.repair) ||
                               !has_reached(&r, r.applied, &best);
        if (has_role(&best, "leader") ? is_behind : may_elect(view, name, &best)) {
            return name;
        }
    }
    return NULL;
}

static bool may_return(const struct quorum_question *q, const char *name, uint64_t id)
{
    return q->may_return == NULL || q->may_return(q->ctx, name, id);
}

/* Counts of a group's voters, without the one that is to stop. */
struct tally {
    unsigned ready, hidden, returning;
    unsigned expected; /* voters that can't help now, but may return */
    uint64_t awaited;  /* the id of one of those voters */
};

static struct tally count_others(const struct quorum_question *q, const char *name, const struct replica_report *best,
                                 const struct node_set *voters)
{
    struct tally t = {0};

    for (const uint64_t *id = voters->ids; id < voters->ids + voters->n; id++) {
        const struct replica_report r = report_of(cluster_view_node(q->view, *id), name);
        if (*id == q->id) {
            continue;
        }
        t.hidden += node_set_has(&q->hidden, *id);
        t.returning += is_returning(&r);
        if (can_commit(&r, best)) {
            t.ready++;
        } else if (may_return(q, name, *id)) {
            t.expected++;
            t.awaited = *id;
        }
    }
    if (quorum_lacks_voter(q->view)) {
        t.expected += may_return(q, name, cluster_view_best_node(q->view)->status.spares.replacement.new_id);
    }
    return t;
}

/* Checks whether the group keeps its quorum without the node. Only a leader's list of members is sure to be current. */
static struct quorum_answer check_group(const struct quorum_question *q, const char *name)
{
    const struct cluster_node *node = cluster_view_node(q->view, q->id);
    const struct replica_report own = report_of(node, name), best = best_report(q->view, name);
    const struct node_set voters = voters_of(&best);
    const struct tally t = count_others(q, name, &best, &voters);
    const unsigned majority = voters.n / 2 + 1;
    const bool is_led = has_role(&best, "leader");
    const bool is_sure = is_led ? !best.change_pending : t.hidden == 0 && voters.n > 0;
    struct quorum_answer answer = {QUORUM_UNKNOWN, name, t.awaited};

    if (node == NULL) {
        answer.result = is_led && is_sure ? QUORUM_KEPT : QUORUM_UNKNOWN;
    } else if (!takes_part(&own, &best) && !node_set_has(&q->hidden, q->id)) {
        answer.result = QUORUM_KEPT;
    } else if (!node_set_has(&voters, q->id) || t.ready >= majority) {
        answer.result = is_sure ? QUORUM_KEPT : QUORUM_UNKNOWN;
    } else if (t.ready + t.expected < majority || (!is_led && t.ready + t.returning + 1 < majority)) {
        answer.result = is_sure ? QUORUM_PAUSES : QUORUM_UNKNOWN;
    } else if (node->up && t.hidden == 0 && t.ready + 1 == majority) {
        answer.result = QUORUM_NEEDS;
    }
    return answer;
}

struct quorum_answer quorum_without(const struct quorum_question *q)
{
    struct quorum_answer worst = {QUORUM_KEPT, "", 0};
    struct regions regions;

    regions_of(q->view, &regions);
    for (const struct region_group *g = regions.groups; g < regions.groups + regions.n_groups; g++) {
        const struct quorum_answer answer = check_group(q, g->state->name);
        const bool is_closed = g->state->successor.uuid[0] != '\0';
        worst = !is_closed && answer.result > worst.result ? answer : worst;
    }
    return regions.n_groups > 0 ? worst : check_group(q, "");
}
