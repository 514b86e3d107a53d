/* The sources of the rows of table.def that are about merge prefixes. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_METRICS_MERGE_H
#define LOCKSTEP_LOCKSTEPD_METRICS_MERGE_H

#include "cmd/lockstepd/metrics/table.h"

/* The progress of this region's merge group in merging from `g`. Unknown unless `g` is another region's. */
struct metric_value merge_lag_us(const struct sample *s, const struct group_sample *g);
struct metric_value merge_skew_us(const struct sample *s, const struct group_sample *g);
struct metric_value merge_missing_bytes(const struct sample *s, const struct group_sample *g);
struct metric_value merge_comparing(const struct sample *s, const struct group_sample *g);
struct metric_value merge_comparison_ratio(const struct sample *s, const struct group_sample *g);

metric_writer merge_info_peers_write, merge_status_peers_write;

#endif
