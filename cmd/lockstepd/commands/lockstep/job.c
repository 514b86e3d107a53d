/* LOCKSTEP JOB: lists, submits and cancels jobs (docs/internals/JOBS.md). A change is answered when it is committed,
 * and may be repeated. */
#include <stdio.h>
#include <time.h>

#include "base/levels.h"
#include "cmd/lockstepd/commands/lockstep/change.h"
#include "cmd/lockstepd/control/services.h"
#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/control/jobs/runner.h"
#include "cmd/lockstepd/node/merge/merge_groups.h"
#include "cmd/lockstepd/session/permissions.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/topology/record.h"

#define COMMIT_MS 5000u
#define TIMEOUT_MS_MAX 3600000u

struct change {
    struct wait wait;
    struct job job; /* for CANCEL, only the id is set */
    struct group *group;
    bool is_forced, is_proposed;
    /* Makes the change. Returns true if it has replied. */
    bool (*make)(struct change *change, struct call *call, struct job_table *table);
};

static struct job_table *table_of(const struct call *call)
{
    struct job_table *table = &call->session->owner->services->control->jobs->table;

    job_table_refresh(table);
    return table;
}

static void list(struct call *call)
{
    const struct job_table *table = table_of(call);
    char record[JOB_RECORD_BYTES];
    size_t n = 0;

    for (struct job_cursor at = {0}; job_table_next(table, &at);) {
        n++;
    }
    resp_write_array(call->out, n);
    for (struct job_cursor at = {0}; job_table_next(table, &at);) {
        (void)job_record_write(at.job, record);
        call_bulk_text(call, record);
    }
}

/* Proposes the job's record. Returns true if it has replied with an error instead. */
static bool propose(struct change *c, struct call *call, struct job_table *table, struct job *job)
{
    job->progress_s = (uint64_t)time(NULL);
    c->is_proposed = job_table_write(table, node_number_of(table->node, c->group), job);
    if (!c->is_proposed) {
        call_error(call, "ERR the job can't be recorded: it is too large, or too many jobs are running");
    }
    return !c->is_proposed;
}

/* Builds a new job from a submitted record, taking only the fields that an operator chooses. */
static struct job new_job(const struct job *given)
{
    struct job job = {.id = given->id, .request = given->request, .created_s = (uint64_t)time(NULL)};

    (void)job_amend(&job, given);
    job.id = 0;
    return job;
}

/* Submits a job. A repeated command amends its job, and starts no new one if that job has ended meanwhile. */
static bool submit_cb(struct change *c, struct call *call, struct job_table *table)
{
    struct job job = new_job(&c->job);
    const bool recovers = job.request.kind == JOB_REGION_RECOVER;
    unsigned n_running = 0;

    for (struct job_cursor at = {0}; job_table_next(table, &at);) {
        if (strcmp(at.job->token, c->job.token) == 0 || (at.job->id == c->job.id && at.job->state != JOB_RUNNING) ||
            (c->is_proposed && at.job->state == JOB_RUNNING && job_has_request(at.job, &job.request))) {
            resp_write_integer(call->out, (int64_t)at.job->id);
            return true;
        }
        n_running += at.job->state == JOB_RUNNING;
        job = at.job->state == JOB_RUNNING && job_has_request(at.job, &job.request) ? *at.job : job;
    }
    if (job.id != 0 && !job_amend(&job, &c->job)) {
        call_error(call, "ERR the job `%s` is running already: lockstep job list shows it", job_title(&job).text);
    } else if (job.id == 0 && recovers && job.visit.n_lost == 0) {
        call_error(call, "ERR no recovery is running, and this one names no group");
    } else if (job.id == 0 && n_running >= JOBS_RUNNING_MAX && !recovers) {
        call_error(call, "ERR %u jobs are running: wait for one, or cancel it (lockstep job)", n_running);
    } else {
        return propose(c, call, table, &job);
    }
    return true;
}

static struct job_cursor find(const struct job_table *table, uint64_t id)
{
    struct job_cursor at = {0};

    while (job_table_next(table, &at) && at.job->id != id) {
    }
    return at;
}

