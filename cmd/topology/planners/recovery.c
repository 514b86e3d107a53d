/* Replaces the groups that losses.h has chosen. The steps for one:
 *
 *   close    all other groups record that the group is lost; all nodes retire their copies of it
 *   source   all other groups record whose copy the new group begins with: the one with the newest entry
 *   renew    that node restarts, and leads the new group
 *   follow   the other nodes restart, one after the other, and follow the new group
 *
 * A merge group whose region has no node left gets no new group: it ends (ending.h). */
#include "cmd/topology/planners/ending.h"
#include "cmd/topology/planners/losses.h"
#include "cmd/topology/planners/restart.h"
#include "cmd/topology/report/copy.h"
#include "store/merge.h"

/* Space for the ids of all nodes, each with a blank or a comma. */
#define IDS_BYTES (NODE_STATUS_MEMBERS_MAX * sizeof(struct node_name_text) + 1)

static enum plan_result renew(struct plan *p, unsigned i, const struct lost_group *lost)
{
    const uint64_t id = p->view->nodes[i].member.id;
    const struct answer *answer = restart_ask(p, id, PLAN_ARGS("RECOVER", "RENEW"));

    if (answer == NULL || p->job.restarting != 0) {
        return WAITS;
    }
    return plan_wait(p, JOB_AWAITS_STEP, "%s: node %s does not begin the new group yet%s%s", lost->name, NAMED(p, id),
                     answer->text[0] != '\0' ? ": " : "", answer->text);
}

/* True if every node that answers knows that the group is lost, or has the new group. */
static bool is_closed(const struct plan *p, struct lost_group *lost)
{
    bool all = true;

    losses_adopt_successor(p, lost);
    for (unsigned i = 0; i < p->view->n; i++) {
        const struct node_group *said = plan_group_report(p, i, lost->name);
        all = all && (said == NULL || strcmp(said->cluster, lost->successor) == 0 ||
                      (copy_is_retired(said) && strcmp(said->successor.uuid, lost->successor) == 0));
    }
    return all;
}

static enum plan_result close_group(struct plan *p, const struct lost_group *lost)
{
    return plan_record(p, lost->name,
                       PLAN_ARGS(lost->is_alive ? "REPLACE" : "CLOSE", lost->uuid, lost->successor, lost->home));
}

/* True if every other group has recorded all that was decided. Groups that were lost, too, record it when they have
 * been replaced. */
static bool is_agreed(const struct plan *p, const struct lost_group *lost)
{
    bool all = true;

    for (unsigned i = 0; i < p->view->n; i++) {
        const struct node_group *said = plan_group_report(p, i, lost->name);
        all = all && (!copy_is_retired(said) || said->successor.is_agreed);
    }
    return all;
}

static enum plan_result record_source(struct plan *p, const struct lost_group *lost, uint64_t source)
{
    return plan_record(p, lost->name, PLAN_ARGS("SOURCE", lost->successor, DIGITS(source)));
}

/* Any node may have the newest copy. So all must answer, except those that the operator has given up: the lost voters
 * and regions, which this command has named, and the nodes of --without. */
static bool all_answer(struct plan *p)
{
    char nodes[IDS_BYTES] = "", all[2 * IDS_BYTES] = "";
    size_t len = 0, all_len = 0;
    unsigned n = 0;

    for (unsigned i = 0; i < p->job.without.n; i++) {
        all_len += (size_t)snprintf(all + all_len, sizeof all - all_len, "%s,", NAMED(p, p->job.without.ids[i]));
    }
    for (unsigned i = 0; i < p->view->n; i++) {
        const uint64_t id = p->view->nodes[i].member.id, witness = regions_leader_in_contact(p->view, id);
        if (p->view->nodes[i].up || plan_is_without(p, id)) {
            continue;
        }
        if (witness != 0) {
            (void)plan_wait(p, JOB_AWAITS_NODE,
                            "node %s does not answer here, but node %s hears from it: all nodes must be reachable",
                            NAMED(p, id), NAMED(p, witness));
            return false;
        }
        if (!node_set_has(&p->job.visit.silent, id) && n++ < NODE_GROUP_MEMBERS_MAX) {
            len += (size_t)snprintf(nodes + len, sizeof nodes - len, " %s", NAMED(p, id));
            all_len += (size_t)snprintf(all + all_len, sizeof all - all_len, "%s,", NAMED(p, id));
        }
    }
    if (n > 0) {
        all[all_len - 1] = '\0';
        (void)plan_wait(
            p, JOB_AWAITS_NODE,
            "these nodes don't answer, and may have the newest copy:%s. Start them. If they are lost for good, run "
            "this command with --without %s",
            nodes, all);
    }
    return n == 0;
}

