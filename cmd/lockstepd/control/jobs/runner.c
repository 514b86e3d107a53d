/* The stages of a round:
 *
 *   SURVEY --> RECORD --> CONFIRM --> ACT
 *                ^           |         |
 *                +-----------|---------+
 *                            v
 *                           end
 *
 * The planner's state is committed, and leadership is confirmed, before each action. A round ends at once if this node
 * no longer leads, or if somebody else has changed the job.
 *
 * The rounds of different jobs overlap, so that a node that hangs delays only the jobs that wait for it. A round ends
 * before an action that conflicts with what another job has done since the survey. */
#include "cmd/lockstepd/control/jobs/runner.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "cmd/topology/record.h"
#include "consensus/plant.h"

#define POLL_MS 5u
/* The pause between the rounds of a job that has made no progress for IDLE_S. */
#define IDLE_ROUND_MS 1000u
#define IDLE_S 5u

enum stage { POLL_NODES, RECORD, CONFIRM, ACT, END };

struct job_round {
    struct job_runner *runner;
    struct list link;
    struct timeout timeout;
    enum stage stage;
    struct job job; /* as it is recorded, or is about to be */
    unsigned group, shard;
    uint64_t term;
    /* The calls of this stage: one to each node, or the single action. */
    uint64_t first_number, until_ms;
    uint32_t unanswered; /* a bit for each call */
    char reply[ANSWER_TEXT_BYTES];
    bool has_action;
    struct read_barrier barrier;
    bool has_missed_restart; /* another job may have restarted a node since this round began */
    char blocked[100], restart_blocked[100];
    struct cluster_view view;
    struct cluster_node nodes[REPLICA_SERVERS_MAX];
    struct plan plan;
};

static uint64_t now_ms(const struct job_runner *j)
{
    return uv_now(j->calls.loop);
}

static void wake_at(struct job_round *r, uint64_t at_ms)
{
    timeout_set(r->runner->calls.timeouts, &r->timeout, at_ms);
}

/* Returns the round after `r`, or the first one if `r` is NULL. Returns NULL after the last. */
static struct job_round *next_round(const struct job_runner *j, const struct job_round *r)
{
    struct list *link = r != NULL ? r->link.next : j->rounds.next;

    return link != &j->rounds ? LIST_OWNER(link, struct job_round, link) : NULL;
}

/* --- Calls -------------------------------------------------------------------------------------------------------- */

static void call_nodes(struct job_round *r, const struct cluster_node *nodes, unsigned n,
                       const struct plan_action *action)
{
    struct job_runner *j = r->runner;

    r->first_number = j->next_number;
    r->until_ms = now_ms(j) + action->timeout_ms;
    r->unanswered = (1u << n) - 1;
    (void)snprintf(r->reply, sizeof r->reply, "!the node does not answer");
    for (unsigned i = 0; i < n; i++) {
        const struct job_call call = {{r->shard, nodes[i].member.id},
                                      j->next_number++,
                                      r->stage == ACT ? nodes[i].status.process : 0,
                                      r->job.id,
                                      action};
        if (!job_calls_send(&j->calls, &call)) {
            r->unanswered &= ~(1u << i);
        }
    }
}

static bool awaits(const struct job_round *r, uint64_t number)
{
    return number - r->first_number < REPLICA_SERVERS_MAX && (r->unanswered >> (number - r->first_number) & 1) != 0;
}

static void answered_cb(void *ctx, uint64_t number, struct iovec reply)
{
    struct job_runner *j = ctx;
    struct job_round *r = next_round(j, NULL);
    const char *text = reply.iov_base, *end = memchr(text, '\r', reply.iov_len);

    while (r != NULL && !awaits(r, number)) {
        r = next_round(j, r);
    }
    if (r == NULL || end == NULL) {
        return;
    }
    const uint64_t i = number - r->first_number;
    r->unanswered &= ~(1u << i);
    (void)snprintf(r->reply, sizeof r->reply, "%.*s", (int)(end - text), text);
    if (r->stage == POLL_NODES) {
        struct cluster_node *node = &r->nodes[i];
        node->up = text[0] == '$' &&
                   node_status_parse(end, reply.iov_len - (size_t)(end - text), &node->status, node->error) &&
                   node->status.id == node->member.id;
    }
    wake_at(r, now_ms(j));
}

