/* `lockstep restart`. First all nodes of all shards check their installed programs. Then they restart into them, one
 * after the other. A node that leads groups hands them over as it stops.
 *
 * If shards share hosts, the job *sweeps*: it restarts the nodes of one host in all shards together. A planner sees one
 * shard at a time, so each host takes two passes over the shards. The first asks one node in each shard, and goes on
 * without waiting. The second stays in each shard until all its nodes on that host are back, and have caught up. Within
 * a shard, the steps and their conditions are those of a job that does not sweep. */
#include "cmd/topology/planners/rolling.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/levels.h"
#include "cmd/topology/planners/restart.h"
#include "cmd/topology/quorum.h"

/* Room in job_sweep.parked for nodes that join while the job runs. */
#define SPARE_PARKED_BYTES 200u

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

static bool has_host(const struct cluster_view *view, const char *host)
{
    bool has = false;

    for (unsigned i = 0; i < view->n; i++) {
        has = has || strcmp(node_member_host(&view->nodes[i].member), host) == 0;
    }
    return has;
}

bool rolling_should_sweep(const struct cluster_view *const *views, unsigned n)
{
    bool has_several = false, is_shared = false;
    size_t bytes = SPARE_PARKED_BYTES;

    for (unsigned shard = 0; shard < n; shard++) {
        const struct cluster_view *view = views[shard];
        size_t id_bytes_max = 0;
        if (view->leader == NULL || view->leader->status.feature_level < LEVEL_HOST_JOBS) {
            return false;
        }
        for (const struct cluster_node *node = view->nodes; node < view->nodes + view->n; node++) {
            const char *host = node_member_host(&node->member);
            const size_t id_bytes = 1 + strlen(DIGITS(node->member.id));
            has_several = has_several || strcmp(host, node_member_host(&views[0]->leader->member)) != 0;
            for (unsigned earlier = 0; earlier < shard; earlier++) {
                is_shared = is_shared || has_host(views[earlier], host);
            }
            id_bytes_max = id_bytes > id_bytes_max ? id_bytes : id_bytes_max;
            bytes += id_bytes;
        }
        bytes += id_bytes_max + strlen(" 63:9223372036854775807");
    }
    return has_several && is_shared && bytes <= JOB_PARKED_BYTES;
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
        if (job->sweep.host[0] != '\0' &&
            strncmp(job->sweep.host, node_member_host(&node->member), PLACE_HOST_BYTES - 1) != 0) {
            continue;
        }
        next = next == NULL || count_leaderships(&node->status) < count_leaderships(&next->status) ? node : next;
    }
    return next;
}

void rolling_choose_host(struct job *job, const struct cluster_node *next)
{
    if (job->sweep.is_on && job->sweep.host[0] == '\0') {
        (void)snprintf(job->sweep.host, sizeof job->sweep.host, "%.127s", node_member_host(&next->member));
    }
}

/* True if the node has caught up. Otherwise the job waits. */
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

/* True if the next restart may begin; otherwise the job waits. A node that has not restarted yet may lag or be damaged,
 * since its restart may be the cure. But one whose disk hangs would not come back. */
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
        if (node->status.feature_level_max < LEVEL_RESTART_JOBS) {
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

/* Returns a node that this job has restarted and that was then left out, removed or replaced, or 0 if there is none. */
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

/* Claims the node for this job. Returns false if the job has to wait. */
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

/* Claims all nodes, beginning with `next`. That order ensures that, of two runners that do this at once for different
 * nodes, at most one keeps the claim on its own node. A node that has gone back to an older version restarts for
 * neither. */
static bool claim_all(struct plan *p, const struct cluster_node *next)
{
    bool has_all = claim(p, next);

    for (const struct cluster_node *node = p->view->nodes; has_all && node < p->view->nodes + p->view->n; node++) {
        has_all = node == next || is_left_out(&p->job, p->view, node->member.id) ||
                  node->status.feature_level_max < LEVEL_RESTART_JOBS || claim(p, node);
    }
    return has_all;
}

/* Takes the next step in this shard. Sets `*is_accepted` if a node has just agreed to restart. */
static enum plan_result restart_next(struct plan *p, bool *is_accepted)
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
    rolling_choose_host(&p->job, next);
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
    *is_accepted = answer != NULL && answer->kind == ANSWER_RESTARTS;
    return answer == NULL || p->job.restarting != 0 ? WAITS : report(p, next->member.id, answer);
}

