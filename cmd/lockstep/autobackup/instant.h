/* Finds out where all logs of a cluster ended at one instant, without trusting clocks (docs/internals/BACKUPS.md). */
#ifndef LOCKSTEP_LOCKSTEP_AUTOBACKUP_INSTANT_H
#define LOCKSTEP_LOCKSTEP_AUTOBACKUP_INSTANT_H

#include "cmd/lockstep/autobackup/cluster_logs.h"

struct instant {
    bool has_digests;                        /* asks for digests; cleared if a leader computes them differently */
    uint64_t time_ms;                        /* this host's time just after the instant */
    uint64_t indexes[CLUSTER_LOGS_LOGS_MAX]; /* committed log indexes, in the order of the cluster's logs */
    uint64_t digests[CLUSTER_LOGS_LOGS_MAX]; /* the digests of the datasets after these entries */
    uint64_t paused_ms;                      /* how long writes have waited, also after a failure */
};

/* Records the ends of all logs at one instant. `cluster_logs` must list all logs of the cluster. On failure,
 * cluster_logs->error says why, and the caller must poll again. */
bool instant_take(struct instant *instant, struct cluster_logs *cluster_logs);

#endif
