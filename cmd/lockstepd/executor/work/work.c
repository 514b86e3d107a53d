#include "cmd/lockstepd/executor/work/work.h"

#include <assert.h>

#include "base/number.h"
#include "cmd/lockstepd/executor/internal.h"
#include "cmd/lockstepd/executor/work/pause.h"
#include "cmd/lockstepd/executor/writes/apply.h"
#include "store/address_space.h"
#include "store/coroutine.h"

#define TIME_SLICE_US_DEFAULT 5000u

/* --- Pausing ------------------------------------------------------------------------------------------------------ */

void exec_meter_note(struct executor *ex, const struct exec_request *request, struct meter_call *call, bool failed)
{
    struct meter *meter = ex->config.meter;

    meter_weigh(meter, call, call->reply_bytes);
    if (meter_end(meter, failed)) {
        const struct store_request in = {.command = call->command, .argv = call->argv, .argc = call->argc};
        const uint64_t calls = meter_stop(meter, call);
        sharding_count_time(ex, &in, call->ns, calls);
    }
    if (call->session->reports) {
        calls_report(call->session, request,
                     (struct wire_call){.ns = call->ns, .is_sample = call->is_sample, .failed = failed}, call->argv,
                     call->argc);
    }
}

void exec_switch_stack(struct executor *ex, struct coroutine *coroutine)
{
    struct meter_pause pause;

    if (ex->config.meter != NULL) {
        pause = meter_pause(ex->config.meter);
    }
    coroutine_pause(coroutine);
    if (ex->config.meter != NULL) {
        meter_go_on(ex->config.meter, &pause);
    }
}

static bool time_slice_is_over(struct work *w, uint64_t now_us)
{
    if (w->began_us == 0) {
        w->began_us = now_us;
    }
    return now_us - w->began_us >= w->time_slice_us;
}

/* Pause the work. Returns false if the rest of the reply is not wanted. */
static bool pause_here(struct executor *ex)
{
    struct exec_request *request = ex->work.request;
    const bool replies =
        request != NULL && request->ops->pause != NULL && queue_before(request) == NULL && request->kept == NULL;

    if (replies) {
        request->ops->pause(request);
    }
    const uint64_t paused_us = scheduler_cpu_us(ex, exec_now_us(ex));
    exec_switch_stack(ex, ex->work.coroutine);
    ex->work.paused_us += saturating_sub(scheduler_cpu_us(ex, exec_now_us(ex)), paused_us);
    account_claim_resume(ex->config.account, &ex->work.shed.claim);
    return !replies || (request->ops->go_on(request) && !request->session->detached);
}

static bool lacks_memory(struct executor *ex)
{
    const uint64_t bytes = store_expected_bytes(ex->config.store);

    if (bytes >= ex->work.entry_bytes_max &&
        !account_turn_is_queued(&ex->work.turn)) { /* others may wait for its turn */
        return true;
    }
    return bytes != 0 && (!account_turn_take(ex->config.account, &ex->work.turn, bytes) ||
                          !account_lets_entry_grow(ex->config.account));
}

/* Called by the store in the middle of long work (store_pause.ask). */
static bool ask_cb(void *ctx)
{
    struct executor *ex = ctx;
    struct work *w = &ex->work;

    if (ex->config.meter != NULL) {
        meter_asked(ex->config.meter);
    }
    while (w->kind == WORK_ENTRY && coroutine_is_running(w->coroutine) && !w->hurries && lacks_memory(ex)) {
        store_give_back(ex->config.store); /* the work that has the turn may wait for that memory */
        (void)pause_here(ex);
    }
    const uint64_t now_us = exec_now_us(ex);
    if (coroutine_is_running(w->coroutine) && (w->request != NULL || w->shed.tee != NULL) && shed_check(ex, now_us) &&
        w->request != NULL && w->request->state != EXEC_WRITE) {
        w->gave_up = true;
        return false;
    }
    if (!time_slice_is_over(w, now_us)) {
        return true;
    }
    if (!coroutine_is_running(w->coroutine)) {
        /* An inline read can't pause. It is submitted as a request instead, which can. */
        w->gave_up = true;
    } else if (!w->hurries) {
        w->gave_up = !pause_here(ex) && w->kind == WORK_READ;
    }
    return !w->gave_up;
}

static uint64_t spare_cb(void *account)
{
    return account_spare(account);
}

/* --- Running ------------------------------------------------------------------------------------------------------ */

