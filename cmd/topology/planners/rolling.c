/* `lockstep restart`. First all nodes of all shards check their installed programs. Then they restart into them, one
 * after the other. A node that leads groups hands them over as it stops. */
#include "cmd/topology/planners/rolling.h"

#include "cmd/topology/planners/restart.h"
#include "cmd/topology/quorum.h"

static bool is_left_out(const struct job *job, const struct cluster_view *view, uint64_t id)
{
    return node_set_has(&job->without, id) && strcmp(job->without_shard, view->shard) == 0;
}

static unsigned count_leaderships(const struct node_status *status)
{
    unsigned n = status->leader == status->id; /* the first group, which runs jobs, counts twice */

    for (const struct node_group *g = status->groups; g < status->groups + status->n_groups; g++) {
        n += g->leader == status->id;
    }
    return n;
}

const struct cluster_node *rolling_next(const struct job *job, const struct cluster_view *view)
{
    const struct cluster_node *next = NULL;

    for (const struct cluster_node *node = view->nodes; node < view->nodes + view->n; node++) {
        if (!node->up || node_set_has(&job->visit.restarted, node->member.id) ||
            is_left_out(job, view, node->member.id)) {
            continue;
        }
        if (node->member.id == job->visit.asked) {
            return node; /* the request of an earlier runner may still take effect */
        }
        next = next == NULL || count_leaderships(&node->status) < count_leaderships(&next->status) ? node : next;
    }
    return next;
}

/* False: the job waits. */
static bool has_caught_up(struct plan *p, const struct cluster_node *node)
{
    const char *group = quorum_group_to_catch_up(p->view, node);
    const uint64_t id = node->member.id;

    if (group != NULL) {
        (void)plan_wait(p, JOB_AWAITS_CATCH_UP, "node %s catches up%s%s", NAMED(p, id),
                        group[0] != '\0' ? " with " : "", group);
    } else if (node->status.is_unconfirmed) {
        (void)plan_wait(p, JOB_AWAITS_CATCH_UP, "node %s waits for another shard to confirm its own", NAMED(p, id));
    } else {
        return true;
    }
    (void)snprintf(p->job.advice, sizeof p->job.advice,
                   ". Read that node's log. `lockstep job cancel JOB --force` ends the job");
    return false;
}

/* False: the job waits. A node that has not restarted yet may lag or be damaged: its restart may be the cure. But one
 * whose disk hangs would not come back. */
static bool all_are_ready(struct plan *p)
{
    for (const struct cluster_node *node = p->view->nodes; node < p->view->nodes + p->view->n; node++) {
        const uint64_t id = node->member.id;
        if (is_left_out(&p->job, p->view, id)) {
            continue;
        }
        if (!node->up || node_status_has_hung_disk(&node->status)) {
            (void)restart_await_node(p, JOB_AWAITS_NODE, id, "");
            return false;
        }
        if (node_set_has(&p->job.visit.restarted, id) && !has_caught_up(p, node)) {
            return false;
        }
    }
    return p->view->leader != NULL; /* only a leader is sure to know all members */
}

static enum plan_result report(struct plan *p, uint64_t id, const struct answer *answer)
{
    return answer_is_refusal(answer) ? plan_refuse(p, "node %s: %s", NAMED(p, id), answer->text)
                                     : plan_wait(p, JOB_AWAITS_STEP, "node %s: %s", NAMED(p, id), answer->text);
}

enum plan_result rolling_check(struct plan *p)
{
    if (!all_are_ready(p)) {
        return WAITS;
    }
    for (const struct cluster_node *node = p->view->nodes; node < p->view->nodes + p->view->n; node++) {
        const uint64_t id = node->member.id;
        if (is_left_out(&p->job, p->view, id)) {
            continue;
        }
        if (node->status.feature_level_max < JOB_LEVEL_RESTART) {
            return plan_refuse(p,
                               "node %s runs a version before 0.6.0, which can't start another program. This time, "
                               "restart the nodes by hand, one after the other: wait until `lockstep status --may-stop "
                               "%s` exits with 0, and run `systemctl restart lockstepd` on that node's host",
                               NAMED(p, id), NAMED(p, id));
        }
        const struct answer *answer = plan_query(p, id, PLAN_ARGS("RECOVER", "EXEC", "DRYRUN"));
        if (answer->kind != ANSWER_OK) {
            return report(p, id, answer);
        }
    }
    return DONE;
}

/* A node that this job has restarted, and that was then left out, removed or replaced; 0: there is none. */
static uint64_t find_casualty(const struct plan *p)
{
    const struct job_visit *v = &p->job.visit;

    for (const uint64_t *id = v->restarted.ids; id < v->restarted.ids + v->restarted.n; id++) {
        if (restart_is_given_up(p, *id)) {
            return *id;
        }
    }
    return v->asked != 0 && restart_is_given_up(p, v->asked) ? v->asked : 0;
}

/* False: the job waits. */
static bool claim(struct plan *p, const struct cluster_node *node)
{
    const uint64_t id = node->member.id;
    const struct answer *answer =
        plan_query(p, id, PLAN_ARGS("RECOVER", "CLAIM", p->job.token, DIGITS(node->status.process)));

    if (answer->kind != ANSWER_OK) {
        (void)plan_wait(p, JOB_AWAITS_RESTART, "node %s: %s", NAMED(p, id), answer->text);
    }
    return answer->kind == ANSWER_OK;
}

/* Of two runners that do this at once for different nodes, at most one keeps the claim on its own node. That holds only
 * because each claims its own node first. A node that has gone back to an older version restarts for neither. */
static bool claim_all(struct plan *p, const struct cluster_node *next)
{
    bool has_all = claim(p, next);

    for (const struct cluster_node *node = p->view->nodes; has_all && node < p->view->nodes + p->view->n; node++) {
        has_all = node == next || is_left_out(&p->job, p->view, node->member.id) ||
                  node->status.feature_level_max < JOB_LEVEL_RESTART || claim(p, node);
    }
    return has_all;
}

enum plan_result rolling_restart(struct plan *p)
{
    struct job_visit *v = &p->job.visit;

    if (cluster_view_is_up(p->view, v->asked) &&
        cluster_view_node(p->view, v->asked)->status.process != v->asked_process) {
        node_set_add(&v->restarted, v->asked);
        v->asked = v->asked_process = 0;
    }
    const uint64_t casualty = find_casualty(p);
    if (casualty != 0) {
        p->job.is_committed = false; /* so that the refusal ends the job */
        return plan_refuse(p,
                           "node %s was given up after its restart, and the installed program may be at fault, so no "
                           "further node restarts. Read that node's log. If the program is sound, repeat the command",
                           NAMED(p, casualty));
    }
    if (!all_are_ready(p)) {
        return WAITS;
    }
    const struct cluster_node *next = rolling_next(&p->job, p->view);
    if (next == NULL) {
        return DONE;
    }
    if (!claim_all(p, next)) {
        return WAITS;
    }
    const uint64_t asked = v->asked, asked_process = v->asked_process;
    v->asked = next->member.id; /* before the request, since that node may be the one that runs the job */
    v->asked_process = next->status.process;
    const struct answer *answer = restart_ask(p, v->asked, PLAN_ARGS("RECOVER", "EXEC", p->job.token));
    if (answer == NULL || !answer_may_have_changed(answer)) {
        v->asked = asked;
        v->asked_process = asked_process;
    }
    return answer == NULL || p->job.restarting != 0 ? WAITS : report(p, next->member.id, answer);
}