static bool cancel_cb(struct change *c, struct call *call, struct job_table *table)
{
    const struct job *found = find(table, c->job.id).job;

    if (found == NULL) {
        call_error(call, "ERR there is no such job: lockstep job list shows them");
    } else if (found->state == JOB_CANCELLED) {
        call_ok(call);
    } else if (found->state != JOB_RUNNING) {
        call_error(call, "ERR the job has ended already: %s", job_states[found->state]);
    } else if (found->is_committed && !c->is_forced) {
        call_error(call, "ERR the job has begun its change, and only goes forward. To leave it half done, add --force");
    } else {
        c->job = *found;
        (void)snprintf(c->job.text, sizeof c->job.text, "%s",
                       found->is_committed ? "the job was cancelled, and may be half done: its command finishes it"
                                           : "the job was cancelled");
        c->job.is_committed = false;
        c->job.advice[0] = '\0';
        c->job.reason = JOB_NO_REASON;
        job_end(&c->job, JOB_CANCELLED);
        return propose(c, call, table, &c->job);
    }
    return true;
}

static bool answer_cb(struct wait *wait, bool late)
{
    struct change *c = (struct change *)wait;
    struct call call = wait_call(wait);
    struct job_table *table = table_of(&call);

    if (!late && replica_is_leader(group_replica(c->group))) {
        return job_table_may_write(table, node_number_of(table->node, c->group)) && c->make(c, &call, table);
    }
    if (c->is_proposed) {
        call_error(&call, ERROR_UNKNOWN);
    } else {
        reply_change(&call, c->group, REPLICA_NOT_LEADER, "");
    }
    return true;
}

static void await_change(struct call *call, const struct change *what)
{
    struct change *c = wait_new_for(call, sizeof *c);

    if (c != NULL) {
        c->job = what->job;
        c->group = what->group;
        c->is_forced = what->is_forced;
        c->make = what->make;
        c->wait.answer = answer_cb;
        c->wait.deadline_ms = uv_now(call->session->owner->loop) + COMMIT_MS;
        session_wait(call->session, &c->wait);
    }
}

/* Checks that the user may run all commands that a job sends, since those are not checked later. Returns NULL, or the
 * error. */
static const char *check_permissions(struct call *call)
{
    static const char *const names[] = {"recover", "member", "group", "prefix", "transfer"};
    const char *error = NULL;

    for (size_t i = 0; i < sizeof names / sizeof *names && error == NULL; i++) {
        error = permissions_check_deferred(call->session, (const struct iovec[]){call->argv[0], arg_of(names[i])}, 2);
    }
    return error;
}

static bool has_level(const struct call *call, const struct job *job)
{
    return replica_feature_level(group_replica(call->group)) >= job_level(job) &&
           (job_is_in_one_shard(job) || shards_secondaries_have_level(call->session->owner->shards, job_level(job)));
}

static void submit(struct call *call)
{
    const struct sessions *owner = call->session->owner;
    struct change c = {.group = call->group, .make = submit_cb};
    const char *forbidden = check_permissions(call);

    if (forbidden != NULL) {
        call_error(call, "%s", forbidden);
    } else if (!job_record_read(&c.job, call->argv[3].iov_base, call->argv[3].iov_len) || c.job.timeout_ms == 0 ||
               c.job.timeout_ms > TIMEOUT_MS_MAX) {
        call_error(call, "ERR this is no record of a job: use the command line of this version");
    } else if ((c.job.request.kind != JOB_REGION_RECOVER && call->group != owner->first_group) ||
               (!job_is_in_one_shard(&c.job) && node_is_in_further_shard(owner->node))) {
        call_error(call, "ERR the first group runs this job, and the first shard if it concerns all shards");
    } else if (!has_level(call, &c.job)) {
        call_error(call, ERROR_CHANGE_LATER,
                   job_level(&c.job) == LEVEL_JOBS ? "jobs need feature level 10 in all shards"
                                                   : "this job needs feature level 11 in all shards");
    } else {
        await_change(call, &c);
    }
}

void run_lockstep_job(struct call *call)
{
    int64_t id;

    if (call->argc == 3 && arg_is(call->argv[2], "list")) {
        list(call);
    } else if (call->argc == 4 && arg_is(call->argv[2], "submit")) {
        submit(call);
    } else if ((call->argc == 4 || (call->argc == 5 && arg_is(call->argv[4], "force"))) &&
               arg_is(call->argv[2], "cancel") && arg_integer(call->argv[3], &id)) {
        const struct job_cursor at = find(table_of(call), (uint64_t)id);
        await_change(call,
                     &(struct change){.job.id = (uint64_t)id,
                                      .group = node_group(call->session->owner->node, at.job != NULL ? at.group : 0),
                                      .is_forced = call->argc == 5,
                                      .make = cancel_cb});
    } else {
        call_error(call, "ERR LOCKSTEP JOB LIST | SUBMIT record | CANCEL id [FORCE]");
    }
}
