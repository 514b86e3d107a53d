#include "cmd/lockstepd/executor/writes/write.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/executor/internal.h"
#include "cmd/lockstepd/executor/transactions/state.h"
#include "cmd/lockstepd/executor/writes/rerun.h"
#include "cmd/lockstepd/executor/writes/request_ids.h"
#include "cmd/lockstepd/executor/writes/substitute.h"
#include "store/merge.h"
#include "store/script.h"

/* Deadlines of keys are compared with the cluster time, which may run a little faster or slower than the timer: so the
 * timer is never set further ahead than this. */
#define TICK_WAIT_MS_MAX 60000u

/* --- Filling ------------------------------------------------------------------------------------------------------ */

/* Move the open batch to the queue. */
static void close_open(struct writes *w)
{
    assert(w->open != NULL);
    list_push(&w->queue, &w->open->link);
    w->open = NULL;
}

/* Opens a new batch. Returns false if memory is exhausted. */
static bool open_batch(struct executor *ex)
{
    if (ex->writes.open == NULL) {
        ex->writes.open = batch_new(ex);
    }
    return ex->writes.open != NULL;
}

/* Add to the open batch, or to a new one if that is full. */
static enum store_status add(struct executor *ex, struct exec_request *request, const struct store_request *in)
{
    struct writes *w = &ex->writes;
    enum store_status status = STORE_FULL;
    size_t bytes = 0;

    while (status == STORE_FULL) { /* an empty batch is never full */
        if (!open_batch(ex)) {
            return STORE_NO_MEMORY;
        }
        struct exec_batch *batch = w->open;
        const size_t before = batch->bytes;
        const bool is_full =
            batch->commands.count + batch->tags + (request->tag != NULL) >= STORE_REQUEST_IDS_RECORDS_MAX ||
            (batch->commands.count > 0 && (batch->commands.len >= ex->config.batch_bytes_max ||
                                           (exec_cost_in_window_ns(request->cost) > 0 &&
                                            batch->work_ns + request->cost.ns > scheduler_batch_ns(&ex->scheduler))));
        status = is_full ? STORE_FULL : batch_add(batch, request, in);
        bytes = batch->bytes - before;
        if (status == STORE_FULL) {
            close_open(w);
        }
    }
    w->queue_bytes += bytes;
    if (list_empty(&w->open->requests)) {
        batch_free(w->open); /* don't propose an empty entry */
        w->open = NULL;
    }
    return status;
}

/* Returns the error for a refused write. With a full disk, a script gets -UNKNOWN: there is no way to look up whether
 * an earlier attempt ran. */
static enum error_code refusal_of(const struct store_request *in, enum error_code error)
{
    return error == ERROR_CODE(ERROR_NOSPACE) && store_request_has_script(in) ? ERROR_CODE(ERROR_UNKNOWN) : error;
}

/* Admission control: returns an error if memory or disk space is lacking. But if the refused write has a substitute,
 * this succeeds, and points `*in` to that. */
static enum error_code admit(struct executor *ex, const struct store_request **in, union substitute *substitute,
                             struct admitted *admitted)
{
    const struct writes *w = &ex->writes;

    if (w->queue_bytes < w->admission.plenty_bytes && !admission_has_growth_rule(*in) &&
        replica_accepts_growth(ex->replica)) {
        return ERROR_NONE;
    }
    if ((*in)->command != NULL && (*in)->command->id == COMMAND_ID_MERGE) {
        return ERROR_NONE; /* another region has acknowledged the write. The merger checks that it fits */
    }
    const enum error_code error = admission_check(ex, *in, admitted);
    const bool is_refused = error != ERROR_NONE && error != ERROR_CODE(ERROR_TRYAGAIN);
    const struct store_request *instead = is_refused
                                              ? substitute_init(substitute, *in, admission_error_text(error, admitted),
                                                                replica_feature_level(ex->replica))
                                              : NULL;
    if (instead != NULL) {
        *in = instead;
        return ERROR_NONE;
    }
    return refusal_of(*in, error);
}

