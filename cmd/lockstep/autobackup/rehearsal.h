/* One rehearsal: a child process runs `lockstep restore` for a restore point, into its scratch directory. It knows only
 * the name of the repository and the time of the point. What it has restored must have the digests that the leaders
 * gave for that point. */
#ifndef LOCKSTEP_LOCKSTEP_AUTOBACKUP_REHEARSAL_H
#define LOCKSTEP_LOCKSTEP_AUTOBACKUP_REHEARSAL_H

#include "cmd/lockstep/autobackup/instant.h"
#include "cmd/lockstep/autobackup/worker.h"

/* Starts as zeros. */
struct rehearsal {
    /* public, read only */
    struct worker worker;
    uint64_t point_ms; /* 0: none is planned or running */
    bool lacks_room;   /* that is why the last one has failed */
    /* private */
    uint64_t room_bytes, reserve_bytes; /* of the free space at the start: for the restore, and for the uploads */
    uint64_t digests[NODE_GROUPS_MAX];  /* as restore prints them in --data */
    char groups[NODE_GROUPS_MAX][NODE_GROUP_NAME_MAX];
    unsigned n_groups, n_shards;
};

/* The instant has digests, and is of this survey. */
void rehearsal_plan(struct rehearsal *rehearsal, const struct survey *survey, const struct instant *instant);
/* Call it when the planned point is stored. If it can't start, point_ms is 0 and its worker has failed. */
void rehearsal_start(struct rehearsal *rehearsal, const struct storage *repository, unsigned retry_ms_max);
/* True: it has ended just now, and its worker has the result. */
bool rehearsal_reap(struct rehearsal *rehearsal, const struct storage *repository, unsigned retry_ms_max);
/* Drops the plan, and ends the process. */
void rehearsal_cancel(struct rehearsal *rehearsal, const struct storage *repository);

#endif
