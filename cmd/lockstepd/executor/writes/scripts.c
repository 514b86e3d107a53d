#include "cmd/lockstepd/executor/writes/scripts.h"

#include <assert.h>
#include <string.h>

#include "base/levels.h"
#include "base/number.h"
#include "cmd/lockstepd/executor/internal.h"
#include "cmd/lockstepd/executor/transactions/state.h"
#include "store/address_space.h"
#include "store/arg.h"
#include "store/coroutine.h"
#include "store/cross_admission.h"
#include "store/parts.h"

/* The time slice of scripts in one iteration of the event loop. */
#define TIME_SLICE_US 5000u
/* Even an empty script costs as much as this many commands. */
#define SCRIPT_COMMANDS 3u

/* --- On the scripts' stack ---------------------------------------------------------------------------------------- */

static void pause_now(struct executor *ex, uint64_t now_us)
{
    struct scripts *s = &ex->scripts;

    s->running.ran_us += saturating_sub(scheduler_cpu_us(ex, now_us), s->cpu_us);
    exec_switch_stack(ex, s->coroutine);
    account_claim_resume(ex->config.account, &s->claim);
    s->resumed_us = s->began_us;
    s->cpu_us = scheduler_cpu_us(ex, s->resumed_us);
}

static void pause_if_due(struct executor *ex, uint64_t now_us)
{
    if (!ex->scripts.speculation.gives_up && now_us - ex->scripts.began_us >= TIME_SLICE_US) {
        pause_now(ex, now_us);
    }
}

static const char *check_time(const struct executor *ex, uint64_t ran_ms)
{
    const struct scripts *s = &ex->scripts;
    const uint32_t cross_ms_max = ex->config.settings.cross_script_ms_max;

    if (s->running.loads && ran_ms >= LOAD_TIME_MAX_MS) {
        return ERROR_LOAD_TIME;
    }
    if (ran_ms >= SCRIPT_TIME_MAX_MS) {
        return ERROR_SCRIPT_TIME;
    }
    const bool crosses = s->running.has_script && s->running.has_crossed;
    return crosses && cross_ms_max != 0 && ran_ms >= cross_ms_max ? ERROR_CROSS_SCRIPT_TIME : NULL;
}

/* True for a request that is speculated only to measure its memory. The limits of scripts don't apply to it. */
static bool is_without_scripts(const struct scripts *s)
{
    return s->running.request != NULL && !s->running.has_script && !exec_reach_crosses(s->running.request->reach);
}

static const char *ask_cb(void *ctx)
{
    struct executor *ex = ctx;
    struct scripts *s = &ex->scripts;
    const uint64_t now_us = exec_now_us(ex);

    if (ex->config.meter != NULL) {
        meter_asked(ex->config.meter);
    }
    if (s->claim.bytes > 0 && ex->work.kind != WORK_ENTRY) {
        store_give_back(ex->config.store);
    }
    const bool fits = is_without_scripts(s) || account_claim_check(ex->config.account, &s->claim, now_us);
    pause_if_due(ex, now_us);
    if (s->speculation.gives_up) {
        return ERROR_TRYAGAIN;
    }
    if (s->running.request != NULL && s->running.killed) {
        return ERROR_SCRIPT_KILLED;
    }
    if (s->speculation.is_early && replica_apply_is_due(ex->replica)) {
        return store_speculation_postponed;
    }
    if (s->running.request != NULL && !fits) {
        return ERROR_NO_MEMORY;
    }
    /* The frames of a participant, and the end of the speculation, belong to no request. */
    return s->running.request != NULL && !is_without_scripts(s) ? check_time(ex, (now_us - s->running.began_us) / 1000)
                                                                : NULL;
}

/* A measurement takes turns with the entries of other groups. A script is ended instead if they need its memory, since
 * it may run for long, or wait for other shards. */
