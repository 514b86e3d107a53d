#include "cmd/lockstepd/executor/timing.h"

#include <assert.h>
#include <uv.h>

#include "cmd/lockstepd/executor/internal.h"
#include "consensus/replica/write_times.h"

/* A cross-shard script that runs at least this long counts as stalling other writes. */
#define LONG_SCRIPT_US 100000u

void timing_init(struct timing *t)
{
    *t = (struct timing){.unproposed_phase = PHASE_QUEUE};
    list_init(&t->unproposed);
    list_init(&t->unstored);
    list_init(&t->uncommitted);
    list_init(&t->forwarded);
}

void timing_fini(struct timing *t)
{
    assert(list_empty(&t->unproposed));
    assert(list_empty(&t->unstored));
    assert(list_empty(&t->uncommitted));
    traces_abandon(&t->forwarded);
}

/* --- States ------------------------------------------------------------------------------------------------------- */

static enum phase phase_of_parked(enum exec_outcome reason)
{
    switch (reason) {
    case EXEC_SLOT_LOCKED:
    case EXEC_SLOT_MOVES:
    case EXEC_FROZEN:
    case EXEC_OTHER_PREFIXES:
        return PHASE_LOCKS;
    case EXEC_NO_LEADER:
    case EXEC_NOT_LEADER:
    case EXEC_SHARD_SILENT:
        return PHASE_QUORUM;
    case EXEC_NOT_SENT:
        return PHASE_FORWARDING;
    case EXEC_COLD:
        return PHASE_SCRATCH;
    default:
        return PHASE_QUEUE;
    }
}

/* Consecutive reads wait for the same confirmation. */
static enum phase phase_of_read(const struct executor *ex, const struct exec_request *read, enum exec_state state)
{
    const struct exec_request *head = queue_head(read->session);

    return work_is_paused(&ex->work) || (head != read && head->state != state) ? PHASE_QUEUE : PHASE_QUORUM;
}

void timing_set_state(const struct exec_request *request, enum exec_state state)
{
    struct executor *ex = request->session->executor;
    struct trace *trace = request->trace;

    if ((state == EXEC_WRITE || state == EXEC_PIGGYBACKED) && request->state != EXEC_REMOTE) {
        trace_enlist(trace, &ex->timing.unproposed, 0);
        trace_switch(trace, ex->timing.unproposed_phase);
        return;
    }
    if (!trace->awaits_report) {
        trace_enlist(trace, NULL, 0);
    }
    if (state == EXEC_PARKED) {
        trace_switch(trace, phase_of_parked((enum exec_outcome)request->outcome));
    } else if (state == EXEC_READ || state == EXEC_LOCAL) {
        trace_switch(trace, phase_of_read(ex, request, state));
    } else if (state == EXEC_REMOTE) { /* a write that was proposed here waits for the next leader's log */
        trace_switch(trace, request->state == EXEC_WRITE ? PHASE_QUORUM : PHASE_FORWARDING);
    } else {
        trace_switch(trace, PHASE_QUEUE);
    }
}

/* --- The log ------------------------------------------------------------------------------------------------------ */

void timing_proposed(struct executor *ex, const struct exec_batch *batch)
{
    struct timing *t = &ex->timing;

    for (const struct list *l = batch->requests.next; !list_empty(&t->unproposed) && l != &batch->requests;
         l = l->next) {
        struct trace *trace = LIST_OWNER(l, struct exec_request, link)->trace;
        if (trace != NULL) {
            trace_enlist(trace, &t->unstored, batch->proposal.index);
            trace_switch(trace, PHASE_DISK);
        }
    }
}

/* Returns the first trace of the list if its entry is at or before `index`, or else NULL. */
static struct trace *first_up_to(const struct list *list, uint64_t index)
{
    struct trace *first = list_empty(list) ? NULL : LIST_OWNER(list->next, struct trace, link);

    return first != NULL && first->number <= index ? first : NULL;
}

/* The leader's log write may finish without waking the loop, so its end is computed from its start and duration. */
static void follow_disk(struct executor *ex)
{
    struct timing *t = &ex->timing;
    const struct replica_write_times times = replica_write_times(ex->replica);
    const uint64_t now_ns = uv_hrtime(), stored = replica_stored(ex->replica);
    struct trace *trace;

    while ((trace = first_up_to(&t->unstored, stored)) != NULL) {
        const uint64_t ended_ns =
            (t->write_ns > trace->since_ns ? t->write_ns : trace->since_ns) + times.last_us * 1000;
        trace_switch_at(trace, PHASE_QUORUM, ended_ns < now_ns ? ended_ns : now_ns);
        trace_enlist(trace, &t->uncommitted, trace->number);
    }
    t->write_ns = now_ns > times.age_us * 1000 ? now_ns - times.age_us * 1000 : 0;
}

/* Followers may commit an entry before the leader has stored it. */
void timing_committed(struct executor *ex, uint64_t index)
{
    struct timing *t = &ex->timing;
    struct trace *trace;

    if (first_up_to(&t->unstored, index) != NULL) {
        follow_disk(ex);
    }
    while ((trace = first_up_to(&t->uncommitted, index)) != NULL ||
           (trace = first_up_to(&t->unstored, index)) != NULL) {
        trace_switch(trace, PHASE_QUEUE);
        trace_enlist(trace, NULL, 0);
    }
}

/* The next entry waits for the scratch disk, and so do all committed ones after it. */
static void entry_waits(struct executor *ex)
{
    struct timing *t = &ex->timing;
    const uint64_t committed = replica_committed(ex->replica);

    for (struct trace *trace; (trace = first_up_to(&t->unstored, committed)) != NULL;) {
        trace_enlist(trace, &t->uncommitted, trace->number);
    }
    for (struct list *l = t->uncommitted.next; l != &t->uncommitted; l = l->next) {
        struct trace *trace = LIST_OWNER(l, struct trace, link);
        if (trace->number <= committed) {
            trace_switch(trace, PHASE_SCRATCH);
        }
    }
}

/* --- Speculations across shards ----------------------------------------------------------------------------------- */

static void count_long_script(struct executor *ex)
{
    struct timing *t = &ex->timing;
    uint64_t since_us;

    if (scripts_running(ex, &since_us) == EXEC_NO_SCRIPT) {
        return;
    }
    const uint64_t now_us = exec_now_us(ex);
    if (now_us - since_us >= LONG_SCRIPT_US) {
        ex->stats.cross_script_us += now_us - (t->script_us > since_us ? t->script_us : since_us);
        t->script_us = now_us;
    }
}

static void set_unproposed_phase(struct timing *t, enum phase phase)
{
    t->unproposed_phase = phase;
    for (struct list *l = t->unproposed.next; l != &t->unproposed; l = l->next) {
        struct trace *trace = LIST_OWNER(l, struct trace, link);
        if (trace->phase != PHASE_EXECUTION) {
            trace_switch(trace, phase);
        }
    }
}

void timing_iteration_end(struct executor *ex)
{
    struct timing *t = &ex->timing;
    const enum phase phase = ex->scripts.batch != NULL && ex->scripts.batch->is_shared ? PHASE_LOCKS : PHASE_QUEUE;

    if (phase != t->unproposed_phase) {
        set_unproposed_phase(t, phase);
    }
    if (phase == PHASE_LOCKS) {
        count_long_script(ex);
    }
    if (!list_empty(&t->unstored)) {
        follow_disk(ex);
    }
    if (work_is_paused(&ex->work)) {
        timing_committed(ex, replica_committed(ex->replica));
    } else if (ex->cold.entry_events != 0) {
        entry_waits(ex);
    }
}
