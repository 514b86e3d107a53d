/* The JSON object of LOCKSTEP STATUS. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_METRICS_STATUS_H
#define LOCKSTEP_LOCKSTEPD_METRICS_STATUS_H

#include "cmd/lockstepd/metrics/table.h"

/* These write the object's members that are more than one plain value, for table.def. */
metric_writer status_address_write, status_not_ready_write, status_members_write, status_handover_write,
    status_groups_write, status_prefix_modes_write, status_successor_write, status_group_members_write,
    status_spares_write, status_replacement_write, status_history_write, status_founding_write,
    status_refused_spares_write;

struct call;
/* Answers LOCKSTEP STATUS [LINEARIZABLE]. */
void status_reply(struct call *call);

#endif