static const char *reserve_cb(void *ctx, size_t bytes)
{
    struct executor *ex = ctx;
    struct scripts *s = &ex->scripts;

    s->running.reserved_bytes += bytes;
    while (is_without_scripts(s) && !account_turn_take(ex->config.account, &s->turn, s->running.reserved_bytes)) {
        if (s->speculation.gives_up) {
            return ERROR_TRYAGAIN;
        }
        if (ex->work.kind != WORK_ENTRY) {
            store_give_back(ex->config.store); /* the work that has the turn may wait for that memory */
        }
        pause_now(ex, exec_now_us(ex));
    }
    return account_reserve(ex->config.account, s->claim.bytes, bytes) ? NULL : ERROR_NO_MEMORY;
}

static void calls_cb(void *ctx, const struct store_command *command)
{
    static const struct {
        const char *name;
        enum exec_clears bit;
    } rows[] = {{"flushall", EXEC_FLUSHALL}, {"flushdb", EXEC_FLUSHDB}, {"swapdb", EXEC_SWAPDB}};
    const struct executor *ex = ctx;

    if ((command->flags & COMMAND_READ) != 0 || store_command_has(command, TRAIT_READS_VALUE)) {
        ex->scripts.running.request->clears &= (uint8_t)~EXEC_NO_READS;
    }
    for (size_t i = 0; i < sizeof rows / sizeof rows[0] && (command->flags & COMMAND_ALL_KEYS) != 0; i++) {
        if (strcmp(command->name, rows[i].name) == 0) {
            ex->scripts.running.request->clears |= (uint8_t)rows[i].bit;
        }
    }
}

/* Called for each command that a script calls. This node's MONITOR shows it, even if another node counts it. */
static void called_cb(void *ctx, const struct store_script_call *call, bool failed)
{
    struct executor *ex = ctx;
    const struct store_script_node *node = ex->config.script_node;
    const bool reports = ex->scripts.running.request->session->reports;

    if (++ex->scripts.running.n_calls <= ex->scripts.running.request->history.calls_counted) {
        return;
    }
    ex->scripts.running.request->history.calls_counted++;
    node->observe(node->ctx, call,
                  SCRIPT_CALL_SHOWS | (reports ? 0u : SCRIPT_CALL_COUNTS) | (failed ? SCRIPT_CALL_FAILED : 0u));
    if (reports) {
        calls_report(ex->scripts.running.request->session, ex->scripts.running.request,
                     (struct wire_call){.is_scripted = true, .failed = failed, .database = (uint8_t)call->database},
                     call->argv, call->argc);
    }
}

static const char *check_user_cb(void *ctx, const struct store_queued *call)
{
    const struct executor *ex = ctx;
    const struct exec_user *user = &ex->scripts.running.request->user;

    return user->is_restricted && ex->config.check_user != NULL ? ex->config.check_user(ex->config.ctx, user->id, call)
                                                                : NULL;
}

static bool is_tenant(const struct executor *ex, struct exec_user user)
{
    const struct store_script_node *node = ex->config.script_node;

    return user.is_restricted && node != NULL && node->is_tenant != NULL && node->is_tenant(node->ctx, user.id);
}

static uint64_t tenant_cb(void *ctx)
{
    const struct executor *ex = ctx;

    return is_tenant(ex, ex->scripts.running.request->user) ? ex->scripts.running.request->user.id : 0;
}

static bool has_backlog_cb(void *ctx, unsigned database, struct iovec name)
{
    struct executor *ex = ctx;

    return reclaims_take_backlog(ex, ex->scripts.running.request, database, name);
}

static bool admits_growth_cb(void *ctx)
{
    return allowance_admits_speculation(ctx, 0);
}

/* True for FUNCTION LOAD. As in Redis it has a short time limit, since it should only register functions. */
static bool is_load(const struct store_request *request)
{
    return request->command != NULL && request->argc > 1 && arg_is(request->argv[0], "function") &&
           arg_is(request->argv[1], "load");
}

