/* Times the requests of a remote session that the client's node has sampled, and reports their phases
 * (observe/trace.h). Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_SHARDS_FORWARD_REPORTS_H
#define LOCKSTEP_LOCKSTEPD_SESSION_SHARDS_FORWARD_REPORTS_H

#include "cmd/lockstepd/observe/latency_sampler.h"
#include "cmd/lockstepd/router/wire.h"

/* Embedded by its owner. */
struct phase_reports {
    /* public */
    bool has_scratch; /* the client's node has sent FORWARD_SCRATCH */
    /* private */
    void (*send)(struct phase_reports *reports, struct forward_phases phases);
    struct list open;
    uint64_t n_requests;
};

void phase_reports_init(struct phase_reports *reports,
                        void (*send)(struct phase_reports *reports, struct forward_phases phases));
/* Requests that have not ended will report nothing. */
void phase_reports_fini(struct phase_reports *reports);
/* Call before routing a request with FORWARD_TIMED. Sets `sampler->current`, unless memory is exhausted. */
void phase_reports_begin(struct phase_reports *reports, struct latency_sampler *sampler);

#endif
