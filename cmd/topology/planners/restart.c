#include "cmd/topology/planners/restart.h"

#include <xxhash.h>

#include "cmd/topology/quorum.h"
#include "cmd/topology/report/absence.h"
#include "consensus/plant.h"

#define ATTEMPTS_MAX 3u

bool restart_is_given_up(const struct plan *p, uint64_t id)
{
    return plan_is_without(p, id) || (p->view->leader != NULL && cluster_view_node(p->view, id) == NULL);
}

static bool has_hung_disk(const struct plan *p, uint64_t id)
{
    return cluster_view_is_up(p->view, id) && node_status_has_hung_disk(&cluster_view_node(p->view, id)->status);
}

enum plan_result restart_await_node(struct plan *p, enum job_reason reason, uint64_t id, const char *why)
{
    const bool takes_option = p->job.request.kind != JOB_GROUP_REPAIR && p->job.request.kind != JOB_REGION_REMOVE;

    (void)plan_wait(p, reason, "node %s %s%s", NAMED(p, id),
                    has_hung_disk(p, id) ? "has a disk that hangs" : "does not answer", why);
    if (p->job.request.kind == JOB_RESTART && reason == JOB_AWAITS_RESTART) {
        (void)snprintf(p->job.advice, sizeof p->job.advice,
                       ". Read its log, and start it. The installed program may be at fault, so restart no other node");
        return WAITS;
    }
    (void)snprintf(p->job.advice, sizeof p->job.advice, ". %sIf node %s is lost for good, %s %s",
                   reason == JOB_AWAITS_RESTART ? "Read its log, and start it. " : "", NAMED(p, id),
                   takes_option ? "run the command with --without" : "run: lockstep member remove", NAMED(p, id));
    return WAITS;
}

/* True if a silent node may come back. Before a recovery, the operator has confirmed that all silent nodes are
 * stopped. */
static bool may_return(const struct plan *p, uint64_t id)
{
    const bool awaits_all = !p->input.is_unrecorded && p->job.request.kind != JOB_REGION_RECOVER;

    return !restart_is_given_up(p, id) && (awaits_all || node_set_has(&p->job.visit.up, id));
}

/* A node that answers without a usable copy gets a new one only from a job, which may be this one. One whose disk
 * hangs can be given up, as if it were down. */
static bool may_return_cb(const void *plan, const char *group, uint64_t id)
{
    const struct plan *p = plan;

    if (has_hung_disk(p, id) && restart_is_given_up(p, id)) {
        return false;
    }
    return cluster_view_is_up(p->view, id) ? regions_has_copy(p->view, group, id) : may_return(p, id);
}

/* The name of a group, for messages. */
static const char *subject_of(const struct plan *p, const char *group)
{
    return group[0] != '\0' ? group : p->view->shard[0] != '\0' ? "the shard" : "the cluster";
}

/* True if node `id` may restart now, false if the job waits for another voter. If no voter could help, the restart is
 * allowed, and `*pauses` names a group that pauses for it. */
static bool keeps_quorums(struct plan *p, uint64_t id, const char **pauses)
{
    const struct quorum_answer v =
        quorum_without(&(struct quorum_question){.view = p->view, .id = id, .may_return = may_return_cb, .ctx = p});
    const char *group = subject_of(p, v.group);
    char why[200];

    if (quorum_allows(v.result) || PLANT(PLANT_JOB_IGNORES_QUORUM)) {
        *pauses = v.result != QUORUM_KEPT ? group : NULL;
        return true;
    }
    (void)snprintf(why, sizeof why, ", and %s needs its vote while node %s restarts", group, NAMED(p, id));
    if (v.awaited == 0) {
        (void)plan_wait(p, JOB_AWAITS_QUORUM, "the voters of %s are changing", group);
    } else if (cluster_view_is_up(p->view, v.awaited) && !has_hung_disk(p, v.awaited)) {
        (void)plan_wait(p, JOB_AWAITS_QUORUM, "node %s catches up%s", NAMED(p, v.awaited), why);
    } else {
        (void)restart_await_node(p, JOB_AWAITS_QUORUM, v.awaited, why);
    }
    return false;
}

/* True if any node is restarting, perhaps for a job that another leader runs. */
static bool is_any_restarting(struct plan *p)
{
    for (const struct cluster_node *node = p->view->nodes; node < p->view->nodes + p->view->n; node++) {
        if (node->up && node->status.is_restarting) {
            (void)plan_wait(p, JOB_AWAITS_RESTART, "node %s restarts", NAMED(p, node->member.id));
            return true;
        }
    }
    return false;
}

/* Counts an attempt before it is made, since the node may be the one that runs the job. Returns false if the node has
 * come back unchanged too often. */
