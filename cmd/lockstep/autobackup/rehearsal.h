/* A rehearsal is a test restore: a child process runs `lockstep restore` for a restore point, into its scratch
 * directory. The child knows only the name of the repository and the time of the point. The restored data must have the
 * digests that the leaders reported for that point. */
#ifndef LOCKSTEP_LOCKSTEP_AUTOBACKUP_REHEARSAL_H
#define LOCKSTEP_LOCKSTEP_AUTOBACKUP_REHEARSAL_H

#include "cmd/lockstep/autobackup/instant.h"
#include "cmd/lockstep/autobackup/worker.h"

/* Zero-initialize this struct. */
struct rehearsal {
    /* public, read only */
    struct worker worker;
    uint64_t point_ms;                   /* the time of the rehearsed point; 0: no rehearsal is planned or running */
    bool lacks_space;                    /* the last rehearsal failed for lack of disk space */
    char fit_warning[STORAGE_ERROR_MAX]; /* the last good rehearsal's warning that a shard exceeds a limit, or "" */
    /* private */
    uint64_t space_bytes, reserve_bytes; /* shares of the initial free space for the restore and for the uploads */
    uint64_t digests[NODE_GROUPS_MAX];   /* the expected digests, as a restore prints them in --data */
    char groups[NODE_GROUPS_MAX][NODE_GROUP_NAME_MAX];
    unsigned n_groups, n_shards;
};

/* Plans the rehearsal of a restore point. `instant` must have digests, and must have been taken with `cluster_logs`. */
void rehearsal_plan(struct rehearsal *rehearsal, const struct cluster_logs *cluster_logs,
                    const struct instant *instant);
/* Starts the rehearsal once its point is stored. If it can't start, point_ms becomes 0 and the worker has failed. */
void rehearsal_start(struct rehearsal *rehearsal, const struct storage *repository, unsigned retry_ms_max);
/* True if the rehearsal has just ended. Its worker then has the result. */
bool rehearsal_reap(struct rehearsal *rehearsal, const struct storage *repository, unsigned retry_ms_max);
/* Drops the plan, and ends the process. */
void rehearsal_cancel(struct rehearsal *rehearsal, const struct storage *repository);

#endif
