/* Loads the keys that one shard of a new cluster gets of one group of the old cluster. */
#ifndef LOCKSTEP_LOCKSTEP_FILES_RESTORE_SHARD_SOURCE_H
#define LOCKSTEP_LOCKSTEP_FILES_RESTORE_SHARD_SOURCE_H

#include "cmd/lockstep/files/sources/backup_set.h"
#include "cmd/lockstep/files/restore/new_shards.h"

#define SHARD_SOURCE_ONE_INSTANT                                                                                       \
    "a backup of all shards shows one instant. Other moments take a repository of lockstep autobackup"

/* Reduces `dataset`, which was loaded from the file or archive `name`, to the keys of this node's shard. Warns if it
 * lacks slots. On failure, `error` says why. */
bool shard_source_divide(struct new_shards *shards, const char *name, struct dataset *dataset,
                         char error[POINT_ERROR_MAX]);
/* Fills the zeroed `dataset` from a backup of all shards. `end` gets the first shard's last entry, and a digest of all
 * shards. Call dataset_fini in any case. On failure, `error` says why. */
bool shard_source_load(struct new_shards *shards, const struct backup_set *set, struct dataset *dataset,
                       struct point_end *end, char error[POINT_ERROR_MAX]);

#endif