static bool count_attempt(struct plan *p, const struct cluster_node *node)
{
    struct job_attempts *a = &p->job.visit.attempts;
    const uint64_t id = node->member.id, process = node->status.process;
    uint64_t state = id;

    for (const struct node_group *g = node->status.groups; g < node->status.groups + node->status.n_groups; g++) {
        state = (uint32_t)XXH3_64bits_withSeed(g->cluster, strlen(g->cluster), state + g->copy);
    }
    const uint64_t n = state != a->state ? 1 : a->n + (process != a->process || process == 0);
    if (n <= ATTEMPTS_MAX) {
        *a = (struct job_attempts){state, process, n};
    } else if (p->job.request.kind == JOB_REGION_RECOVER) {
        (void)plan_refuse(p,
                          "node %s can't change to the new group: its log says why. To begin with the copy of another "
                          "node, run this command with --without %s",
                          NAMED(p, id), NAMED(p, id));
    } else {
        (void)plan_refuse(p,
                          "node %s has restarted %u times in vain: its log says why. Mend that, and repeat the command",
                          NAMED(p, id), ATTEMPTS_MAX);
    }
    return n <= ATTEMPTS_MAX;
}

const struct answer *restart_ask(struct plan *p, uint64_t id, const char *const *words)
{
    const struct job_attempts before = p->job.visit.attempts;
    const char *pauses = NULL;

    if (p->input.restart_blocked != NULL) {
        (void)plan_wait(p, JOB_AWAITS_JOB, "%s", p->input.restart_blocked);
        return NULL;
    }
    if (is_any_restarting(p) || !keeps_quorums(p, id, &pauses) || !count_attempt(p, cluster_view_node(p->view, id))) {
        return NULL;
    }
    p->job.restarting = id;
    const struct answer *answer = plan_ask(p, id, words);
    p->job.visit.attempts = answer_may_have_changed(answer) ? p->job.visit.attempts : before;
    if (answer->kind == ANSWER_HELD) {
        p->job.restarting = 0;
        (void)plan_wait(p, JOB_AWAITS_QUORUM, "node %s restarts in a moment: %s", NAMED(p, id), answer->text);
        return NULL;
    }
    if (!answer_may_have_changed(answer) && answer->kind != ANSWER_RESTARTS_ALREADY) {
        p->job.restarting = 0;
    } else if (pauses != NULL) {
        (void)plan_wait(p, JOB_AWAITS_RESTART,
                        "node %s restarts. Writes to %s pause: it has no majority without that node", NAMED(p, id),
                        pauses);
    } else {
        (void)plan_wait(p, JOB_AWAITS_RESTART, "node %s restarts", NAMED(p, id));
    }
    return answer;
}

bool restart_is_over(struct plan *p)
{
    const uint64_t id = p->job.restarting;

    if (id != 0 && !restart_is_given_up(p, id) && !cluster_view_is_up(p->view, id) && !PLANT(PLANT_JOB_GIVES_UP)) {
        (void)restart_await_node(p, JOB_AWAITS_RESTART, id, " since its restart");
        return false;
    }
    if (cluster_view_is_up(p->view, id) && cluster_view_node(p->view, id)->status.is_restarting) {
        return false;
    }
    p->job.restarting = 0;
    return true;
}

static void await_copy(struct plan *p, uint64_t id, const struct node_group *said)
{
    const struct region_group *group = regions_group(&p->regions, said->name);

    if (said->n_members == 0 && group != NULL && group->leader == 0) {
        (void)plan_wait(p, JOB_AWAITS_OPERATOR,
                        "node %s waits for a copy of %s. If that group was added, and the node on which it began is "
                        "lost, first run `lockstep group add` for it again",
                        NAMED(p, id), said->name);
    } else {
        (void)plan_wait(p, JOB_AWAITS_CATCH_UP, "node %s catches up with %s", NAMED(p, id), said->name);
    }
}

bool restart_is_calm(struct plan *p, bool (*is_awaited)(const struct plan *p, const struct node_group *said))
{
    struct node_set *up = &p->job.visit.up;

    if (up->n == 0) {
        node_set_note(up, p->view);
    }
    for (unsigned i = 0; i < up->n && !PLANT(PLANT_JOB_GIVES_UP); i++) {
        if (!cluster_view_is_up(p->view, up->ids[i]) && !restart_is_given_up(p, up->ids[i])) {
            (void)restart_await_node(p, JOB_AWAITS_NODE, up->ids[i], "");
            return false;
        }
    }
    for (const struct cluster_node *node = p->view->nodes; node < p->view->nodes + p->view->n; node++) {
        if (absence_is_restart(p->view, node->member.id) && may_return(p, node->member.id)) {
            (void)restart_await_node(p, JOB_AWAITS_RESTART, node->member.id, " since its restart");
            return false;
        }
        for (unsigned g = 0; node->up && g < node->status.n_groups; g++) {
            if (!regions_is_fresh(&node->status.groups[g]) && is_awaited(p, &node->status.groups[g])) {
                await_copy(p, node->member.id, &node->status.groups[g]);
                return false;
            }
        }
    }
    return true;
}