/* Starts a piece of work, or resumes the paused one if `function` is NULL. Returns true if the work is done. */
static bool run(struct executor *ex, enum work_kind kind, void (*function)(void *ctx))
{
    struct work *w = &ex->work;
    /* Only entries set the mark. It may be mapped from the data directory, where a write blocks while the file system
     * is frozen. */
    volatile uint32_t *is_running = kind == WORK_ENTRY ? &w->point->is_running : &(uint32_t){0};

    w->kind = kind;
    *is_running = true;
    const bool done = function != NULL ? coroutine_run(w->coroutine, function, ex) : coroutine_resume(w->coroutine);
    *is_running = false;
    if (done) {
        w->kind = WORK_NOTHING;
        w->request = NULL;
        account_turn_end(ex->config.account, &w->turn);
    }
    if (!done || ex->reads_wait) {
        exec_update_reads_wait(ex);
    }
    return done;
}

static void apply_main(void *ctx)
{
    struct executor *ex = ctx;

    apply_entry(ex, &ex->work.entry);
}

static void read_main(void *ctx)
{
    struct executor *ex = ctx;

    read_answer_now(ex, ex->work.request);
}

bool executor_apply(struct executor *ex, uint64_t index, const void *data, size_t len, struct proposal *proposal)
{
    struct work *w = &ex->work;

    assert(w->kind != WORK_ENTRY);
    if (timing_is_busy(&ex->timing)) {
        timing_committed(ex, index);
    }
    scripts_before_apply(ex, proposal != NULL);
    w->entry = (struct work_entry){index, data, len, proposal};
    w->entry_waits = w->kind == WORK_READ;
    return !w->entry_waits && run(ex, WORK_ENTRY, apply_main);
}

void work_read(struct executor *ex, struct exec_request *request)
{
    assert(ex->work.kind == WORK_NOTHING);
    ex->work.request = request;
    ex->work.shed.sink = NULL;
    (void)run(ex, WORK_READ, read_main);
}

/* --- Resuming ----------------------------------------------------------------------------------------------------- */

/* Resume the paused work, and start the entry that waits for it. */
static void go_on(struct executor *ex)
{
    struct work *w = &ex->work;
    bool applied = w->kind == WORK_ENTRY;

    if (!run(ex, w->kind, NULL)) {
        return;
    }
    if (w->entry_waits) {
        w->entry_waits = false;
        w->catches_up = true;
        applied = run(ex, WORK_ENTRY, apply_main);
    }
    if (applied && !w->catches_up) {
        reads_answer(ex); /* otherwise a series of entries that each pause would starve the reads */
    }
    if (applied) {
        replica_apply_finished(ex->replica); /* the replica may pass the next entry at once */
        w->catches_up = w->catches_up && w->kind == WORK_ENTRY;
    }
}

void executor_work(struct executor *ex)
{
    ex->work.began_us = 0;
    if (work_is_paused(&ex->work)) {
        executor_schedule(ex);
        go_on(ex);
    }
    scripts_resume(ex);
    scheduler_replies_sent(&ex->scheduler);
    executor_check_buffers(ex);
}

bool executor_store_is_busy(const struct executor *ex)
{
    return work_is_paused(&ex->work);
}

void executor_limit_entries(struct executor *ex, uint64_t bytes)
{
    ex->work.entry_bytes_max = bytes;
}

void executor_set_time_slice_us(struct executor *ex, uint64_t time_slice_us)
{
    ex->work.time_slice_us = time_slice_us > 0 ? time_slice_us : TIME_SLICE_US_DEFAULT;
}

void work_stop_pausing(struct executor *ex)
{
    ex->work.hurries = true;
    while (work_is_paused(&ex->work)) {
        go_on(ex);
    }
}

/* --- Life --------------------------------------------------------------------------------------------------------- */

bool work_init(struct executor *ex)
{
    struct work *w = &ex->work;
    const struct store_pause pause = {.ask = ask_cb, .ctx = ex};

    w->time_slice_us = TIME_SLICE_US_DEFAULT;
    w->entry_bytes_max = UINT64_MAX;
    w->coroutine = coroutine_new(COROUTINE_COMMAND_BYTES);
    store_set_pause(ex->config.store, &pause);
    store_set_spare(ex->config.store, &(struct store_spare){spare_cb, ex->config.account});
    return w->coroutine != NULL;
}

void work_fini(struct executor *ex)
{
    const struct store_pause none = {.ask = NULL};

    assert(!work_is_paused(&ex->work));
    store_set_pause(ex->config.store, &none);
    store_set_spare(ex->config.store, &(struct store_spare){0});
    coroutine_free(ex->work.coroutine);
}
