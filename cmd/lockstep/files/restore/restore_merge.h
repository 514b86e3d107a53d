/* The merge groups of a restored cluster (docs/internals/MERGE.md, Lost regions). Each region of the new cluster gets
 * one, with a new origin. It begins with the backup of that region's merge group, or else with that of another one.
 * Backups of regions that the new cluster lacks are merged into them here; they merge with each other when they run. */
#ifndef LOCKSTEP_LOCKSTEP_FILES_RESTORE_RESTORE_MERGE_H
#define LOCKSTEP_LOCKSTEP_FILES_RESTORE_RESTORE_MERGE_H

#include "cmd/files/point.h"
#include "cmd/lockstep/files/restore/new_cluster.h"

/* Derives the uuid of the named group in the new cluster. All nodes derive the same one. */
void restore_uuid_of(const struct new_cluster *cluster, const char *name, uint8_t uuid[16]);

/* Replaces the merge groups among the `*n` groups, which have their settings, by those of a new shard, and records them
 * in the first group's dataset. The array holds NEW_CLUSTER_GROUPS_MAX. Without merge groups nothing changes. On
 * failure, `error` says why, and the caller still releases the datasets of `*n` groups. */
bool restore_merge_groups(const struct new_cluster *cluster, unsigned shard, struct new_cluster_group *groups,
                          unsigned *n, char error[POINT_ERROR_MAX]);
/* For a recovered shard, whose groups have their new uuids: each merge group takes its origin and retires all old ones,
 * and the first group records them. On failure, `error` says why. */
bool restore_merge_origins(const struct new_cluster *cluster, struct new_cluster_group *groups, unsigned n,
                           char error[POINT_ERROR_MAX]);

#endif
