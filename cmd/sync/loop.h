/* Moves batches from a source to a sink, and begins again after a failure (docs/internals/SYNC.md). Knows no system.
 * One thread. */
#ifndef LOCKSTEP_SYNC_LOOP_H
#define LOCKSTEP_SYNC_LOOP_H

#include "cmd/sync/lease.h"
#include "cmd/sync/metrics.h"

/* All parts are borrowed. */
struct loop_parts {
    const struct source_ops *source;
    const struct sink_ops *sink;
    const struct lease_ops *lease_ops;
    void *lease;
    struct metrics_server *metrics; /* may be NULL */
};

/* Checks that the connector could resume at the stored position. Changes nothing, and sets `sync->stored` (free()). */
enum sync_status loop_check_position(struct sync *sync, const struct sink_ops *sink);
/* Runs until a signal or the end of --once. Returns false at a failure that needs an operator: see `sync->error`. */
bool loop_run(struct sync *sync, const struct loop_parts *parts);

#endif
