/* The stopwatch of one sampled request. The request is always in exactly one phase, so the phases add up to its
 * latency. Knows nothing of who samples (latency_sampler.h), nor of what the states of a request mean. Loop thread
 * only.
 *
 * While another node has the request, its phase is PHASE_FORWARDING. That node runs a trace of its own and *reports*
 * its phases, which then replace as much of the forwarding time. Only durations travel, so clocks need not agree.
 *
 * A follower may find a reply in its own log before the leader's report arrives. So a trace that has ended *lingers*
 * until its report comes, for at most two calls of traces_expire. */
#ifndef LOCKSTEP_LOCKSTEPD_OBSERVE_TRACE_H
#define LOCKSTEP_LOCKSTEPD_OBSERVE_TRACE_H

#include <stdbool.h>
#include <stdint.h>

#include "net/list.h"

/* Reports list the phases in this order. */
enum phase {
    PHASE_QUEUE,
    PHASE_FORWARDING,
    PHASE_DISK,
    PHASE_QUORUM,
    PHASE_LOCKS,
    PHASE_EXECUTION,
    PHASE_SCRATCH,
    PHASES
};
extern const char *const phase_names[PHASES];

/* The durations of a request's phases, as they are sent between nodes. */
struct trace_report {
    uint32_t us[PHASES + 1]; /* the last one is padding */
};
/* Version 0.5.0 knows only the phases before PHASE_SCRATCH. Time that is not reported counts as forwarding. */
#define TRACE_REPORT_SHORT_BYTES (PHASE_SCRATCH * sizeof(uint32_t))

/* Embedded by its owner, who keeps it until `done` is called. */
struct trace {
    /* public, read only */
    uint64_t ns[PHASES]; /* the time in each phase; complete when `done` is called */
    enum phase phase;
    uint64_t since_ns; /* when that phase began, by uv_hrtime */
    bool awaits_report;
    struct list link; /* in the list of trace_enlist or trace_await */
    uint64_t number;  /* identifies the request in that list */
    struct list *lingering;
    /* private */
    void (*done)(struct trace *trace);
    uint64_t reported_ns[PHASES];
    struct list lingering_link;
    bool is_overdue;
};

/* Starts a trace in PHASE_QUEUE. `lingering` is the list for traces_expire. If the trace will await no report,
 * `lingering` and `done` may be NULL. */
void trace_start(struct trace *trace, struct list *lingering, void (*done)(struct trace *trace));
/* Call it when the request has its reply. Calls `done`, now or later. */
void trace_end(struct trace *trace);
/* Like trace_end, for a request that did not wait for anything. */
void trace_end_immediate(struct trace *trace);

void trace_switch(struct trace *trace, enum phase phase);
/* Like trace_switch, at an instant in the past. An instant before `since_ns` counts as `since_ns`. */
void trace_switch_at(struct trace *trace, enum phase phase, uint64_t at_ns);
/* Like trace_switch, but does nothing if `trace` is NULL, as it is for a request that is not sampled. */
static inline void trace_enter(struct trace *trace, enum phase phase)
{
    if (__builtin_expect(trace != NULL, 0)) {
        trace_switch(trace, phase);
    }
}

/* Moves the trace to the list of whoever has the request, or out of its list if `list` is NULL. It awaits no report. */
void trace_enlist(struct trace *trace, struct list *list, uint64_t number);
/* The request was forwarded, and a report with this number is expected. */
void trace_await(struct trace *trace, struct list *awaiting, uint64_t number);

/* Returns the report of a trace that is done. */
struct trace_report trace_report_of(const struct trace *trace);
/* Give a report to the first trace that awaits this number, if there is one. Any durations are safe. */
void traces_take_report(struct list *awaiting, uint64_t number, const struct trace_report *report);
/* Call it when no more reports will come. Empties the list. */
void traces_abandon(struct list *awaiting);
/* Call it when several requests are executed as one. Empties the list, and gives a trace that reports to all of them
 * and frees itself after trace_end. Returns NULL if the list is empty or memory is exhausted. */
struct trace *traces_share(struct list *awaiting);
/* Call it every second. */
void traces_expire(struct list *lingering);

#endif
