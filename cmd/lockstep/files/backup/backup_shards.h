/* Has the leaders of all shards take snapshots that show one instant (docs/internals/SHARDS.md). Copies nothing. */
#ifndef LOCKSTEP_LOCKSTEP_FILES_BACKUP_BACKUP_SHARDS_H
#define LOCKSTEP_LOCKSTEP_FILES_BACKUP_BACKUP_SHARDS_H

#include "cmd/lockstep/files/sources/backup_set.h"
#include "cmd/lockstep/files/backup/fetch.h"

/* Where the snapshot of a shard is. */
struct shard_snapshot {
    char name[64];
    struct address leader;
    uint64_t file_bytes;
};

/* True if the first seed that answers reports a sharded cluster. */
bool backup_shards_exist(const struct seeds *seeds, unsigned timeout_ms);
/* Takes a consistent snapshot of fetch->group in all shards. Fills in the members of `set`, and `cuts` for each of
 * them. Retries for some time. On failure, fetch->error says why. */
bool backup_shards_snapshot(struct fetch *fetch, const struct seeds *seeds, struct backup_set *set,
                            struct shard_snapshot cuts[STORE_SHARDS_MAX]);

#endif
