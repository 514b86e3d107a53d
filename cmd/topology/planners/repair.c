/* The new copy begins empty, so the node must have no vote until it has caught up. The steps:
 *
 *   demote    the leader takes the vote that the node has, unless the group needs it. For a moment the leader does not
 *             give it back
 *   retire    the node stops using its copy. Soon the leader takes the node for dead, and gives it no vote
 *   copy      the node restarts with an empty copy, which has the next number: nobody accepts the old copy any more
 *   transfer  another node leads: the old leader believes that the node has what the old copy had. The only voter of a
 *             group restarts instead, and leads again
 *
 * Then the leader brings the node up to date, and gives the vote back to it, or to another node that should have it. */
#include "cmd/topology/planners/restart.h"

struct repair {
    const char *name;
    uint64_t id;
    const struct region_group *group;
    const struct node_group *own;      /* the node's own report on the group */
    const struct group_member *member; /* the node, as the leader sees it */
};

static enum plan_result step(struct plan *p, const char *text)
{
    return plan_wait(p, JOB_AWAITS_STEP, "%s", text);
}

/* Handles an answer. An election makes a refusal obsolete, so a refusal counts only if it is repeated in the same
 * term. */
static enum plan_result check_answer(struct plan *p, const struct repair *r, const struct answer *answer)
{
    const uint64_t before = p->job.visit.refused_term;

    p->job.visit.refused_term = answer != NULL && answer_is_refusal(answer) ? r->group->state->term : 0;
    return answer != NULL && before == r->group->state->term ? plan_await(p, answer) : WAITS;
}

static enum plan_result transfer(struct plan *p, const struct repair *r, const char *text)
{
    (void)step(p, text);
    return check_answer(p, r, plan_ask(p, r->group->leader, PLAN_ARGS("TRANSFER", "GROUP", r->name)));
}

/* Takes the next step while the node still has its old copy. */
static enum plan_result replace_copy(struct plan *p, const struct repair *r)
{
    if (r->group->leader == r->id) {
        return transfer(p, r, "the node hands leadership over");
    }
    const bool may_vote = r->member->voter || r->group->state->change_pending;
    (void)step(p, may_vote ? "the leader takes the node's vote" : "the node stops using its copy");
    if (strcmp(r->own->role, "retiring") == 0 || r->group->state->change_pending) {
        return WAITS;
    }
    if (!may_vote && strcmp(r->own->role, "retired") == 0) {
        return check_answer(
            p, r, restart_ask(p, r->id, PLAN_ARGS("RECOVER", "COPY", DIGITS(p->job.visit.copy), "GROUP", r->name)));
    }
    /* Send DEMOTE even if the node has no vote, so that the leader does not give it one now. */
    const struct answer *answer =
        plan_ask(p, r->group->leader, PLAN_ARGS("RECOVER", "DEMOTE", DIGITS(r->id), "GROUP", r->name));
    if (!may_vote && answer->kind == ANSWER_OK) {
        answer = plan_ask(p, r->id, PLAN_ARGS("RECOVER", "RETIRE", "GROUP", r->name));
    }
    return check_answer(p, r, answer);
}

/* Takes the next step once the node has its new copy. */
static enum plan_result complete_copy(struct plan *p, const struct repair *r)
{
    const struct node_group *state = r->group->state;
    struct job_visit *v = &p->job.visit;

    if (r->member->copy != v->copy) {
        return step(p, "the leader meets the new copy");
    }
    v->term = v->term != 0 ? v->term : state->term;
    if (state->term == v->term) {
        return r->group->n_voters > 1
                   ? transfer(p, r, "another node takes over the lead")
                   : check_answer(p, r,
                                  restart_ask(p, r->group->leader, PLAN_ARGS("RECOVER", "RESTART", "GROUP", r->name)));
    }
    if (!regions_is_fresh(r->own)) {
        return plan_wait(p, JOB_AWAITS_CATCH_UP, "the node catches up");
    }
    const bool is_settled = !state->change_pending && strcmp(state->move, "reached") == 0;
    return r->member->voter || !v->had_vote || is_settled ? DONE : step(p, "the node gets its vote again");
}

/* Chooses the new copy's number from all nodes' reports, since this node and the leader may not know the last one.
 * Reuses the empty copy of an interrupted repair. */
static void choose_copy(struct plan *p, const struct repair *r)
{
    uint64_t newest = r->own->copy;

    for (unsigned i = 0; i < p->view->n; i++) {
        const struct group_member *member = node_group_member(plan_group_report(p, i, r->name), r->id);
        newest = member != NULL && member->copy > newest ? member->copy : newest;
    }
    p->job.visit.copy = r->own->copy == newest && newest > 1 && r->own->last == 0 ? newest : newest + 1;
    memcpy(p->job.visit.repaired, r->group->state->cluster, sizeof p->job.visit.repaired);
    p->job.visit.had_vote = r->member->voter;
}

enum plan_result repair_plan(struct plan *p)
{
    struct repair r = {.name = p->job.request.group, .id = p->job.request.number};
    const struct cluster_node *node = cluster_view_node(p->view, r.id);

    r.group = regions_group(&p->regions, r.name);
    if (r.group == NULL || node == NULL) {
        /* A node that the leader does not list was removed, so the job may end. */
        p->job.is_committed = p->job.is_committed && (node != NULL || p->view->leader == NULL);
        return plan_refuse(p, r.group == NULL ? "there is no such group: lockstep region status shows them"
                                              : "there is no such node: lockstep status shows them");
    }
    if (!node->up) {
        return plan_wait(p, JOB_AWAITS_NODE, "the node does not answer: start it");
    }
    if (r.group->leader == 0) {
        return plan_wait(p, JOB_AWAITS_LEADER, "the group has no leader");
    }
    r.own = node_status_group(&node->status, r.name);
    r.member = node_group_member(r.group->state, r.id);
    if (r.member == NULL || r.own == NULL) {
        return plan_refuse(p, "the node does not belong to the group");
    }
    if (p->job.visit.copy == 0) {
        choose_copy(p, &r);
    }
    if (strcmp(p->job.visit.repaired, r.group->state->cluster) != 0 || r.own->copy > p->job.visit.copy) {
        p->job.is_committed = false; /* nothing remains of what the job has changed */
        return plan_refuse(p, "the group, or the node's copy, has been replaced meanwhile");
    }
    return r.own->copy == p->job.visit.copy ? complete_copy(p, &r) : replace_copy(p, &r);
}
