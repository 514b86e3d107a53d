#include "cmd/topology/plan.h"

#include <assert.h>
#include <inttypes.h>
#include <stdarg.h>
#include <xxhash.h>

#include "cmd/topology/planners/restart.h"
#include "cmd/topology/planners/rolling.h"

#define PHASES_MAX 6u
/* The timeout of actions that are answered only when they end: a leadership transfer, a prefix change, a program
 * check. */
#define LONG_ACTION_MS 15000u

/* The phases of jobs. A job's record stores its phase as a position in these rows. */
static const struct phase {
    const char *name;
    planner *plan;
    bool is_in_all_shards;
} phases[JOB_KINDS][PHASES_MAX] = {
    [JOB_GROUP_ADD] = {{"check", addition_check, true}, {"add", addition_plan, true}},
    [JOB_GROUP_REPAIR] = {{"repair", repair_plan, false}},
    [JOB_REGION_ADD] = {{"check", growth_check, true},
                        {"join", growth_join, true},
                        {"add", addition_plan, true},
                        {"merge", growth_merge, true},
                        {"give", prefix_give_to_region, false}},
    [JOB_REGION_REMOVE] = {{"check", removal_check, true}, {"leave", removal_leave, true}, {"end", removal_end, true}},
    [JOB_REGION_RECOVER] = {{"recover", recovery_plan, false}},
    [JOB_PREFIX_MERGE] = {{"try", prefix_try_merge, true},
                          {"add", addition_plan, true},
                          {"merge", prefix_merge, false}},
    [JOB_PREFIX_GIVE] = {{"give", prefix_give, false}},
    [JOB_RESTART] = {{"check", rolling_check, true}, {"restart", rolling_restart, true}},
};

const char *plan_phase_name(const struct job *job)
{
    return job->phase < PHASES_MAX ? phases[job->request.kind][job->phase].name : NULL;
}

bool plan_has_begun_adding(const struct job *job, uint64_t shard)
{
    for (uint64_t i = 0; i <= job->phase && i < PHASES_MAX; i++) {
        if (phases[job->request.kind][i].plan == addition_plan) {
            return i < job->phase || shard <= job->shard;
        }
    }
    return false;
}

/* --- For planners ------------------------------------------------------------------------------------------------- */

enum plan_result plan_wait(struct plan *p, enum job_reason reason, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    (void)vsnprintf(p->job.text, sizeof p->job.text, format, args);
    va_end(args);
    p->job.reason = reason;
    (void)snprintf(
        p->job.advice, sizeof p->job.advice, "%s",
        reason == JOB_AWAITS_JOB
            ? ". `lockstep job list` says what that one waits for, and `lockstep job cancel JOB --force` ends it"
            : "");
    return WAITS;
}

enum plan_result plan_refuse(struct plan *p, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    (void)vsnprintf(p->job.text, sizeof p->job.text, format, args);
    va_end(args);
    p->job.reason = JOB_REFUSED;
    return REFUSED;
}

/* Returns the node's answer if an earlier run of the planner has already asked. Otherwise makes the query the plan's
 * action, and the rest of this run is discarded. */
const struct answer *plan_query(struct plan *p, uint64_t id, const char *const *words)
{
    static const struct answer none = {.kind = ANSWER_RETRY, .text = "the node that must decide does not answer"};

    if (p->stop != PLAN_RUNS || !cluster_view_is_up(p->view, id) || p->n_asked == PLAN_ACTIONS_MAX) {
        return &none;
    }
    if (p->n_asked < p->n_answers) {
        return &p->answers[p->n_asked++];
    }
    const bool is_long = strcmp(words[0], "TRANSFER") == 0 || strcmp(words[0], "PREFIX") == 0 ||
                         (words[1] != NULL && strcmp(words[1], "EXEC") == 0);
    p->action = (struct plan_action){.node = cluster_view_node(p->view, id),
                                     .timeout_ms = is_long ? LONG_ACTION_MS : p->job.timeout_ms};
    for (; *words != NULL; words++) {
        assert(p->action.n_words < PLAN_ARGS_MAX);
        (void)snprintf(p->action.words[p->action.n_words++], sizeof *p->action.words, "%s", *words);
    }
    p->at_action = p->job;
    p->stop = PLAN_HAS_ACTION;
    return &none;
}

const struct answer *plan_ask(struct plan *p, uint64_t node, const char *const *words)
{
    const bool was_committed = p->job.is_committed;

    if (p->stop == PLAN_RUNS && p->input.blocked != NULL) {
        p->stop = PLAN_IS_BLOCKED;
    }
    p->job.is_committed = true;
    const struct answer *answer = plan_query(p, node, words);
    p->job.is_committed = was_committed || answer_may_have_changed(answer);
    return answer;
}