/* True if the node has a new copy of every group that serves. From these it learns which prefixes the lost group had
 * given away. A node that was down while a group was added lacks it until it is started again. */
static bool knows_all_groups(struct plan *p, const struct cluster_node *source, const struct lost_group *lost)
{
    for (unsigned i = 0; i < p->view->n; i++) {
        const struct cluster_node *node = &p->view->nodes[i];
        for (unsigned g = 0; node->up && g < node->status.n_groups; g++) {
            const struct node_group *said = &node->status.groups[g];
            const struct node_group *own = node_status_group(&source->status, said->name);
            if (said->leader == 0 || losses_find(p, said->name) != NULL || (own != NULL && regions_is_fresh(own))) {
                continue;
            }
            (void)plan_wait(p, JOB_AWAITS_CATCH_UP, "node %s has the newest copy of %s, and %s the group %s%s",
                            NAMED(p, source->member.id), lost->name, own == NULL ? "lacks" : "catches up with",
                            said->name, own == NULL ? ": restart that node" : "");
            return false;
        }
    }
    return true;
}

static enum plan_result choose_source(struct plan *p, const struct lost_group *lost)
{
    const unsigned newest = losses_newest_copy(p, lost->name);

    if (!all_answer(p)) {
        return WAITS;
    }
    if (newest == p->view->n) {
        return plan_refuse(p, "no node has a copy of %s", lost->name);
    }
    if (!knows_all_groups(p, &p->view->nodes[newest], lost)) {
        return WAITS;
    }
    return record_source(p, lost, p->view->nodes[newest].member.id);
}

static bool is_awaited_cb(const struct plan *p, const struct node_group *said)
{
    const struct lost_group *lost = losses_find(p, said->name);

    return lost != NULL ? strcmp(said->cluster, lost->successor) == 0
                        : !losses_is_awaited(p, regions_group(&p->regions, said->name));
}

/* True if the new group has a leader. */
static bool has_leader(const struct plan *p, const struct lost_group *lost)
{
    const struct region_group *group = regions_group(&p->regions, lost->name);

    return group != NULL && group->leader != 0 && strcmp(group->state->cluster, lost->successor) == 0;
}

/* Has the source node, whose copy was chosen, create the new group. */
static enum plan_result renew_source(struct plan *p, struct lost_group *lost, const struct group_successor *s)
{
    const uint64_t source = s->source;

    for (unsigned i = 0; i < p->view->n; i++) {
        const struct node_group *said = plan_group_report(p, i, lost->name);
        if (p->view->nodes[i].member.id != source || (said != NULL && strcmp(said->cluster, lost->successor) == 0)) {
            continue;
        }
        if (said == NULL && has_leader(p, lost)) {
            continue; /* the new group no longer needs its source */
        }
        if (said == NULL) {
            return plan_wait(p, JOB_AWAITS_NODE,
                             "%s: node %s, %s, does not answer: start it. If it is lost for good, run this command "
                             "with --without %s",
                             lost->name, NAMED(p, source),
                             s->runs ? "on which the new group runs" : "with whose copy the new group begins",
                             NAMED(p, source));
        }
        if (is_agreed(p, lost)) {
            return renew(p, i, lost);
        }
        const enum plan_result result = close_group(p, lost);
        return result == WAITS ? record_source(p, lost, source) : result;
    }
    return DONE;
}

/* Moves the nodes to the new group: the source first, then the others one by one. */
static enum plan_result renew_nodes(struct plan *p, struct lost_group *lost, const struct group_successor *s)
{
    const struct region_group *group = regions_group(&p->regions, lost->name);
    const enum plan_result source = renew_source(p, lost, s);

    if (source != DONE) {
        return source;
    }
    if (!restart_is_calm(p, is_awaited_cb) || group == NULL || group->leader == 0) {
        return WAITS;
    }
    if (!s->runs) {
        return plan_record(p, lost->name, PLAN_ARGS("FOLLOW", lost->successor));
    }
    for (unsigned i = 0; i < p->view->n; i++) {
        if (copy_is_retired(plan_group_report(p, i, lost->name))) {
            return renew(p, i, lost);
        }
    }
    return WAITS;
}

static enum plan_result recover_group(struct plan *p, struct lost_group *lost)
{
    for (unsigned i = 0; i < p->view->n; i++) {
        const struct node_group *said = plan_group_report(p, i, lost->name);
        if (said != NULL && copy_is_uninformed(said) && strcmp(said->cluster, lost->successor) != 0) {
            return plan_wait(p, JOB_AWAITS_CATCH_UP, "node %s learns of the new group %s",
                             NAMED(p, p->view->nodes[i].member.id), lost->name);
        }
        if (said == NULL || said->successor.uuid[0] == '\0') {
            continue; /* it has the new group */
        }
        if (said->successor.source != 0) {
            return renew_nodes(p, lost, &said->successor);
        }
        return is_agreed(p, lost) ? choose_source(p, lost) : close_group(p, lost);
    }
    return restart_is_calm(p, is_awaited_cb) ? DONE : WAITS;
}