static bool awaits_allowance(struct executor *ex, const struct exec_request *request)
{
    queue_keep_requests(request->session); /* it may be held back after its client has gone */
    return request->history.is_held_back && !allowance_is_raised(ex);
}

enum exec_outcome write_submit(struct executor *ex, struct exec_request *request, const struct store_request *in)
{
    union substitute substitute;
    struct admitted admitted = {.needed_bytes = request->history.needed_bytes};

    if (request->tag != NULL && !in_doubt_admit(ex, request->tag)) {
        queue_report(request, EXEC_TUNNEL_CLOSED);
        return EXEC_TAKEN;
    }
    if (in->command != NULL && (in->command->flags & COMMAND_SCRIPT) != 0 &&
        scripts_answer_immediately(ex, request, in)) {
        return EXEC_TAKEN;
    }
    const bool is_sharded = transactions_are_on(ex);
    const bool takes_lane = is_sharded && request->reach == EXEC_REACH_ONE_SHOT;
    enum exec_outcome park_reason = is_sharded ? blocked_writes_check(ex, request, in) : EXEC_UNDECIDED;
    park_reason = takes_lane && park_reason == EXEC_UNDECIDED ? lanes_check(ex, request, in) : park_reason;
    if (park_reason != EXEC_UNDECIDED) {
        return park_reason;
    }
    if (ex->writes.allowance.bytes != 0 && awaits_allowance(ex, request)) {
        return EXEC_NOT_READY;
    }
    admitted.takes_turns = !exec_is_of_node(request);
    const enum error_code error = is_sharded && exec_reach_crosses(request->reach)
                                      ? admission_check_across(ex, in)
                                      : admit(ex, &in, &substitute, &admitted);
    if (error == ERROR_CODE(ERROR_TRYAGAIN) && request->session != &ex->own) {
        /* Park the request. The node's own commands are refused instead, since evictions would wait behind them. */
        return EXEC_NOT_READY;
    }
    if (error != ERROR_NONE) {
        allowance_forget(ex, request);
        queue_refuse(request, admission_error_text(error, &admitted));
        return EXEC_TAKEN;
    }
    request->write.is_measured = admitted.is_measured;
    request->write.growth = admitted.growth;
    if (request->history.is_held_back && !batch_needs_speculation(request, in)) {
        allowance_forget(ex, request); /* its worst case fits now, and is reserved */
    }
    if (admitted.is_measured || writes_are_full(ex) ||
        !scheduler_passes(&ex->scheduler, request, admitted.growth.bytes)) {
        if (admitted.is_measured) {
            queue_keep_requests(request->session); /* it may be parked after its client has gone */
        }
        const enum exec_outcome wait_reason = scheduler_admit(ex, request, in, admitted.growth.bytes);
        if (wait_reason != EXEC_UNDECIDED) {
            return wait_reason;
        }
    }
    const enum store_status status = takes_lane ? lanes_add(ex, request, in) : add(ex, request, in);
    if (status == STORE_FULL) {
        return EXEC_LANE_BUSY;
    }
    if (status != STORE_OK) {
        queue_refuse(request, status == STORE_NO_MEMORY ? ERROR_NO_MEMORY
                              : status == STORE_TOO_BIG ? ERROR_TOO_BIG
                                                        : ERROR_REFUSED);
        return EXEC_TAKEN;
    }
    if (!list_empty(&request->session->reads)) {
        reads_piggyback(request); /* the waiting reads must not see this command */
    }
    if (ex->added != NULL) {
        ex->added(ex->added_ctx, ex, in);
    }
    exec_drop_record(request); /* the entry holds the command. `in` may borrow from the record */
    return EXEC_TAKEN;
}

void executor_on_added(struct executor *ex, executor_added_cb *added, void *ctx)
{
    ex->added = added;
    ex->added_ctx = ctx;
}

/* --- Proposing ---------------------------------------------------------------------------------------------------- */