/* Run one request speculatively. Requests after the batch's last script are only copied to `effects`. */
static enum store_speculation_result run_one(struct scripts *s, const struct store_request *request,
                                             unsigned scripts_left, struct store_batch *effects)
{
    if (is_without_scripts(s) && scripts_left > 0 &&
        (s->running.request->write.is_measured || request->command == NULL)) {
        const struct store_measure measure = admission_measure(s->batch->executor, s->running.request, request);
        return store_speculation_measure(s->engine, request, &measure, effects, &s->batch->replies);
    }
    if (scripts_left > 0) {
        return store_speculation_run(s->engine, request, effects, &s->batch->replies);
    }
    return store_batch_add_request(effects, request) == STORE_OK ? STORE_SPECULATION_LOGGED : STORE_SPECULATION_LATER;
}

/* The commands of a transaction are not timed one by one here. */
static void count_transaction(struct meter *meter, const struct exec_request *owner,
                              const struct store_request *request)
{
    for (unsigned i = 0; i < request->n_commands; i++) {
        const struct store_request one = store_request_at(request, i);
        if (owner->session->reports) {
            calls_report(owner->session, owner, (struct wire_call){.ns = 0}, one.argv, one.argc);
        } else {
            meter_count(meter, meter_row_of(meter, meter_find(one.command, one.argv, one.argc)), 1, false);
        }
    }
}

/* Like run_one, but counts and times a command whose reply is final. Others are counted when the entry is applied, or
 * when the batch runs again. */
static enum store_speculation_result run_metered(struct executor *ex, const struct store_request *request,
                                                 unsigned scripts_left, struct store_batch *effects)
{
    struct scripts *s = &ex->scripts;
    const struct exec_session *session = s->running.request->session;
    struct meter *meter = ex->config.meter;

    if (!exec_is_metered(ex, s->running.request) || s->running.request->history.is_metered) {
        return run_one(s, request, scripts_left, effects);
    }
    if (request->command != NULL) {
        exec_meter_begin(ex, session, store_command_measured(request->command, request->argv, request->argc),
                         &s->batch->replies.reply);
    }
    const enum store_speculation_result result = run_one(s, request, scripts_left, effects);
    const bool is_guess = s->batch->lane != NULL && s->batch->lane->attempt.transcript.differs;
    /* A transaction without scripts is answered here only if its guards have stopped it. */
    const bool is_done = result == STORE_SPECULATION_ANSWERED && !s->speculation.gives_up && !is_guess &&
                         (request->command != NULL || !is_without_scripts(s));
    s->running.request->history.is_metered = is_done && s->batch->lane != NULL;
    if (is_done && request->command == NULL) {
        count_transaction(meter, s->running.request, request);
    } else if (is_done) {
        const struct meter_call call = {
            .session = session, .command = request->command, .argv = request->argv, .argc = request->argc};
        exec_meter_end(ex, s->running.request, call, &s->batch->replies.reply);
    } else {
        meter_undo(meter);
    }
    return result;
}

bool scripts_wait(struct executor *ex)
{
    struct scripts *s = &ex->scripts;

    assert(s->batch != NULL && !s->speculation.waits);
    if (!s->speculation.gives_up) {
        s->speculation.waits = true;
        pause_now(ex, exec_now_us(ex));
        s->speculation.waits = false;
    }
    return !s->speculation.gives_up;
}

static bool is_drained(const struct executor *ex)
{
    return ex->writes.group_commit.entries == 0 && ex->work.kind != WORK_ENTRY;
}

static bool is_time_logged(const struct executor *ex)
{
    return is_drained(ex) && store_time_ms(ex->config.store) >= ex->scripts.speculation.time_ms;
}

bool scripts_log_time(struct executor *ex, uint64_t deadline_us)
{
    struct scripts *s = &ex->scripts;

    assert(!s->speculation.is_early);
    s->speculation.logs_time = true;
    executor_schedule(ex);
    while (!is_time_logged(ex) && exec_now_us(ex) < deadline_us && scripts_wait(ex)) {
        executor_schedule_at(ex, deadline_us);
    }
    s->speculation.logs_time = false;
    return !s->speculation.gives_up && is_time_logged(ex);
}