/* --- The survey --------------------------------------------------------------------------------------------------- */

static void poll_send(struct job_round *r)
{
    const struct plan_action status = {.words = {"STATUS"}, .n_words = 1, .timeout_ms = r->job.timeout_ms};

    call_nodes(r, r->nodes, r->view.n, &status);
}

/* Returns the lowest-numbered shard from `number` on, or 0 if there is none. */
static unsigned shard_from(const struct job_runner *j, uint64_t number)
{
    while (number < STORE_SHARDS_MAX && shards_get(node_shards(j->calls.node), (unsigned)number) == NULL) {
        number++;
    }
    return number < STORE_SHARDS_MAX ? (unsigned)number : 0;
}

/* Starts polling the nodes of the job's shard. If that shard was removed, polls this node's shard instead. */
static void poll_begin(struct job_round *r)
{
    struct job_runner *j = r->runner;
    const struct shards *shards = node_shards(j->calls.node);
    struct replica_info info;

    r->shard =
        r->job.shard != 0 && shard_from(j, r->job.shard) == r->job.shard ? (unsigned)r->job.shard : shards_own(shards);
    const struct shard *shard = shards_get(shards, r->shard);
    const bool is_own = r->shard == shards_own(shards);
    replica_info(group_replica(node_group(j->table.node, r->group)), &info);
    r->view = (struct cluster_view){.nodes = r->nodes, .n = is_own ? info.n_servers : shard->n_members};
    (void)snprintf(r->view.shard, sizeof r->view.shard, "%s", is_own ? "" : shard->name);
    for (unsigned i = 0; i < r->view.n; i++) {
        r->nodes[i].member.id = is_own ? info.servers[i].id : shard->members[i].id;
    }
    poll_send(r);
}

/* Ends a poll. If the first group's leader, which knows the members best, reports other members than were polled, this
 * polls those and returns false. */
static bool poll_end(struct job_round *r)
{
    struct job_runner *j = r->runner;

    for (unsigned i = 0; i < r->view.n; i++) {
        if ((r->unanswered >> i & 1) != 0) {
            job_calls_reroute(&j->calls, r->nodes[i].member.id);
        }
    }
    cluster_view_derive(&r->view);
    if (r->view.leader == NULL || r->view.leader->status.n_members > REPLICA_SERVERS_MAX) {
        return true;
    }
    const struct node_status *leader = &r->view.leader->status;
    bool is_same = leader->n_members == r->view.n;
    for (r->view.n = 0; r->view.n < leader->n_members; r->view.n++) {
        is_same = is_same && r->nodes[r->view.n].member.id == leader->members[r->view.n].id;
        r->nodes[r->view.n].member = leader->members[r->view.n];
    }
    if (!is_same) {
        for (unsigned i = 0; i < r->view.n; i++) {
            r->nodes[i].up = false;
        }
        poll_send(r);
    }
    return is_same;
}

/* --- A round ------------------------------------------------------------------------------------------------------ */

/* Adds what other jobs forbid now. A recovery yields to nothing: the node that another job awaits may be among the lost
 * ones. */
static struct plan_input input_of(struct job_round *r)
{
    struct job_runner *j = r->runner;
    struct plan_input input = {.view = &r->view, .next_shard = shard_from(j, r->job.shard + 1)};

    for (struct job_cursor at = {0}; job_table_next(&j->table, &at) && !PLANT(PLANT_JOBS_OVERLAP);) {
        const struct job *other = at.job;
        if (other->id == r->job.id || other->state != JOB_RUNNING || r->job.request.kind == JOB_REGION_RECOVER) {
            continue;
        }
        if (job_yields_to(&r->job, other)) {
            (void)snprintf(r->blocked, sizeof r->blocked, "job %" PRIu64 " (%s) comes first", other->id,
                           job_kinds[other->request.kind]);
            input.blocked = r->blocked;
        }
        if (job_restarts_node(other)) {
            (void)snprintf(r->restart_blocked, sizeof r->restart_blocked, "job %" PRIu64 " (%s) restarts a node",
                           other->id, job_kinds[other->request.kind]);
            input.restart_blocked = r->restart_blocked;
        }
    }
    return input;
}