static void note_proposed(struct executor_stats *stats, unsigned count)
{
    stats->batches++;
    stats->batched_commands += count;
    stats->batch_commands_last = count;
    if (count > stats->batch_commands_max) {
        stats->batch_commands_max = count;
    }
    stats->batch_commands_ewma += ((double)count - stats->batch_commands_ewma) / 16;
}

static void unknown_cb(struct proposal *proposal)
{
    struct exec_batch *batch = proposal->data;

    assert(batch->executor->writes.group_commit.entries > 0);
    group_commit_lost(&batch->executor->writes.group_commit, batch->clients);
    batch_lose(batch);
}

/* Propose a batch that has left the queue, or fail it. Returns false if the replica is busy: try again later. */
static bool propose_one(struct executor *ex, struct exec_batch *batch)
{
    assert(ex->scripts.batch != batch);
    assert(ex->writes.open != batch);
    if (!batch_seal(batch, replica_cluster_time(ex->replica), replica_feature_level(ex->replica))) {
        batch_fail(batch, ERROR_CODE(ERROR_NO_MEMORY));
        return true;
    }
    void **data = batch->effects != NULL ? &batch->effects : &batch->data;
    size_t *data_len = batch->effects != NULL ? &batch->effects_len : &batch->len;
    if (ex->config.settings.compresses && batch->effects_sent == 0) {
        store_entry_compress(data, data_len);
    }
    const size_t records = *data_len;
    const size_t len = batch->effects_sent == 0 ? request_ids_add_to_batch(batch, data, records) : records;
    if (len == 0) {
        batch_fail(batch, ERROR_CODE(ERROR_NO_MEMORY));
        return true;
    }
    batch->proposal.unknown = unknown_cb;
    const enum replica_status status = records > ex->config.entry_bytes_max
                                           ? scripts_propose_parts(ex, batch, len)
                                           : replica_propose(ex->replica, *data, len, &batch->proposal);
    if (status != REPLICA_OK && batch->effects_sent == 0) {
        store_entry_strip_request_ids(*data);
    }
    switch (status) {
    case REPLICA_OK:
        batch->proposed = true;
        batch->entry_len = len;
        pipelining_proposed(batch);
        ex->writes.rule_changes += batch->changes_rules;
        admission_proposed(ex, batch);
        timing_proposed(ex, batch);
        group_commit_proposed(&ex->writes.group_commit, batch->clients, exec_now_us(ex));
        note_proposed(&ex->stats, batch->count);
        return true;
    case REPLICA_BUSY:
        return false;
    case REPLICA_NO_SPACE:
        batch_fail(batch, ERROR_CODE(ERROR_NOSPACE));
        return true;
    case REPLICA_TOO_BIG:
        batch_fail(batch, ERROR_CODE(ERROR_TOO_BIG));
        return true;
    default:
        batch_route_again(batch);
        return true;
    }
}

void writes_propose_time(struct executor *ex, uint64_t time_ms, unsigned level)
{
    struct exec_batch *tick = batch_new(ex);

    if (tick == NULL) {
        return;
    }
    tick->number = 0; /* it overtakes queued batches, which must not count as applied with it */
    if (store_batch_seal(&tick->commands, time_ms, level, &tick->effects, &tick->effects_len) != STORE_OK ||
        !propose_one(ex, tick)) {
        batch_free(tick);
    }
}

/* As propose_one, after the scripts of the batch have run. */
static bool run_and_propose(struct executor *ex, struct exec_batch *batch)
{
    const bool has_begun = batch->effects != NULL || ex->scripts.batch == batch;

    if (!has_begun && !batch_replace_expired_idmp(batch)) {
        return false;
    }
    if (!has_begun && reclaims_block_batch(ex, batch)) {
        scripts_fail(ex, &(struct store_failure){.kind = STORE_FAILURE_AGAIN});
        return false;
    }
    return (batch->scripts == 0 || scripts_run(ex, batch)) && propose_one(ex, batch);
}