void scripts_fail(struct executor *ex, const struct store_failure *failure)
{
    assert(failure->kind != STORE_FAILURE_NONE);
    if (ex->scripts.failure.kind == STORE_FAILURE_NONE) {
        ex->scripts.failure = *failure;
    }
}

/* The keys that the request may use. A script that is at the coordinator anyway may use all shards. */
static enum store_reach reach_of(const struct executor *ex, const struct exec_request *request, bool coordinates)
{
    if (request->reach == EXEC_REACH_SLOT || !transactions_are_on(ex)) {
        return STORE_REACH_SLOT;
    }
    return coordinates && (exec_reach_crosses(request->reach) || ex->scripts.running.has_script) ? STORE_REACH_CLUSTER
                                                                                                 : STORE_REACH_SHARD;
}

static void begin_request(struct executor *ex, struct exec_request *request, const struct store_request *in)
{
    struct scripts *s = &ex->scripts;

    account_claim_end(ex->config.account, &s->claim);
    account_turn_end(ex->config.account, &s->turn);
    s->running = (struct scripts_request){.request = request,
                                          .has_script = store_request_has_script(in),
                                          .loads = is_load(in),
                                          .began_us = s->resumed_us};
    s->speculation.session = request->session;
    if (in->command != NULL && (in->command->flags & COMMAND_SCRIPT) != 0) {
        request->clears |= EXEC_NO_READS;
    }
}

/* Learn what the request has cost. Each command that it has called costs at least as much as a client's. */
static void end_request(struct executor *ex, bool is_applied)
{
    struct scripts *s = &ex->scripts;
    const uint64_t now_us = exec_now_us(ex), cpu_us = scheduler_cpu_us(ex, now_us);
    const uint64_t ran_ns = (s->running.ran_us + saturating_sub(cpu_us, s->cpu_us)) * 1000;
    const uint64_t least_ns = (uint64_t)(s->running.n_calls + SCRIPT_COMMANDS) * COST_BASE_NS,
                   ns = ran_ns > least_ns ? ran_ns : least_ns;

    s->resumed_us = now_us;
    s->cpu_us = cpu_us;
    s->speculation.reserved_bytes += s->running.request->write.is_measured ? s->running.request->write.growth.bytes : 0;
    ex->stats.measured += s->running.request->write.is_measured;
    if (!is_applied) { /* other writes are timed when they are applied */
        scheduler_learn(ex, s->running.request, least_ns, ran_ns);
    }
    if (!is_applied || s->running.request->write.is_measured) {
        s->speculation.spent_ns += ns;
        s->has_overrun = s->speculation.spent_ns > 2 * s->batch->work_ns + scheduler_batch_ns(&ex->scheduler);
    }
}

/* True if the speculation may go on with the request `next`, which is NULL if none is left. */
static bool accepts_more(struct executor *ex, const struct exec_request *next, const struct store_batch *effects,
                         bool coordinates)
{
    const struct scripts *s = &ex->scripts;

    if (next == NULL || s->speculation.gives_up || s->failure.kind != STORE_FAILURE_NONE ||
        store_batch_bytes(effects) > ex->config.entry_bytes_max ||
        (s->batch->run_max != 0 && s->speculation.n_run >= s->batch->run_max)) {
        return false;
    }
    if (s->batch->lane != NULL) {
        return attempt_takes(ex, s->batch->lane, next, s->has_overrun);
    }
    return !s->has_overrun && !(coordinates && s->speculation.n_run > 0 && coordinator_is_full(ex));
}

/* Ends the reservations of the requests that have run. Call it when the speculation has succeeded. */
static void end_reservations(struct executor *ex)
{
    const struct exec_request *request = NULL;

    for (unsigned i = 0;
         i < ex->scripts.speculation.n_run && (request = batch_next_write(ex->scripts.batch, request)) != NULL; i++) {
        if (request->history.ticket != 0) {
            reservations_end(ex, request->history.ticket);
        }
    }
}

