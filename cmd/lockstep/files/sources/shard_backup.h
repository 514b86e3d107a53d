/* Finds the newest data of one shard in any kind of backup. */
#ifndef LOCKSTEP_LOCKSTEP_FILES_SOURCES_SHARD_BACKUP_H
#define LOCKSTEP_LOCKSTEP_FILES_SOURCES_SHARD_BACKUP_H

#include "cmd/files/point.h"

struct shard_wanted {
    const char *name;
    unsigned number;
    const char *group; /* "": the cluster has no regions */
    bool is_first_group;
};

/* Loads the shard's data. `source` is a backup or an archive of that shard, a backup of all shards or groups, also a
 * partial one, or a repository. The store keeps its table of slots, if it has one. A backup that is older than the
 * shard may give the data of another one, so the caller checks shard and cluster. Call dataset_fini in any case. On
 * failure, `error` says why. */
bool shard_backup_load(const char *source, const struct shard_wanted *wanted, struct dataset *dataset,
                       char error[POINT_ERROR_MAX]);

enum shard_backup_cover {
    BACKUP_MAY_HAVE_GROUP, /* also if the backup is partial or unreadable: shard_backup_load finds out */
    BACKUP_PREDATES_GROUP, /* the backup has all groups of its time, and not this one */
    BACKUP_OF_ONE_GROUP    /* the backup is of a single group, which it does not name */
};
/* Finds out whether a backup can contain `group`, which is not the first group. */
enum shard_backup_cover shard_backup_cover(const char *source, const char *group);

#endif