enum plan_result plan_await(struct plan *p, const struct answer *answer)
{
    return answer_is_refusal(answer) ? plan_refuse(p, "%s", answer->text) : WAITS;
}

enum plan_result plan_record(struct plan *p, const char *about, const char *const *words)
{
    const char *all[PLAN_ARGS_MAX + 1] = {"RECOVER"};
    unsigned n = 1;

    for (; *words != NULL; words++) {
        all[n++] = *words;
    }
    all[n++] = "GROUP";
    for (const struct region_group *g = p->regions.groups; g < p->regions.groups + p->regions.n_groups; g++) {
        all[n] = g->state->name;
        if (strcmp(g->state->name, about) != 0 && plan_await(p, plan_ask(p, g->leader, all)) == REFUSED) {
            return REFUSED;
        }
    }
    return plan_wait(p, JOB_AWAITS_STEP, "%s: the other groups record what is to be done", about);
}

const struct node_group *plan_group_report(const struct plan *p, unsigned i, const char *group)
{
    return p->view->nodes[i].up ? node_status_group(&p->view->nodes[i].status, group) : NULL;
}

bool plan_is_without(const struct plan *p, uint64_t node)
{
    return node_set_has(&p->job.without, node) &&
           (job_is_in_one_shard(&p->job) || strcmp(p->job.without_shard, p->view->shard) == 0);
}

/* Derives a group's uuid from the job's token. The first six bytes are the creation time (cmd/files/new_group.h). */
void plan_uuid(const struct plan *p, const char *group, char uuid[NODE_GROUP_UUID_BYTES])
{
    const XXH128_hash_t hash =
        XXH3_128bits_withSeed(group, strlen(group), XXH3_64bits(p->job.token, strlen(p->job.token)) + p->job.shard);

    (void)snprintf(uuid, NODE_GROUP_UUID_BYTES, "%.12s%04x%016" PRIx64, p->job.token, (uint16_t)hash.high64,
                   hash.low64);
}

/* --- A round ------------------------------------------------------------------------------------------------------ */

void plan_begin(struct plan *p, const struct job *job, const struct plan_input *input)
{
    assert(job->state == JOB_RUNNING);
    p->at_begin = *job;
    p->job = p->at_begin;
    p->input = *input;
    p->view = input->view;
    p->n_answers = 0;
    regions_of(p->view, &p->regions);
}

static void advance(struct plan *p, const struct phase *phase)
{
    struct job *job = &p->job;
    const bool has_shard = phase->is_in_all_shards && p->input.next_shard != 0;

    if (job->reason != JOB_NO_REASON) { /* otherwise the text is a remark */
        (void)plan_wait(p, JOB_NO_REASON, "%s", "");
    }
    if (!has_shard && phase[1].name == NULL) {
        job_end(job, JOB_DONE);
        return;
    }
    job->shard = has_shard ? p->input.next_shard : 0;
    job->phase += !has_shard;
    memset(&job->visit, 0, sizeof job->visit);
}

static enum plan_result run(struct plan *p, const struct phase *phase)
{
    if (!restart_is_over(p) && !rolling_may_go_on(p)) {
        return WAITS;
    }
    if (cluster_view_best_node(p->view) == NULL) {
        return plan_wait(p, JOB_AWAITS_NODE, "no node%s%s answers", p->view->shard[0] != '\0' ? " of shard " : "",
                         p->view->shard);
    }
    (void)plan_wait(p, JOB_AWAITS_LEADER, "a group has no leader");
    return phase->plan(p);
}

bool plan_continue(struct plan *p)
{
    const struct phase *phase = &phases[p->at_begin.request.kind][p->at_begin.phase];

    p->job = p->at_begin;
    p->n_asked = 0;
    p->stop = PLAN_RUNS;
    const enum plan_result verdict = run(p, phase);
    if (p->stop == PLAN_HAS_ACTION) {
        p->job = p->at_action;
        (void)plan_wait(p, p->at_begin.reason, "%s", p->at_begin.text);
        memcpy(p->job.advice, p->at_begin.advice, sizeof p->job.advice);
    } else if (p->stop == PLAN_IS_BLOCKED || (verdict == DONE && p->input.blocked != NULL)) {
        p->job = p->at_begin;
        p->job.phase = p->job.shard = 0; /* redo the checks, which will be outdated when the job resumes */
        memset(&p->job.visit, 0, sizeof p->job.visit);
        (void)plan_wait(p, JOB_AWAITS_JOB, "%s", p->input.blocked);
    } else if (verdict == DONE) {
        advance(p, phase);
    } else if (verdict == REFUSED && !p->job.is_committed) {
        job_end(&p->job, JOB_FAILED);
    }
    return p->stop == PLAN_HAS_ACTION;
}

void plan_answer(struct plan *p, const char *reply)
{
    assert(p->stop == PLAN_HAS_ACTION);
    p->answers[p->n_answers++] = answer_of(reply);
}
