#include "cmd/lockstepd/control/balancer/job.h"

#include <stdio.h>

#include "base/levels.h"
#include "cmd/lockstepd/node/shards/calls.h"
#include "cmd/lockstepd/node/shards/list_check.h"
#include "cmd/lockstepd/util/wall_clock.h"
#include "cmd/topology/answer.h"
#include "consensus/plant.h"

/* An empty shard stays for this many election timeouts, so that the requests that it has taken can end. */
#define RETIRE_TIMEOUTS 4u

static uint64_t bit(unsigned shard)
{
    return (uint64_t)1 << shard;
}

static const char *name_of(const struct job *job, unsigned number)
{
    const struct shard *shard = shards_get(job->shards, number);

    return shard != NULL ? shard->name : "?";
}

void job_init(struct job *job, struct shard_poll *shard_poll, struct job *next, struct job *pilot)
{
    job->pilot = pilot;
    job->next = next;
    job->node = shards_node(shard_poll->directory);
    job->shards = shard_poll->directory;
    job->shard_poll = shard_poll;
}

void job_reset(struct job *job)
{
    job->has_plan = job->is_paused = false;
    job->whole = job->rest = (struct plan_rest){0};
    job->emptied_ms = 0;
    job->message[0] = '\0';
    for (struct job_attempt *a = job->attempts; a < job->attempts + STORE_SHARDS_MAX; a++) {
        a->failures = 0;
        a->next_ms = 0;
    }
}

/* --- Planning ----------------------------------------------------------------------------------------------------- */

/* True if one of these shards is not up. `message` then names it. */
static bool find_absent(const struct job *job, uint64_t shards, char message[GOAL_MESSAGE_BYTES])
{
    for (unsigned number = 0; number < STORE_SHARDS_MAX; number++) {
        if ((shards & bit(number)) != 0 && shards_get(job->shards, number) != NULL &&
            !shard_poll_is_up(job->shard_poll, number)) {
            (void)snprintf(message, GOAL_MESSAGE_BYTES, "shard %s %s", name_of(job, number),
                           shard_poll_of(job->shard_poll, number) == NULL ? "has no leader that answers"
                           : number == 0                                  ? "is still counting the keys of each slot"
                                                                          : "has not joined the cluster yet");
            return true;
        }
    }
    return false;
}

static bool has_open_attempt(const struct job *job)
{
    for (unsigned source = 0; source < STORE_SHARDS_MAX; source++) {
        if (job->attempts[source].is_open && shard_poll_is_up(job->shard_poll, source)) {
            return true;
        }
    }
    return false;
}

/* True if a plan can be made now; otherwise `message` says why not. A shard without slots may be down if it is to be
 * removed, or is not involved. While the first shard counts its keys, it reports all slots, but too few bytes. */
static bool can_plan(const struct job *job, const struct goal *goal, char message[GOAL_MESSAGE_BYTES])
{
    const bool is_settled =
        shard_poll_is_complete(job->shard_poll) && shard_poll_is_quiet(job->shard_poll) && !has_open_attempt(job);
    const uint64_t first = shard_poll_of(job->shard_poll, 0) != NULL ? bit(0) : 0;
    const uint64_t needed = goal->kind == GOAL_MOVE ? bit(goal->target) | first : ~goal->leaving;

    if (find_absent(job, is_settled ? needed : UINT64_MAX, message)) {
        return false;
    }
    (void)snprintf(message, GOAL_MESSAGE_BYTES, "%s", is_settled ? "" : "an earlier move has not ended yet");
    return is_settled;
}

static void pin(const struct job *job, const struct goal *goal, struct balance_input *input)
{
    const uint64_t time_ms = wall_clock_us() / 1000;
    const bool spares_moved =
        goal->kind == GOAL_AUTO && (goal->aim == AIM_MEMORY || (goal->aim == AIM_LOAD && !plan_has_empty_shard(input)));
    uint64_t epoch;

    input->pinned = (struct slot_set){0};
    input->is_auto_load = goal->kind == GOAL_AUTO && goal->aim == AIM_LOAD;
    for (unsigned slot = 0; slot < KEY_SLOTS; slot++) {
        (void)shards_owner(job->shards, slot, &epoch);
        if (goal->kind == GOAL_REMOVE || (spares_moved && plan_slot_rests(epoch, time_ms))) {
            slot_set_add(&input->pinned, slot);
        }
    }
    for (unsigned number = 0; number < STORE_SHARDS_MAX; number++) {
        input->shards[number].is_draining = (goal->leaving & bit(number)) != 0;
    }
}

