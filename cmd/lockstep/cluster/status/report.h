/* What `lockstep status` has found, as text (report_print.c) and as JSON (report_json.c). */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_STATUS_REPORT_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_STATUS_REPORT_H

#include "cmd/lockstep/cluster/view/cluster_status.h"

struct status_report {
    const struct cluster_status *cluster_status;
    json_t *problems; /* from health.h, twins.h and the warnings that are violations; NULL: out of memory */
    json_t *warnings; /* the result of warnings_fetch */
    bool has_twin;    /* a second cluster exists (twins.h), or memory ran out during the check */
};

/* Asks the nodes for what `cluster_status` lacks. `seeds` are all that the operator has named. The report borrows
 * `cluster_status`. */
struct status_report status_report_make(const struct cluster_status *cluster_status, const struct seeds *seeds,
                                        unsigned timeout_ms);
void status_report_free(const struct status_report *report);

void status_report_print(const struct status_report *report);
/* Gives an object (json_decref). */
json_t *status_report_json(const struct status_report *report);

#endif
