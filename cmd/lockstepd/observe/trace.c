#include "cmd/lockstepd/observe/trace.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <uv.h>

static_assert(sizeof(struct trace_report) == 32, "wire format");
static_assert(TRACE_REPORT_SHORT_BYTES == 24, "wire format");

const char *const phase_names[PHASES] = {"queue", "forwarding", "disk", "quorum", "locks", "execution", "scratch"};

static struct trace *first_of(const struct list *list)
{
    return LIST_OWNER(list->next, struct trace, link);
}

void trace_start(struct trace *t, struct list *lingering, void (*done)(struct trace *trace))
{
    memset(t->ns, 0, sizeof t->ns);
    memset(t->reported_ns, 0, sizeof t->reported_ns);
    t->phase = PHASE_QUEUE;
    t->awaits_report = t->is_overdue = false;
    t->lingering = lingering;
    t->done = done;
    list_init(&t->link);
    list_init(&t->lingering_link);
    t->since_ns = uv_hrtime();
}

void trace_switch_at(struct trace *t, enum phase phase, uint64_t at_ns)
{
    if (at_ns > t->since_ns) {
        t->ns[t->phase] += at_ns - t->since_ns;
        t->since_ns = at_ns;
    }
    t->phase = phase;
}

void trace_switch(struct trace *t, enum phase phase)
{
    if (phase != t->phase) {
        trace_switch_at(t, phase, uv_hrtime());
    }
}

/* Divides the forwarding time into the other node's phases. That node may have kept working after this one had the
 * reply, in which case its phases are scaled down to fit. */
static void divide_forwarding(struct trace *t)
{
    uint64_t left_ns = t->ns[PHASE_FORWARDING], reported_ns = 0;

    for (unsigned i = 0; i < PHASES; i++) {
        reported_ns += t->reported_ns[i];
    }
    const double scale = reported_ns > left_ns ? (double)left_ns / (double)reported_ns : 1;
    t->ns[PHASE_FORWARDING] = 0;
    for (unsigned i = 0; i < PHASES; i++) {
        const uint64_t scaled_ns = (uint64_t)((double)t->reported_ns[i] * scale);
        const uint64_t ns = scaled_ns < left_ns ? scaled_ns : left_ns;
        t->ns[i] += ns;
        left_ns -= ns;
    }
    t->ns[PHASE_FORWARDING] += left_ns;
}

static void finish(struct trace *t)
{
    list_remove(&t->link);
    if (t->ns[PHASE_FORWARDING] > 0) {
        divide_forwarding(t);
    }
    if (t->done != NULL) {
        t->done(t);
    }
}

void trace_end(struct trace *t)
{
    assert(list_empty(&t->lingering_link));
    trace_switch_at(t, t->phase, uv_hrtime());
    if (t->awaits_report) {
        list_push(t->lingering, &t->lingering_link);
    } else {
        finish(t);
    }
}

void trace_end_immediate(struct trace *t)
{
    t->phase = PHASE_EXECUTION;
    trace_end(t);
}

void trace_enlist(struct trace *t, struct list *list, uint64_t number)
{
    list_remove(&t->link);
    if (list != NULL) {
        list_push(list, &t->link);
    }
    t->number = number;
    t->awaits_report = false;
}

/* --- Reports ------------------------------------------------------------------------------------------------------ */

void trace_await(struct trace *t, struct list *awaiting, uint64_t number)
{
    assert(t->lingering != NULL);
    trace_switch(t, PHASE_FORWARDING);
    trace_enlist(t, awaiting, number);
    t->awaits_report = true;
}

static void stop_waiting(struct trace *t)
{
    assert(t->awaits_report);
    trace_enlist(t, NULL, 0);
    if (!list_empty(&t->lingering_link)) {
        list_remove(&t->lingering_link);
        finish(t);
    }
}

struct trace_report trace_report_of(const struct trace *t)
{
    struct trace_report report = {0};

    for (unsigned i = 0; i < PHASES; i++) {
        const uint64_t us = t->ns[i] / 1000;
        report.us[i] = us < UINT32_MAX ? (uint32_t)us : UINT32_MAX;
    }
    return report;
}

void traces_take_report(struct list *awaiting, uint64_t number, const struct trace_report *report)
{
    for (struct list *l = awaiting->next; l != awaiting; l = l->next) {
        struct trace *t = LIST_OWNER(l, struct trace, link);
        if (t->number == number) {
            for (unsigned i = 0; i < PHASES; i++) {
                t->reported_ns[i] += (uint64_t)report->us[i] * 1000;
            }
            stop_waiting(t);
            return;
        }
    }
}

void traces_abandon(struct list *awaiting)
{
    while (!list_empty(awaiting)) {
        stop_waiting(first_of(awaiting));
    }
}

/* Finishing a shared trace may finish others of the list. */
void traces_expire(struct list *lingering)
{
    while (!list_empty(lingering) && LIST_OWNER(lingering->next, struct trace, lingering_link)->is_overdue) {
        stop_waiting(LIST_OWNER(lingering->next, struct trace, lingering_link));
    }
    for (struct list *l = lingering->next; l != lingering; l = l->next) {
        LIST_OWNER(l, struct trace, lingering_link)->is_overdue = true;
    }
}

struct shared_trace {
    struct trace trace; /* must be the first member */
    struct list awaiting;
};

static void shared_done_cb(struct trace *t)
{
    struct shared_trace *shared = (struct shared_trace *)t;
    const struct trace_report report = trace_report_of(t);

    while (!list_empty(&shared->awaiting)) {
        traces_take_report(&shared->awaiting, first_of(&shared->awaiting)->number, &report);
    }
    free(shared);
}

struct trace *traces_share(struct list *awaiting)
{
    struct shared_trace *shared = !list_empty(awaiting) ? malloc(sizeof *shared) : NULL;

    if (shared == NULL) {
        traces_abandon(awaiting);
        return NULL;
    }
    trace_start(&shared->trace, first_of(awaiting)->lingering, shared_done_cb);
    list_take(&shared->awaiting, awaiting);
    return &shared->trace;
}