/* Fails the speculation if the request that has just run takes it past the allowance. */
static void check_allowance(struct executor *ex, struct exec_request *request)
{
    const struct scripts_speculation *s = &ex->scripts.speculation;

    request->history.is_held_back = !exec_is_of_node(request) && !allowance_admits_speculation(ex, s->reserved_bytes);
    if (request->history.is_held_back) {
        scripts_fail(ex, &(struct store_failure){.kind = STORE_FAILURE_AGAIN, .request = s->n_run - 1});
    }
}

/* Runs the batch's requests speculatively. Returns false if the speculation has failed. */
static bool run_requests(struct executor *ex, struct store_batch *effects)
{
    struct scripts *s = &ex->scripts;
    struct exec_request *request = NULL;
    struct store_entry_reader reader;
    unsigned scripts_left = s->batch->scripts;
    struct txn_lane *lane = s->batch->lane;
    const bool coordinates = lane == NULL && !s->speculation.is_early && coordinator_begin(ex);

    if (lane != NULL) {
        attempt_begin_pass(ex, lane);
    }
    s->resumed_us = exec_now_us(ex);
    s->cpu_us = scheduler_cpu_us(ex, s->resumed_us);
    store_entry_reader_init(&reader, s->batch->data, s->batch->len);
    while (accepts_more(ex, request = batch_next_write(s->batch, request), effects, coordinates) &&
           store_entry_next(&reader)) {
        begin_request(ex, request, &reader.request);
        store_speculation_reach(s->engine, reach_of(ex, request, coordinates || lane != NULL));
        trace_enter(request->trace, PHASE_EXECUTION);
        const enum store_speculation_result result = run_metered(ex, &reader.request, scripts_left, effects);
        trace_enter(request->trace, ex->timing.unproposed_phase);
        if (result == STORE_SPECULATION_FAILED) {
            scripts_fail(ex, store_speculation_failure(s->engine));
            if (request->write.is_measured) {
                end_request(ex, false);
            }
        }
        if (result == STORE_SPECULATION_LATER || result == STORE_SPECULATION_FAILED) {
            request->clears = 0;
            break;
        }
        request->write.is_answered = result == STORE_SPECULATION_ANSWERED;
        request->write.checksum = store_speculation_checksum(s->engine);
        scripts_left -=
            s->running.has_script || request->write.is_measured || exec_reach_crosses(request->reach) ? 1 : 0;
        s->speculation.n_run++;
        if (ex->cold.is_on && (s->running.has_script || request->write.is_answered)) {
            cold_request_ran(ex, &reader.request);
        }
        end_request(ex, result == STORE_SPECULATION_LOGGED);
        check_allowance(ex, request);
        if (coordinates && (request->reach == EXEC_REACH_CLUSTER || s->running.has_crossed)) {
            ex->transactions->coordinator.requests++;
        }
    }
    s->running = (struct scripts_request){0};
    account_turn_end(ex->config.account, &s->turn); /* what follows may wait for other shards */
    store_entry_reader_fini(&reader);
    if (lane != NULL) {
        return attempt_end_pass(ex, lane, effects);
    }
    if (coordinates && !s->speculation.gives_up) {
        coordinator_finish(ex, effects);
    }
    return s->failure.kind == STORE_FAILURE_NONE && (s->speculation.n_run > 0 || !s->speculation.is_early);
}

static bool takes_part(const struct executor *ex, const struct exec_batch *batch)
{
    return batch->is_shared && batch == ex->transactions->participant.batch;
}