enum job_planning job_plan(const struct job *job, const struct goal *goal, struct plan *plan,
                           char message[GOAL_MESSAGE_BYTES])
{
    struct balance_input *input = &job->shard_poll->input;

    if (goal->kind == GOAL_MOVE && shards_get(job->shards, goal->target) == NULL) {
        (void)snprintf(message, GOAL_MESSAGE_BYTES, "the target is no longer part of the cluster");
        return JOB_IMPOSSIBLE;
    }
    if (!can_plan(job, goal, message)) {
        return JOB_UNSURE;
    }
    pin(job, goal, input);
    if (goal->kind == GOAL_MOVE && !plan_give(input, &goal->slots, goal->target, plan)) {
        (void)snprintf(message, GOAL_MESSAGE_BYTES,
                       "shard %s has no room: these slots would fill more than 90 %% of its maxmemory",
                       name_of(job, goal->target));
        return JOB_IMPOSSIBLE;
    }
    if (goal->kind != GOAL_MOVE &&
        !plan_balance(input, goal->kind == GOAL_LOAD || goal->aim == AIM_LOAD ? PLAN_BY_LOAD : PLAN_BY_MEMORY, plan)) {
        (void)snprintf(message, GOAL_MESSAGE_BYTES,
                       "the other shards have no room: the data would fill more than 90 %% of their maxmemory");
        return JOB_IMPOSSIBLE;
    }
    return JOB_PLANNED;
}

static enum job_planning copy_plan(struct job *job)
{
    if (!job->pilot->has_plan || !shard_poll_is_complete(job->shard_poll)) {
        (void)find_absent(job, UINT64_MAX, job->message);
        return JOB_UNSURE;
    }
    job->plan = job->pilot->plan;
    return JOB_PLANNED;
}

/* --- Moves -------------------------------------------------------------------------------------------------------- */

static void begun_cb(void *ctx, struct reply_reader *reply)
{
    struct job_attempt *a = ctx;
    struct reply_element element = {.kind = REPLY_NULL};

    a->is_called = false;
    a->round = a->job->shard_poll->round;
    if (reply != NULL) {
        reply_next(reply, &element);
    }
    if (element.kind == REPLY_INTEGER) {
        a->epoch = (uint64_t)element.integer;
    } else if (element.kind == REPLY_ERROR) {
        (void)snprintf(a->why, sizeof a->why, "%.*s", (int)element.text.iov_len, (const char *)element.text.iov_base);
    } else {
        (void)snprintf(a->why, sizeof a->why, "the leader of the source has not answered");
    }
}

static void start(struct job *job, const struct plan_move *move)
{
    struct job_attempt *a = &job->attempts[move->source];
    char target[12], slots[SLOT_SET_TEXT_MAX];
    unsigned last;

    (void)snprintf(target, sizeof target, "%u", move->target);
    (void)slot_set_format(&move->slots, slots);
    const struct iovec argv[] = {arg_of(MOVE_SERVICE), arg_of(target), arg_of(slots)};
    a->job = job;
    a->target = move->target;
    a->epoch = 0;
    (void)slot_set_next_range(&move->slots, 0, &a->slot, &last);
    a->is_open = a->is_called = shard_call(job->shards, move->source, argv, 3, begun_cb, a);
}

static bool is_idle(const struct job *job, unsigned shard)
{
    return shard_poll_is_up(job->shard_poll, shard) &&
           job->shard_poll->shards[shard].report.numbers[REPORT_MOVE_STAGE] == STORE_MOVE_NONE;
}

/* Close the attempt of this source if the round shows its outcome. */
static void check_attempt(struct job *job, unsigned source, uint64_t now_ms)
{
    struct job_attempt *a = &job->attempts[source];
    const struct polled_shard *from = &job->shard_poll->shards[source];

    if (!a->is_open || a->is_called || a->round == job->shard_poll->round) {
        return;
    }
    if (shards_get(job->shards, source) == NULL || shards_get(job->shards, a->target) == NULL ||
        ((is_idle(job, source) || !shard_poll_is_up(job->shard_poll, source)) &&
         job->shard_poll->input.owner[a->slot] != source)) {
        a->is_open = false;
        a->failures = 0;
    } else if (is_idle(job, source) && slot_set_has(&from->slots, a->slot)) {
        a->is_open = false;
        a->failing_ms = a->failures == 0 ? now_ms : a->failing_ms;
        a->failures = shard_poll_is_up(job->shard_poll, a->target) ? a->failures + 1 : 0;
        a->next_ms = now_ms + plan_backoff_ms(a->failures);
        if (a->epoch != 0) {
            const bool is_told = a->epoch == from->report.numbers[REPORT_ABORTED_EPOCH];
            (void)snprintf(a->why, sizeof a->why, "%s",
                           is_told ? from->report.aborted_why : "the leader of the source has changed");
        }
    }
}

