#include "cmd/lockstepd/session/shards/forward/reports.h"

#include <assert.h>
#include <stdlib.h>

struct timed_request {
    struct trace trace; /* must be the first member */
    struct phase_reports *reports;
    struct list link; /* in reports->open, as long as that exists */
    uint64_t number;
};

void phase_reports_init(struct phase_reports *reports,
                        void (*send)(struct phase_reports *reports, struct forward_phases phases))
{
    *reports = (struct phase_reports){.send = send};
    list_init(&reports->open);
}

void phase_reports_fini(struct phase_reports *reports)
{
    while (!list_empty(&reports->open)) {
        list_remove(reports->open.next);
    }
}

static void done_cb(struct trace *trace)
{
    struct timed_request *timed = (struct timed_request *)trace;

    if (!list_empty(&timed->link)) {
        list_remove(&timed->link);
        timed->reports->send(timed->reports, (struct forward_phases){timed->number, trace_report_of(trace)});
    }
    free(timed);
}

void phase_reports_begin(struct phase_reports *reports, struct latency_sampler *sampler)
{
    struct timed_request *timed = malloc(sizeof *timed);

    assert(sampler->current == NULL);
    reports->n_requests++;
    if (timed != NULL) {
        timed->reports = reports;
        timed->number = reports->n_requests;
        list_push(&reports->open, &timed->link);
        trace_start(&timed->trace, &sampler->lingering, done_cb);
        sampler->current = &timed->trace;
    }
}