/* True if a node needs a repair first: while it can't use its copy of a group, it misses what that group records. */
static bool is_repair_due(struct plan *p)
{
    for (unsigned g = 0; g < p->regions.n_groups; g++) {
        const char *name = p->regions.groups[g].state->name;
        const uint64_t id = regions_placeholder_node(p->view, &p->regions.groups[g]);
        if (id != 0 && losses_find(p, name) == NULL) {
            (void)plan_wait(p, JOB_AWAITS_OPERATOR,
                            "node %s can't use its copy of %s: first run `lockstep group repair %s %s`", NAMED(p, id),
                            name, name, NAMED(p, id));
            return true;
        }
    }
    return false;
}

/* Ends a lost merge group, after each surviving merge group has merged what its leader's copy of it holds. */
static enum plan_result close_for_good(struct plan *p, struct lost_group *lost)
{
    lost->has_ended = lost->has_ended || ending_has_begun(p->view, lost->name, NULL);
    for (unsigned g = 0; g < p->regions.n_groups && !lost->has_ended; g++) {
        const struct region_group *group = &p->regions.groups[g];
        if (store_is_merge_group(group->state->name) && losses_find(p, group->state->name) == NULL &&
            !plan_is_without(p, group->leader) && ending_ask(p, lost, group, group->leader) != ANSWER_OK) {
            return WAITS;
        }
    }
    return ending_close(p, lost, NULL);
}

/* True if the group has a leader again, before any node has learned of its successor. */
static bool has_returned(const struct plan *p, const struct lost_group *lost)
{
    bool is_led = false;

    for (unsigned i = 0; i < p->view->n; i++) {
        const struct node_group *said = plan_group_report(p, i, lost->name);
        if (said != NULL && said->successor.uuid[0] != '\0' && strcmp(said->successor.uuid, lost->uuid) != 0) {
            return false;
        }
        is_led = is_led || (said != NULL && said->leader != 0 && strcmp(said->cluster, lost->uuid) == 0 &&
                            regions_is_served(p->view, said));
    }
    return is_led && !lost->is_alive && !lost->has_ended && strcmp(lost->uuid, lost->successor) != 0;
}

/* Drops the groups and nodes that have returned from the job. If they fall silent again, that may be a partition, which
 * the operator has not confirmed as a loss. */
static void forget_returned(struct plan *p)
{
    struct job_visit *v = &p->job.visit;
    const unsigned n_lost = v->n_lost, n_silent = v->silent.n;

    v->n_lost = v->silent.n = 0;
    for (struct lost_group *lost = v->lost; lost < v->lost + n_lost; lost++) {
        if (lost->is_given_up && has_returned(p, lost)) { /* the other nodes still have to follow it */
            lost->is_given_up = lost->ends = false;
            memcpy(lost->successor, lost->uuid, sizeof lost->successor);
        }
        if (!has_returned(p, lost)) {
            v->lost[v->n_lost++] = *lost;
        }
    }
    for (unsigned i = 0; i < n_silent; i++) {
        if (!cluster_view_is_up(p->view, v->silent.ids[i])) {
            v->silent.ids[v->silent.n++] = v->silent.ids[i];
        }
    }
}

enum plan_result recovery_plan(struct plan *p)
{
    forget_returned(p);
    if (p->regions.n_groups == 0 || is_repair_due(p)) {
        return WAITS;
    }
    for (unsigned i = 0; i < p->job.visit.n_lost; i++) {
        struct lost_group *lost = &p->job.visit.lost[i];
        const enum plan_result result = lost->ends           ? close_for_good(p, lost)
                                        : is_closed(p, lost) ? DONE
                                                             : close_group(p, lost);
        if (result != DONE) {
            return result;
        }
    }
    if (losses_await_addition(p)) {
        return WAITS;
    }
    enum plan_result result = DONE;
    for (unsigned i = 0; i < p->job.visit.n_lost && result == DONE; i++) {
        result = p->job.visit.lost[i].ends ? DONE : recover_group(p, &p->job.visit.lost[i]);
    }
    for (unsigned i = 0; i < p->job.visit.n_lost && result == DONE; i++) {
        result = p->job.visit.lost[i].ends ? ending_drop_copies(p, &p->job.visit.lost[i]) : DONE;
    }
    return result;
}