/* Returns the shards that can't begin a move now. */
static uint64_t find_busy(const struct job *job, uint64_t now_ms)
{
    uint64_t busy = 0;

    for (unsigned shard = 0; shard < STORE_SHARDS_MAX; shard++) {
        const struct job_attempt *a = &job->attempts[shard];
        busy |= a->is_open ? bit(shard) | bit(a->target) : 0;
        busy |= !is_idle(job, shard) || now_ms < a->next_ms ? bit(shard) : 0;
    }
    return busy;
}

/* Returns the next job whose moves `job` starts together with those of `at`, or NULL if there is none. */
static struct job *next_joint_job(const struct job *job, const struct job *at)
{
    struct job *next = at->next;

    while (next != NULL && next->pilot != job) {
        next = next->next;
    }
    return next;
}

/* Returns the shards in which this merge group has not merged the last move, or has other slots than job.pilot's
 * group. */
static uint64_t find_unmerged(const struct job *job)
{
    uint64_t unmerged = 0;

    for (unsigned shard = 0; shard < STORE_SHARDS_MAX && job->pilot != NULL; shard++) {
        const struct polled_shard *own = shard_poll_of(job->shard_poll, shard),
                                  *pilots = shard_poll_of(job->pilot->shard_poll, shard);
        if (own != NULL && pilots != NULL &&
            (own->report.numbers[REPORT_IS_RESYNCING] != 0 ||
             memcmp(&own->slots, &pilots->slots, sizeof own->slots) != 0)) {
            unmerged |= bit(shard);
        }
    }
    return unmerged;
}

static void start_next(struct job *job, uint64_t now_ms)
{
    const struct balance_input *input = &job->shard_poll->input;
    struct plan_move move;
    uint64_t busy = 0;

    for (const struct job *at = job; at != NULL; at = next_joint_job(job, at)) {
        busy |= find_busy(at, now_ms) | find_unmerged(at);
    }
    while (plan_next_move(input, &job->plan, busy, &move)) {
        /* Keys that an earlier move has left at the target take memory, and may be in these slots. */
        uint64_t leftovers = 0;
        for (const struct job *at = job; at != NULL; at = next_joint_job(job, at)) {
            leftovers += at->shard_poll->shards[move.target].report.numbers[REPORT_LEFTOVER_KEYS];
        }
        for (struct job *at = job; at != NULL && leftovers == 0; at = next_joint_job(job, at)) {
            start(at, &move);
            busy |= bit(move.source);
        }
        busy |= bit(move.target);
    }
}

bool job_has_ended_moves(struct job *job, uint64_t now_ms)
{
    for (unsigned source = 0; source < STORE_SHARDS_MAX; source++) {
        check_attempt(job, source, now_ms);
    }
    return shard_poll_is_quiet(job->shard_poll) && !has_open_attempt(job);
}

void job_align(struct job *job, const struct plan *plan, uint64_t now_ms)
{
    struct plan_move move;

    for (uint64_t busy = find_busy(job, now_ms); plan_next_move(&job->shard_poll->input, plan, busy, &move);) {
        start(job, &move);
        busy |= bit(move.source) | bit(move.target);
    }
}

static enum plan_cause cause_of(const char *why)
{
    const enum answer_kind kind = answer_of_error(why, strlen(why));

    return kind == ANSWER_NO_MEMORY      ? PLAN_NO_MEMORY
           : kind == ANSWER_CLOCKS_APART ? PLAN_CLOCKS_APART
                                         : PLAN_OTHER_CAUSE;
}

unsigned job_memory_failures(const struct job *job, unsigned source)
{
    const struct job_attempt *a = &job->attempts[source];

    return a->failures > 0 && cause_of(a->why) == PLAN_NO_MEMORY ? a->failures : 0;
}

static enum job_state go_on(struct job *job, uint64_t now_ms)
{
    for (unsigned source = 0; source < STORE_SHARDS_MAX; source++) {
        const struct job_attempt *a = &job->attempts[source];
        if (a->failures == 0) {
            continue;
        }
        (void)snprintf(job->message, sizeof job->message, "a move from shard %s to shard %s has failed %u time%s: %s",
                       name_of(job, source), name_of(job, a->target), a->failures, a->failures > 1 ? "s" : "", a->why);
        const enum plan_retry retry = plan_retry(a->failures, now_ms - a->failing_ms, cause_of(a->why));
        if (retry == PLAN_GIVE_UP && !a->is_open) {
            return JOB_FAILED;
        }
        job->is_paused |= retry != PLAN_RETRY && !a->is_open;
    }
    if (!job_follows(job)) {
        start_next(job, now_ms);
    }
    if (job->message[0] == '\0' && find_unmerged(job) != 0) {
        (void)snprintf(job->message, sizeof job->message, "the regions are merging the last move");
    }
    job->is_paused |= find_absent(job, UINT64_MAX, job->message);
    return JOB_WORKING;
}