/* True if the planner has chosen its action from facts that another job has since changed. */
static bool conflicts(struct job_round *r)
{
    const struct plan_input now = input_of(r);
    const struct job *next = &r->plan.job;

    return (next->is_committed && now.blocked != NULL) ||
           (next->restarting != 0 && (now.restart_blocked != NULL || r->has_missed_restart));
}

/* Proposes the planner's state, if that has changed. */
static enum stage record(struct job_round *r)
{
    struct job_runner *j = r->runner;
    struct job next = r->plan.job;
    char before[JOB_RECORD_BYTES], after[JOB_RECORD_BYTES];

    next.version = r->job.version;
    next.progress_s = r->job.progress_s;
    r->barrier = read_barrier_begin(node_group(j->table.node, r->group));
    if (job_record_write(&r->job, before) && job_record_write(&next, after) && strcmp(before, after) == 0) {
        return CONFIRM;
    }
    if (next.state != r->job.state || next.phase != r->job.phase || strcmp(next.text, r->job.text) != 0) {
        next.progress_s = (uint64_t)time(NULL);
        node_log(j->table.node, 2, "job %" PRIu64 " (%s): %s%s%s", next.id, job_kinds[next.request.kind],
                 next.state == JOB_RUNNING ? plan_phase_name(&next) : job_states[next.state],
                 job_public_text(&next)[0] != '\0' ? ": " : "", job_public_text(&next));
    }
    next.progress_s = next.shard != r->job.shard ? (uint64_t)time(NULL) : next.progress_s;
    r->job = next;
    return job_table_write(&j->table, r->group, &r->job) ? CONFIRM : END;
}

/* True if the table has the runner's own proposal. If that was lost, another change may have the same version. */
static bool is_recorded(const struct job_round *r)
{
    const struct job_runner *j = r->runner;
    struct job_cursor at = {0};

    while (job_table_next(&j->table, &at) && (at.group != r->group || at.job->id != r->job.id)) {
    }
    return at.job != NULL && at.job->version == r->job.version && at.job->state == r->job.state &&
           strcmp(at.job->token, r->job.token) == 0;
}

/* Advances the round by one stage. Returns false if the current stage has to wait. */
static bool step(struct job_round *r)
{
    struct job_runner *j = r->runner;
    struct group *group = node_group(j->table.node, r->group);

    if (r->stage == POLL_NODES || r->stage == ACT) {
        if ((r->unanswered != 0 && now_ms(j) < r->until_ms) || (r->stage == POLL_NODES && !poll_end(r))) {
            return false;
        }
        if (r->stage == POLL_NODES) {
            const struct plan_input input = input_of(r);
            plan_begin(&r->plan, &r->job, &input);
        } else {
            plan_answer(&r->plan, r->reply);
        }
        r->unanswered = 0;
        r->has_action = plan_continue(&r->plan);
        r->stage = RECORD;
        return true;
    }
    if (!job_table_may_write(&j->table, r->group)) {
        return false;
    }
    if (!is_recorded(r) || (r->stage == CONFIRM && !r->has_action)) {
        r->stage = END;
    } else if (r->stage == RECORD) {
        r->stage = r->has_action && conflicts(r) ? END : record(r);
    } else if (read_barrier_is_passed(&r->barrier, group)) {
        r->stage = ACT;
        call_nodes(r, r->plan.action.node, 1, &r->plan.action);
    } else {
        return false;
    }
    return true;
}

static void end_round(struct job_round *r)
{
    struct job_runner *j = r->runner;

    timeout_clear(j->calls.timeouts, &r->timeout);
    list_remove(&r->link);
    for (struct job_round *other = next_round(j, NULL); other != NULL; other = next_round(j, other)) {
        other->has_missed_restart |= job_restarts_node(&r->job) && other->job.request.kind != JOB_REGION_RECOVER;
    }
    free(r);
}