void scripts_begin_speculation(struct executor *ex, const struct exec_batch *batch, uint64_t origin_ms)
{
    struct scripts *s = &ex->scripts;
    const bool is_sharded = ex->ownership.is_sharded;
    struct store_speculation trial = {.data = batch != NULL ? batch->data : NULL,
                                      .len = batch != NULL ? batch->len : 0,
                                      .time_ms = s->speculation.time_ms,
                                      .origin_ms = origin_ms,
                                      .claimed = takes_part(ex, s->batch) ? claims_granted(ex) : NULL,
                                      .level = s->speculation.level,
                                      .is_early = s->speculation.is_early,
                                      .not_here = is_sharded ? ERROR_SLOT_MOVING : ERROR_GIVING,
                                      .other_group = is_sharded ? ERROR_CROSS_SLOTS : ERROR_CROSSSLOT,
                                      .all_groups = is_sharded ? ERROR_ALL_SHARDS_ALONE : ERROR_ALL_GROUPS,
                                      .no_memory = replica_accepts_growth(ex->replica) ? ERROR_OOM : ERROR_NOSPACE};

    admission_limit_speculation(ex, &trial);
    if (s->batch != NULL && s->batch->is_shared) {
        trial.effects_max /= 2; /* frames and the prepared batch are further copies */
    }
    store_speculation_begin(s->engine, &trial);
}

struct store_added scripts_end_speculation(struct executor *ex)
{
    struct scripts *s = &ex->scripts;
    const struct store_added growth = store_speculation_growth(s->engine);

    store_speculation_end(s->engine);
    allowance_speculation_ended(ex);
    account_claim_end(ex->config.account, &s->claim);
    return growth;
}

/* Runs the batch's speculation, and collects its effects. Returns false if the batch gets no log entry. */
static bool speculate(struct executor *ex, struct exec_batch *batch, struct store_batch *effects)
{
    struct scripts *s = &ex->scripts;

    if (takes_part(ex, batch)) {
        scripts_begin_speculation(ex, NULL, ex->transactions->participant.origin_ms);
    } else {
        scripts_begin_speculation(ex, batch, batch->lane != NULL ? batch->lane->attempt.origin_ms : 0);
    }
    const bool has_run = takes_part(ex, batch) ? participant_run(ex, effects) : run_requests(ex, effects);
    if (s->speculation.is_early && store_speculation_is_postponed(s->engine)) {
        pipelining_conflicted(batch);
    }
    struct store_added growth = scripts_end_speculation(ex);
    growth.bytes = saturating_sub(growth.bytes, s->speculation.reserved_bytes);
    if (has_run && !s->speculation.gives_up) {
        admission_reserve(batch, growth);
    }
    if (has_run && !s->speculation.gives_up && transactions_are_on(ex) &&
        ex->transactions->reservations.n_tickets != 0) {
        end_reservations(ex);
    }
    return has_run;
}

static void run_main(void *ctx)
{
    struct executor *ex = ctx;
    struct scripts *s = &ex->scripts;
    struct exec_batch *batch = s->batch;
    struct store_batch effects;
    const bool is_round = batch->is_shared && batch == ex->transactions->rounds.next;

    store_batch_init(&effects,
                     s->speculation.level >= LEVEL_PARTS ? STORE_WHOLE_BYTES_MAX : ex->config.entry_bytes_max);
    const bool has_run = is_round || speculate(ex, batch, &effects);
    const uint64_t peak = store_speculation_peak(s->engine); /* a round runs further speculations */
    if (has_run && (is_round || batch->lane != NULL)) {
        rounds_fill(ex, &effects);
    }
    if (!has_run || s->speculation.gives_up || (is_round && effects.count == 0) ||
        store_batch_seal(&effects, s->speculation.time_ms, s->speculation.level, &batch->effects,
                         &batch->effects_len) != STORE_OK) {
        store_batch_fini(&effects);
    } else if (!is_round) {
        store_entry_set_peak(batch->effects, peak);
    }
}

/* --- On the event loop's stack ------------------------------------------------------------------------------------ */

/* Start or resume the coroutine of the speculation. */
static void run(struct executor *ex, bool begins)
{
    struct scripts *s = &ex->scripts;

    assert(s->batch != NULL && !s->batch->proposed);
    assert(begins || !s->done);
    s->began_us = exec_now_us(ex);
    s->done = begins ? coroutine_run(s->coroutine, run_main, ex) : coroutine_resume(s->coroutine);
    if (!s->done && !s->speculation.waits) {
        executor_schedule(ex);
    }
}

void scripts_resume(struct executor *ex)
{
    if (scripts_are_running(ex) && !ex->scripts.speculation.waits) {
        run(ex, false);
        executor_schedule(ex);
    }
}

