/* The text of INFO. Fields of Redis that have no meaning here are left out, except those that clients are known to
 * read. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_METRICS_INFO_H
#define LOCKSTEP_LOCKSTEPD_METRICS_INFO_H

#include "cmd/lockstepd/metrics/table.h"

/* These write the fields of table.def that have a line for each of several things. */
metric_writer info_slaves_write, info_calls_write, info_percentiles_write, info_errors_write, info_peers_write,
    info_groups_write, info_modules_write, info_account_write;

#endif
