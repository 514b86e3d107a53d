/* The keys of one group at one instant, from a backup or from snapshots of a running cluster. Loads one shard at a
 * time. */
#ifndef LOCKSTEP_LOCKSTEP_FILES_SOURCES_GROUP_DATA_H
#define LOCKSTEP_LOCKSTEP_FILES_SOURCES_GROUP_DATA_H

#include "cmd/lockstep/files/backup/backup_shards.h"
#include "store/store.h"

struct group_data {
    /* Set by the caller; the rest starts as zeros */
    const char *backup; /* the backup to read; "": take snapshots of the cluster at `seeds` */
    struct seeds seeds;
    struct fetch fetch; /* the caller sets its `group`, `timeout_ms` and `quiet` */
    const char *beside; /* the paths of the cluster's snapshots begin with this */
    struct iovec key;   /* only the shard of this key is wanted; no iov_base: all are */
    /* Read only */
    struct backup_set set; /* the snapshots: one, unless it is sharded */
    bool is_of_one_shard;  /* the backup covers only one shard; known after group_data_load */
    char error[PATH_MAX + S3_ERROR_MAX];
    /* Private */
    unsigned slot; /* the slot of `key`. Only a loaded store shows whether the key stays together with others */
};

/* Copies the snapshots, or reads the backup's list. On failure, `error` says why. Call group_data_fini in any case. */
bool group_data_init(struct group_data *dataset);
/* Lends `use` a store with the keys of snapshot `i` of set.n. With `key`, only i = 0 gives keys: those of the key's
 * shard. On failure, `error` says why, or is empty if `use` has failed. */
bool group_data_load(struct group_data *dataset, unsigned i, bool (*use)(void *ctx, struct store *store), void *ctx);
/* Deletes the copies. */
void group_data_fini(struct group_data *dataset);

#endif