/* Removes and returns the oldest batch of the queue, or NULL if the queue is empty. */
static struct exec_batch *queue_take(struct writes *w)
{
    if (list_empty(&w->queue)) {
        return NULL;
    }
    struct exec_batch *batch = LIST_OWNER(w->queue.next, struct exec_batch, link);
    assert(!batch->proposed);
    assert(w->queue_bytes >= batch->bytes);
    list_remove(&batch->link);
    w->queue_bytes -= batch->bytes;
    return batch;
}

static void queue_put_back(struct writes *w, struct exec_batch *batch)
{
    assert(!batch->proposed);
    list_push(w->queue.next, &batch->link);
    w->queue_bytes += batch->bytes;
}

/* Call between two batches: lets other writes pass scripts that cost more than was estimated, and the backlog of a
 * lagging coordinator (rerun.h). */
static void requeue_if_lagging(struct executor *ex)
{
    const bool has_overrun = ex->scripts.has_overrun;

    if ((transactions_are_on(ex) && coordinator_ends_round(ex)) || has_overrun) {
        ex->scripts.has_overrun = false;
        if (ex->writes.open != NULL) {
            close_open(&ex->writes);
        }
        rerun_requeue(ex, has_overrun ? RERUN_ALL : RERUN_CROSS_SHARD);
    }
}

/* A batch whose scripts have begun stays: their speculation is checked on its own. */
static void requeue_if_overdrawn(struct executor *ex)
{
    struct writes *w = &ex->writes;
    const bool has_effects =
        !list_empty(&w->queue) && LIST_OWNER(w->queue.next, struct exec_batch, link)->effects != NULL;

    if (ex->scripts.batch == NULL && !has_effects && allowance_take_overdraft(ex)) {
        if (w->open != NULL) {
            close_open(w);
        }
        rerun_requeue(ex, RERUN_CLIENTS);
    }
}

static void rerun_if_failed(struct executor *ex)
{
    struct store_failure failure;

    if (scripts_take_failure(ex, &failure)) {
        if (ex->writes.open != NULL) {
            close_open(&ex->writes);
        }
        rerun_prepare(ex, &failure);
        if (failure.kind != STORE_FAILURE_LATER) { /* a batch that was split must run as it is */
            requeue_if_lagging(ex);
        }
        executor_schedule(ex);
    }
}

struct exec_batch *writes_add_speculation(struct executor *ex)
{
    struct exec_batch *batch = batch_new(ex);

    if (batch == NULL) {
        return NULL;
    }
    batch->scripts = 1;
    batch->is_shared = true;
    writes_insert(ex, batch, NULL);
    return batch;
}

void writes_insert(struct executor *ex, struct exec_batch *batch, struct exec_batch *before)
{
    if (before == NULL && ex->writes.open != NULL) {
        close_open(&ex->writes);
    }
    list_push(before != NULL ? &before->link : &ex->writes.queue, &batch->link);
    ex->writes.queue_bytes += batch->bytes;
}

void writes_take_back(struct executor *ex, struct exec_batch *batch)
{
    assert(!batch->proposed && ex->scripts.batch != batch);
    list_remove(&batch->link);
    ex->writes.queue_bytes -= batch->bytes;
}

void writes_withdraw(struct executor *ex, struct exec_batch *batch)
{
    assert(!batch->proposed);
    if (ex->scripts.batch == batch) {
        scripts_abort(ex);
    }
    writes_take_back(ex, batch);
    batch_free(batch);
}

/* A batch with scripts stays open for more commands until its scripts can run. */
static bool may_close(const struct executor *ex)
{
    return ex->writes.open->scripts == 0 || scripts_may_run(ex->writes.open);
}

bool executor_accepts_merges(const struct executor *ex)
{
    return ex->writes.open == NULL || may_close(ex);
}

/* Keys expire when an entry is applied whose time has reached their deadline. If one is due and no command is in
 * flight, open a batch for a *tick*: an empty entry, which only moves the cluster time. */