static void advance_cb(struct timeout *timeout)
{
    struct job_round *r = LIST_OWNER(timeout, struct job_round, timeout);
    struct job_runner *j = r->runner;
    struct group *group = node_group(j->table.node, r->group);

    job_table_refresh(&j->table);
    if (!replica_is_leader(group_replica(group)) || replica_term(group_replica(group)) != r->term ||
        group_is_retired(group)) {
        r->stage = END;
    }
    while (r->stage != END && step(r)) {
    }
    if (r->stage != END) {
        wake_at(r, now_ms(j) + POLL_MS);
    } else {
        end_round(r);
    }
}

static bool has_round(const struct job_runner *j, const struct job *job)
{
    const struct job_round *r = next_round(j, NULL);

    while (r != NULL && (r->job.id != job->id || r->job.request.kind != job->request.kind)) {
        r = next_round(j, r);
    }
    return r != NULL;
}

/* Jobs are served round-robin, in the order of their ids. */
static struct job_cursor next_due(struct job_runner *j)
{
    struct job_cursor due = {0};

    for (struct job_cursor at = {0}; job_table_next(&j->table, &at);) {
        if (at.job->state == JOB_RUNNING && !has_round(j, at.job) &&
            (now_ms(j) >= j->next_round_ms || (uint64_t)time(NULL) < at.job->progress_s + IDLE_S) &&
            (due.job == NULL || at.job->id - j->last_id - 1 < due.job->id - j->last_id - 1) &&
            job_table_may_write(&j->table, at.group)) {
            due = at;
        }
    }
    return due;
}

static void tick_cb(void *ctx)
{
    struct job_runner *j = ctx;

    job_table_refresh(&j->table);
    if (sessions_restarts(j->calls.sessions) || shards_are_behind(node_shards(j->calls.node))) {
        return;
    }
    const struct job_cursor due = next_due(j);
    struct job_round *r = due.job != NULL ? calloc(1, sizeof *r) : NULL;
    if (r == NULL) {
        return;
    }
    j->last_id = due.job->id;
    if ((uint64_t)time(NULL) >= due.job->progress_s + IDLE_S) {
        j->next_round_ms = now_ms(j) + IDLE_ROUND_MS;
    }
    r->runner = j;
    r->timeout.fired = advance_cb;
    list_push(&j->rounds, &r->link);
    r->job = *due.job;
    r->group = due.group;
    r->term = replica_term(group_replica(node_group(j->table.node, due.group)));
    poll_begin(r);
    wake_at(r, now_ms(j));
}

/* --- Life --------------------------------------------------------------------------------------------------------- */

static void stop_cb(void *ctx)
{
    struct job_runner *j = ctx;

    for (struct job_round *r = next_round(j, NULL), *next; r != NULL; r = next) {
        next = next_round(j, r);
        end_round(r);
    }
    job_calls_stop(&j->calls);
}

static void free_cb(void *ctx)
{
    struct job_runner *j = ctx;

    job_table_fini(&j->table);
    free(j);
}

static bool frame_cb(void *ctx, struct shard_peer from, const uint8_t *frame, size_t len)
{
    return job_calls_receive(&((struct job_runner *)ctx)->calls, NULL, from,
                             (struct iovec){(void *)(uintptr_t)frame, len});
}

struct job_runner *job_runner_attach(struct sessions *sessions)
{
    struct job_runner *j = calloc(1, sizeof *j);

    if (j == NULL) {
        return NULL;
    }
    j->table.node = sessions->node;
    j->calls = (struct job_calls){.node = sessions->node,
                                  .loop = sessions->loop,
                                  .timeouts = &sessions->timeouts,
                                  .sessions = sessions,
                                  .answered = answered_cb,
                                  .ctx = j};
    j->next_number = now_ms(j) << 20; /* replies to an earlier process may still arrive */
    list_init(&j->rounds);
    j->module = (struct shards_module){
        .ctx = j, .channel = SHARD_CHANNEL_JOBS, .frame = frame_cb, .tick = tick_cb, .stop = stop_cb, .free = free_cb};
    job_calls_init(&j->calls);
    shards_attach(sessions->shards, &j->module);
    return j;
}
