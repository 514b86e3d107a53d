/* /metrics, /health and /fresh of the connector. Owns a thread, which serves what the loop has last published. */
#ifndef LOCKSTEP_SYNC_METRICS_H
#define LOCKSTEP_SYNC_METRICS_H

#include "cmd/sync/sync.h"

enum sync_role { ROLE_STARTING, ROLE_STANDBY, ROLE_ACTIVE };

struct sync_metrics {
    enum sync_role role;
    bool is_failing; /* nothing has worked since the last error */
    bool is_copying;
    bool is_measured;    /* the source has confirmed current_ms; until then the lag is a lower bound */
    uint64_t current_ms; /* Unix time up to which the destination has the source's changes */
    uint64_t backlog, copied, to_copy, split, skipped;
    uint64_t changes, batches, errors;
};

/* Listens at --metrics, or returns NULL and sets `sync->error`. Borrows the settings until metrics_stop. */
struct metrics_server *metrics_start(struct sync *sync);
/* These two accept a NULL server. */
void metrics_publish(struct metrics_server *server, const struct sync_metrics *metrics);
void metrics_stop(struct metrics_server *server);

#endif