static void tick_if_due(struct executor *ex)
{
    const uint64_t deadline_ms = store_next_deadline_ms(ex->config.store);

    if (deadline_ms == UINT64_MAX || deadline_ms == ex->writes.tick_ms || !writes_are_idle(ex)) {
        return;
    }
    const uint64_t time_ms = replica_cluster_time(ex->replica);
    if (deadline_ms > time_ms) {
        const uint64_t wait_ms = deadline_ms - time_ms < TICK_WAIT_MS_MAX ? deadline_ms - time_ms : TICK_WAIT_MS_MAX;
        executor_schedule_at(ex, exec_now_us(ex) + wait_ms * 1000);
        ex->writes.tick_ms = deadline_ms;
    } else {
        (void)open_batch(ex); /* without memory, the next iteration tries again */
    }
}

static bool open_waits_no_longer(struct executor *ex)
{
    struct writes *w = &ex->writes;

    return w->open != NULL && may_close(ex) &&
           (w->open->work_ns >= scheduler_batch_ns(&ex->scheduler) ||
            group_commit_is_due(&w->group_commit, w->open->clients, exec_now_us(ex)));
}

void executor_pause_writes(struct executor *ex, uint32_t ms)
{
    ex->writes.paused_until_us = ms > 0 ? exec_now_us(ex) + ms * UINT64_C(1000) : 0;
    executor_schedule(ex);
}

void writes_propose(struct executor *ex)
{
    struct writes *w = &ex->writes;

    if (ex->replica == NULL || !replica_is_leader(ex->replica)) {
        return;
    }
    if (w->paused_until_us != 0 && exec_now_us(ex) < w->paused_until_us) {
        executor_schedule_at(ex, w->paused_until_us);
        return;
    }
    w->paused_until_us = 0;
    requeue_if_overdrawn(ex);
    tick_if_due(ex);
    if (!route_awaits_origin(ex)) {
        eviction_keep_headroom(ex);
    }
    while (w->group_commit.entries < ex->limits.entries_in_flight &&
           (!list_empty(&w->queue) || open_waits_no_longer(ex))) {
        if (list_empty(&w->queue)) {
            close_open(w);
        }
        struct exec_batch *batch = queue_take(w);
        if (!run_and_propose(ex, batch)) {
            queue_put_back(w, batch);
            rerun_if_failed(ex);
            break;
        }
        requeue_if_lagging(ex);
        requeue_if_overdrawn(ex);
    }
    if (w->open != NULL && list_empty(&w->queue) && w->group_commit.entries < ex->limits.entries_in_flight &&
        may_close(ex)) {
        /* Wake up when the wait for more commands ends, in case nothing else happens until then. */
        executor_schedule_at(ex, group_commit_until_us(&w->group_commit));
    }
}

void writes_route_again(struct executor *ex)
{
    struct writes *w = &ex->writes;
    struct exec_batch *batch;

    scripts_abort(ex);
    if (w->open != NULL) {
        close_open(w);
    }
    while ((batch = queue_take(w)) != NULL) {
        batch_route_again(batch);
    }
    if (ex->transactions != NULL) {
        lanes_route_again(ex);
    }
}

void writes_split(struct executor *ex, struct exec_batch *batch, unsigned n)
{
    struct exec_batch *rest = batch_new(ex);

    assert(ex->scripts.batch != batch);
    if (rest == NULL) {
        batch_forget_effects(batch); /* try again later */
        return;
    }
    batch_move_rest(batch, n, rest);
    if (batch->lane != NULL) {
        rerun_dissolve(rest);
    } else {
        queue_put_back(&ex->writes, rest);
    }
}

/* --- Life --------------------------------------------------------------------------------------------------------- */

bool writes_are_idle(const struct executor *ex)
{
    const struct writes *w = &ex->writes;

    return w->group_commit.entries == 0 && w->open == NULL && list_empty(&w->queue);
}

void writes_init(struct executor *ex)
{
    struct writes *w = &ex->writes;

    list_init(&w->queue);
    group_commit_init(&w->group_commit);
    pipelining_init(&ex->pipelining);
    database_limits_configure(ex);
}

void writes_fini(struct executor *ex)
{
    assert(ex->writes.open == NULL);
    assert(list_empty(&ex->writes.queue));
    store_request_ids_fini(&ex->writes.stamps);
}