/* --- Host by host ------------------------------------------------------------------------------------------------- */

/* Moves the visit of this shard to job_sweep.parked. Returns false if there is no room. */
static bool park(struct job *job)
{
    const struct job_visit *v = &job->visit;
    char *text = job->sweep.parked;
    const size_t before = strlen(text);
    size_t len = before + (size_t)snprintf(text + before, JOB_PARKED_BYTES - before,
                                           " %" PRIu64 ":%" PRIu64 ":%" PRIu64, job->shard, v->asked, v->asked_process);

    for (unsigned i = 0; i < v->restarted.n && len < JOB_PARKED_BYTES; i++) {
        len += (size_t)snprintf(text + len, JOB_PARKED_BYTES - len, ":%" PRIu64, v->restarted.ids[i]);
    }
    if (len >= JOB_PARKED_BYTES) {
        text[before] = '\0';
        return false;
    }
    job->sweep.is_first_asked |= job->shard == 0 && v->asked != 0;
    job->restarting = 0;
    memset(&job->visit, 0, sizeof job->visit);
    return true;
}

static uint64_t take_number(char **at)
{
    return **at == ':' ? strtoull(*at + 1, at, 10) : 0;
}

/* The reverse of `park`. Does nothing if the shard has no parked visit. */
static void resume(struct job *job)
{
    struct job_visit *v = &job->visit;
    char head[24];
    const int len = snprintf(head, sizeof head, " %" PRIu64 ":", job->shard);
    char *begin = strstr(job->sweep.parked, head);

    if (begin == NULL) {
        return;
    }
    char *at = begin + len - 1;
    job->restarting = v->asked = take_number(&at);
    v->asked_process = take_number(&at);
    for (uint64_t id; (id = take_number(&at)) != 0;) {
        node_set_add(&v->restarted, id);
    }
    memmove(begin, at, strlen(at) + 1);
    job->sweep.is_first_asked &= job->shard != 0;
}

/* True if a sweep may go on to the next shard without awaiting this restart. A restart that pauses writes is awaited at
 * once, since a bad program must not stop more than one shard. */
bool rolling_may_go_on(const struct plan *p)
{
    struct quorum_question question = {.view = p->view, .id = p->job.visit.asked};

    node_set_add(&question.hidden, question.id); /* it counts as a voter, even if it has stopped already */
    return p->job.sweep.is_on && !p->job.sweep.awaits && quorum_without(&question).result == QUORUM_KEPT;
}

/* Takes a step of the sweep in this shard. Returns DONE when the pass can go on to the next shard. */
static enum plan_result sweep_shard(struct plan *p)
{
    resume(&p->job);
    if (p->job.restarting != 0) {
        (void)plan_wait(p, JOB_AWAITS_RESTART, "node %s restarts, with the others of host %s",
                        NAMED(p, p->job.restarting), p->job.sweep.host);
    }
    bool is_accepted = !restart_is_over(p); /* the answer may have been lost, or have gone to an earlier runner */
    const enum plan_result result = is_accepted ? WAITS : restart_next(p, &is_accepted);
    if (result != DONE && !(is_accepted && rolling_may_go_on(p))) {
        return result;
    }
    if (!park(&p->job)) {
        p->job.is_committed = false; /* so that the refusal ends the job */
        return plan_refuse(p, "too many nodes have joined since the job began: repeat the command");
    }
    return DONE;
}

static enum plan_result sweep(struct plan *p)
{
    struct job_sweep *s = &p->job.sweep;
    const bool is_removed = p->job.shard != 0 && p->view->shard[0] == '\0'; /* the view is of the first shard then */
    const enum plan_result result = is_removed ? DONE : sweep_shard(p);

    p->job.restarting = is_removed ? 0 : p->job.restarting;
    if (result != DONE || p->input.next_shard != 0 || s->host[0] == '\0') {
        return result;
    }
    p->job.shard = 0;
    memset(&p->job.visit, 0, sizeof p->job.visit);
    s->awaits = !s->awaits;
    (void)plan_wait(p, JOB_AWAITS_RESTART, "the nodes of host %s %s", s->host, s->awaits ? "restart" : "are back");
    if (!s->awaits) {
        s->host[0] = '\0';
    }
    return WAITS;
}

enum plan_result rolling_restart(struct plan *p)
{
    return p->job.sweep.is_on ? sweep(p) : restart_next(p, &(bool){false});
}
