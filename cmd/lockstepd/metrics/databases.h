/* The metrics of each database, for INFO and /metrics. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_METRICS_DATABASES_H
#define LOCKSTEP_LOCKSTEPD_METRICS_DATABASES_H

#include "cmd/lockstepd/metrics/table.h"

/* Sums over the groups whose keys this node's clients see. */
struct database_metrics {
    uint64_t keys, with_deadline, bytes, evictable_keys, evicted;
    uint64_t limit_bytes;  /* the limit in each group, or 0 for none */
    uint64_t full_percent; /* how much of the limit the fullest group uses */
};
struct database_metrics database_metrics_of(const struct sample *s, unsigned number);

/* These write the sections Keyspace and Databases of INFO. */
metric_writer databases_write_keyspace, databases_write_memory;

#endif