void scripts_wake(struct executor *ex)
{
    if (ex->scripts.speculation.waits) {
        run(ex, false);
    }
}

bool scripts_take_failure(struct executor *ex, struct store_failure *failure)
{
    struct scripts *s = &ex->scripts;

    if (s->batch != NULL || s->failure.kind == STORE_FAILURE_NONE) {
        return false;
    }
    *failure = s->failure;
    s->failure.kind = STORE_FAILURE_NONE;
    return true;
}

bool scripts_are_running(const struct executor *ex)
{
    return ex->scripts.batch != NULL && !ex->scripts.done;
}

void scripts_abort(struct executor *ex)
{
    struct scripts *s = &ex->scripts;

    if (s->batch == NULL) {
        return;
    }
    s->speculation.gives_up = true;
    while (!s->done) {
        run(ex, false);
    }
    batch_forget_effects(s->batch);
    s->batch = NULL;
    s->speculation.gives_up = false;
    s->failure.kind = STORE_FAILURE_NONE;
}

bool executor_may_apply(const struct executor *ex)
{
    return !scripts_are_running(ex) || !ex->scripts.speculation.is_early;
}

void scripts_before_apply(struct executor *ex, bool is_own)
{
    if (!is_own || (scripts_are_running(ex) && !ex->scripts.speculation.logs_time)) {
        scripts_abort(ex);
    }
}

enum exec_script scripts_running(const struct executor *ex, uint64_t *since_us)
{
    const struct scripts *s = &ex->scripts;
    const bool runs = s->running.has_script && !s->running.killed &&
                      (!s->speculation.waits || exec_now_us(ex) - s->running.began_us >= TIME_SLICE_US);

    *since_us = runs ? s->running.began_us : 0;
    return !runs ? EXEC_NO_SCRIPT : store_scripts_run_function(s->engine) ? EXEC_FUNCTION : EXEC_SCRIPT;
}

bool scripts_answer_immediately(struct executor *ex, struct exec_request *request, const struct store_request *in)
{
    struct scripts *s = &ex->scripts;
    uint64_t since_us;
    const bool sees_script = in->argc == 2 && s->running.has_script &&
                             (s->running.request->user.id == request->user.id || !is_tenant(ex, request->user));

    if (in->argc == 2 && arg_is(in->argv[1], "kill")) { /* no other command of scripts has so few arguments */
        s->running.killed = s->running.killed || sees_script;
        queue_refuse(request, sees_script ? exec_ok : ERROR_NOTBUSY);
        return true;
    }
    if (!sees_script || !arg_is(in->argv[0], "function") || !arg_is(in->argv[1], "stats") ||
        scripts_running(ex, &since_us) != EXEC_FUNCTION) {
        return false;
    }
    struct store_reply *reply = queue_keep_reply(request);
    if (reply != NULL) {
        store_scripts_describe(s->engine, (exec_now_us(ex) - since_us) / 1000, reply);
    }
    queue_answered_immediately(request);
    return true;
}

bool scripts_may_run(const struct exec_batch *batch)
{
    return is_drained(batch->executor) || pipelining_may_begin(batch) || rounds_may_skip_drain(batch);
}

static bool begin(struct executor *ex, struct exec_batch *batch)
{
    struct scripts *s = &ex->scripts;
    const unsigned level = replica_feature_level(ex->replica);
    struct scripts_speculation next = {.term = replica_term(ex->replica),
                                       .time_ms = replica_cluster_time(ex->replica),
                                       .level = level < STORE_LEVEL_MAX ? level : STORE_LEVEL_MAX,
                                       .is_early = !is_drained(ex)};

    assert(s->batch == NULL && !s->speculation.gives_up && !s->speculation.waits && !s->speculation.logs_time);
    assert(batch->effects == NULL);
    ex->stats.early_trials += next.is_early;
    if (takes_part(ex, batch)) {
        next.time_ms =
            common_time_speculation_ms(ex, next.is_early, ex->transactions->participant.origin_ms, next.time_ms);
    }
    if (!batch_seal(batch, next.time_ms, next.level)) {
        return false;
    }
    s->batch = batch;
    s->speculation = next;
    s->has_overrun = false;
    run(ex, true);
    return true;
}

