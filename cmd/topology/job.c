#include "cmd/topology/job.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>

#include "base/levels.h"

const char *const job_kinds[JOB_KINDS] = {"group add",      "group repair", "region add",  "region remove",
                                          "region recover", "prefix merge", "prefix give", "restart"};
const char *const job_states[JOB_STATES] = {"running", "done", "failed", "cancelled"};
const char *const job_reasons[JOB_REASONS] = {"",       "step", "node", "leader",   "catch-up", "restart",
                                              "quorum", "job",  "keys", "operator", "refused",  "memory"};

/* Jobs of one class exclude each other; class 0 runs beside any. Recovery and repair can thus unblock other jobs. */
static const unsigned classes[JOB_KINDS] = {[JOB_GROUP_ADD] = 1,    [JOB_REGION_ADD] = 1, [JOB_REGION_REMOVE] = 1,
                                            [JOB_PREFIX_MERGE] = 1, [JOB_RESTART] = 1,    [JOB_GROUP_REPAIR] = 2};

void job_end(struct job *job, enum job_state state)
{
    assert(job->state == JOB_RUNNING);
    assert(state != JOB_RUNNING);
    assert(state == JOB_DONE || !job->is_committed);
    job->state = state;
}

unsigned job_level(const struct job *job)
{
    return job->request.kind == JOB_RESTART ? LEVEL_RESTART_JOBS : LEVEL_JOBS;
}

bool job_is_in_one_shard(const struct job *job)
{
    return job->request.kind == JOB_GROUP_REPAIR || job->request.kind == JOB_REGION_RECOVER;
}

bool job_yields_to(const struct job *job, const struct job *other)
{
    const enum job_kind kind = job->request.kind;

    return !job->is_committed && other->state == JOB_RUNNING && other->is_committed && classes[kind] != 0 &&
           classes[kind] == classes[other->request.kind] &&
           (kind != JOB_GROUP_REPAIR || strcmp(job->request.group, other->request.group) == 0);
}

/* True if the request asks for this job. The region is ignored for a recovery, since a shard has only one, and for a
 * new group, which may get another home if the first is lost. */
bool job_has_request(const struct job *job, const struct job_request *b)
{
    const struct job_request *a = &job->request;
    const bool has_home = a->kind == JOB_REGION_RECOVER || a->kind == JOB_GROUP_ADD;

    return a->kind == b->kind && strcmp(a->group, b->group) == 0 && (has_home || strcmp(a->region, b->region) == 0) &&
           a->number == b->number && strcmp(a->prefix, b->prefix) == 0 && strcmp(a->rules[0], b->rules[0]) == 0 &&
           strcmp(a->rules[1], b->rules[1]) == 0;
}

bool job_amend(struct job *job, const struct job *repeated)
{
    assert(job->state == JOB_RUNNING);
    if (job->request.kind == JOB_REGION_RECOVER && repeated->visit.n_lost > 0) {
        if (repeated->id != job->id) {
            return false; /* its losses were chosen without knowledge of this job */
        }
        job->visit = repeated->visit;
    }
    if (job->request.kind == JOB_GROUP_ADD && strcmp(job->request.region, repeated->request.region) != 0 &&
        repeated->without.n == 0 && job->reason != JOB_AWAITS_OPERATOR) {
        return false;
    }
    job->visit.attempts.n = 0;
    if (repeated->without.n > 0) { /* the newest come first */
        const struct node_set earlier = job->without;
        job->without = repeated->without;
        for (unsigned i = 0; i < earlier.n && strcmp(job->without_shard, repeated->without_shard) == 0; i++) {
            node_set_add(&job->without, earlier.ids[i]);
        }
        memcpy(job->without_shard, repeated->without_shard, sizeof job->without_shard);
    }
    job->request = repeated->request;
    job->sweep.is_on = job->phase == 0 && !job->is_committed ? repeated->sweep.is_on : job->sweep.is_on;
    memcpy(job->token, repeated->token, sizeof job->token);
    job->timeout_ms = repeated->timeout_ms;
    job->reason = JOB_NO_REASON;
    job->text[0] = job->advice[0] = '\0';
    return true;
}

const char *job_public_text(const struct job *job)
{
    const bool is_of_keys = job->request.kind == JOB_PREFIX_MERGE || job->request.kind == JOB_PREFIX_GIVE;

    return is_of_keys && job->state == JOB_FAILED ? "" : job->text;
}

struct job_title job_title(const struct job *job)
{
    const struct job_request *r = &job->request;
    char number[24] = "";
    const char *const words[] = {r->prefix, r->rules[0], r->rules[1], r->group, r->region, number};
    struct job_title title;
    size_t len = (size_t)snprintf(title.text, sizeof title.text, "%s", job_kinds[r->kind]);

    if (r->number != 0) {
        (void)snprintf(number, sizeof number, "%" PRIu64, r->number);
    }
    for (size_t i = 0; i < sizeof words / sizeof *words && r->kind != JOB_REGION_RECOVER; i++) {
        len += words[i][0] != '\0' ? (size_t)snprintf(title.text + len, sizeof title.text - len, " %s", words[i]) : 0;
    }
    return title;
}
