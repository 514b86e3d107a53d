/* Loads the keys that one shard of a new cluster gets from a restore point of a repository. */
#ifndef LOCKSTEP_LOCKSTEP_FILES_RESTORE_RESTORE_POINT_H
#define LOCKSTEP_LOCKSTEP_FILES_RESTORE_RESTORE_POINT_H

#include "cmd/lockstep/files/restore/new_shards.h"
#include "cmd/lockstep/files/restore/restore_fit.h"
#include "cmd/lockstep/repository/points.h"
#include "cmd/lockstep/storage/claim.h"

struct restore_point {
    /* public, read only */
    struct storage repository; /* holds the error after a failure */
    uint64_t time_ms;
    char groups[NODE_GROUPS_MAX][NODE_GROUP_NAME_MAX]; /* the first group comes first; only "" without regions */
    unsigned n_groups;
    struct restore_fit fit; /* how the old shards that were loaded fit their limits */
    /* private */
    json_t *batch;
    size_t at;
    struct claim pin;
    size_t sample; /* as in log_files.h; if it is nonzero, nothing is pinned */
    char *denied;  /* as in log_files.h */
};

/* Chooses the point as points_find does, and pins it. Call restore_point_fini in any case. */
bool restore_point_init(struct restore_point *point, const char *repository, uint64_t time_ms);
void restore_point_fini(struct restore_point *point);
/* Fills `dataset`, which is all zeros. The index of `end` is the time of the point, so that --data names it. Call
 * dataset_fini in any case. On failure, point->repository.error says why. */
bool restore_point_load(struct restore_point *point, const char *group, struct new_shards *shards,
                        struct dataset *dataset, struct point_end *end);
/* Adds the digest of the old shard at `position` (from 0) to `so_far`, as restore_point_load does for its `end`. */
uint64_t restore_point_digest(uint64_t so_far, unsigned position, uint64_t digest);

/* Takes the steps of a restore of the newest point, but only opens the files, and of many only a sample. Writes
 * nothing. On failure, `error` is what the restore would say. `denied` is as in log_files.h. */
bool restore_point_probe(const char *repository, char *denied, char error[STORAGE_ERROR_MAX]);

#endif