bool scripts_run(struct executor *ex, struct exec_batch *batch)
{
    struct scripts *s = &ex->scripts;

    if (batch->effects != NULL && s->batch == NULL) {
        return true; /* the scripts have run, but the proposal was refused */
    }
    if (s->batch != NULL && s->speculation.term != replica_term(ex->replica)) {
        scripts_abort(ex);
    }
    if (s->batch == NULL && (!scripts_may_run(batch) || !begin(ex, batch))) {
        return false;
    }
    assert(s->batch == batch);
    if (s->speculation.logs_time && is_drained(ex) && !is_time_logged(ex)) {
        writes_propose_time(ex, s->speculation.time_ms, s->speculation.level);
    }
    if (!s->done) {
        return false;
    }
    assert(!s->speculation.waits && !s->speculation.logs_time);
    s->batch = NULL;
    /* After a conflict, the scripts run again once the log has drained. */
    if (batch->effects == NULL && s->speculation.is_early && batch->drains) {
        reply_record_clear(&batch->replies);
        executor_schedule(ex);
        return false;
    }
    if (batch->effects == NULL) {
        batch_forget_effects(batch);
        return false;
    }
    if (s->speculation.n_run < batch->count) {
        writes_split(ex, batch, s->speculation.n_run);
    }
    return batch->effects != NULL; /* a failed split discards the effects */
}

static void part_unknown_cb(struct proposal *proposal)
{
    (void)proposal;
}

enum replica_status scripts_propose_parts(struct executor *ex, struct exec_batch *batch, size_t len)
{
    struct scripts *s = &ex->scripts;

    assert(s->batch == NULL && batch->effects != NULL);
    if (s->speculation.term != replica_term(ex->replica)) {
        return REPLICA_NOT_LEADER; /* entries of another leader may follow the parts so far */
    }
    s->part.unknown = part_unknown_cb;
    while (batch->effects_sent < len) {
        const struct store_part part =
            store_part_new((struct iovec){batch->effects, len}, batch->effects_sent, ex->config.entry_bytes_max);
        struct proposal *proposal = part.end == len ? &batch->proposal : &s->part;
        const enum replica_status status =
            part.data != NULL ? replica_propose(ex->replica, part.data, part.len, proposal) : REPLICA_NO_MEMORY;
        if (status != REPLICA_OK) {
            free(part.data);
            return status;
        }
        batch->effects_len = len;
        batch->effects_sent = part.end;
    }
    return REPLICA_OK;
}

/* --- Life --------------------------------------------------------------------------------------------------------- */

bool scripts_init(struct executor *ex)
{
    struct account *account = ex->config.account;
    const struct store_script_host host = {.ask = ask_cb,
                                           .reserve = reserve_cb,
                                           .interpreters = account != NULL ? &account->interpreters : NULL,
                                           .node = ex->config.script_node,
                                           .calls = calls_cb,
                                           .called = called_cb,
                                           .check_user = check_user_cb,
                                           .tenant = tenant_cb,
                                           .has_backlog = has_backlog_cb,
                                           .admits_growth = admits_growth_cb,
                                           .is_pending = pipelining_is_pending_cb,
                                           .ctx = ex};
    struct scripts *s = &ex->scripts;

    s->engine = store_scripts_new(ex->config.store, &host);
    if (s->engine != NULL) {
        store_scripts_set_admission(s->engine, &admission_across);
    }
    s->coroutine = coroutine_new(COROUTINE_COMMAND_BYTES);
    return s->engine != NULL && s->coroutine != NULL;
}

void scripts_fini(struct executor *ex)
{
    assert(ex->scripts.batch == NULL);
    coroutine_free(ex->scripts.coroutine);
    store_scripts_free(ex->scripts.engine);
}