/* --- The end ------------------------------------------------------------------------------------------------------ */

static uint64_t find_listed(const struct job *job, uint64_t shards)
{
    for (unsigned number = 0; number < STORE_SHARDS_MAX; number++) {
        shards &= shards_get(job->shards, number) != NULL ? UINT64_MAX : ~bit(number);
    }
    return shards;
}

/* How long an empty shard stays before it is retired. A leader that does not answer may not know of the removal, and
 * may publish until its lease ends, by a slower clock. */
static uint64_t notice_ms(const struct job *first, unsigned number)
{
    const uint64_t ms =
        (uint64_t)RETIRE_TIMEOUTS * replica_election_timeout_ms(group_replica(node_first_group(first->node)));

    for (const struct job *job = first; job != NULL; job = job->next) {
        if (shard_poll_of(job->shard_poll, number) == NULL) {
            return ms + LIST_LEASE_MS * 5 / 4;
        }
    }
    return ms;
}

/* A shard without slots commits nothing. But until the others have finished the batches that it has coordinated, only
 * it knows their outcomes. Returns NULL if each other shard has only batches that are younger than `age_ms`. */
static const char *check_batches(const struct job *first, uint64_t leaving, uint64_t age_ms)
{
    for (const struct job *job = first; job != NULL && !PLANT(PLANT_RETIRES_COORDINATOR); job = job->next) {
        for (unsigned number = 0; number < STORE_SHARDS_MAX; number++) {
            const struct shard *shard = shards_get(job->shards, number);
            const struct polled_shard *polled = shard_poll_of(job->shard_poll, number);
            if (shard == NULL || (leaving & bit(number)) != 0 || shard->level < LEVEL_ONE_SHOT) {
                continue;
            }
            if (polled == NULL || polled->report.numbers[REPORT_OLDEST_BATCH_MS] >= age_ms) {
                return "another shard may still need it to finish a transaction: see `lockstep status`";
            }
        }
    }
    return NULL;
}

/* Retires one shard at a time, so that it is known which one is the last. */
enum job_state job_retire(struct job *job, const struct goal *goal, uint64_t now_ms)
{
    const uint64_t leaving = find_listed(job, goal->leaving);

    if (leaving == 0) {
        return JOB_DONE;
    }
    const unsigned number = (unsigned)__builtin_ctzll(leaving);

    job->emptied_ms = job->emptied_ms != 0 && shards_get(job->shards, number)->is_draining ? job->emptied_ms : now_ms;
    const uint64_t empty_ms = now_ms - job->emptied_ms;
    const bool is_due = empty_ms >= notice_ms(job, number);
    const char *error = is_due ? check_batches(job, leaving, empty_ms / 2) : NULL;
    error = is_due && error == NULL ? shards_retire(job->shards, number) : error;
    (void)snprintf(job->message, sizeof job->message, "shard %s is empty, and %s%s", name_of(job, number),
                   error != NULL ? "can't be retired yet: " : "is being retired", error != NULL ? error : "");
    return JOB_WORKING;
}

enum job_state job_step(struct job *job, const struct goal *goal, uint64_t now_ms)
{
    const uint64_t leaving = find_listed(job, goal->leaving);

    job->message[0] = '\0';
    job->is_paused = false;
    if (!shards_are_on(node_shards(job->node)) || (goal->kind == GOAL_REMOVE && leaving == 0)) {
        return JOB_DONE;
    }
    const bool has_ended_moves = job_has_ended_moves(job, now_ms);
    if (!job->has_plan) {
        const enum job_planning planning =
            job_follows(job) ? copy_plan(job) : job_plan(job, goal, &job->plan, job->message);
        if (planning != JOB_PLANNED) {
            job->is_paused = planning == JOB_UNSURE;
            return planning == JOB_UNSURE ? JOB_WORKING : JOB_FAILED;
        }
        job->has_plan = true;
        job->planned_ms = now_ms;
        job->whole = plan_rest(&job->shard_poll->input, &job->plan);
    }
    job->rest = plan_rest(&job->shard_poll->input, &job->plan);
    if (job->rest.slots > 0 || !has_ended_moves || find_unmerged(job) != 0) {
        return go_on(job, now_ms);
    }
    return JOB_DONE;
}
