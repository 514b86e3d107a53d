/* Completing an incomplete backup of several groups or shards replaces the files that it has. They may be all that is
 * left of a cluster, so only that cluster may replace them. */
#ifndef LOCKSTEP_LOCKSTEP_FILES_BACKUP_BACKUP_REPLACE_H
#define LOCKSTEP_LOCKSTEP_FILES_BACKUP_BACKUP_REPLACE_H

#include "cmd/lockstep/files/sources/backup_set.h"
#include "cmd/lockstep/files/backup/fetch.h"

/* True if each group is known to continue its file in the set, if it has one. `fetch` gives the timeout, and the group
 * of a set of shards. `adopts` is --adopt. Prints the reason before it returns false. */
bool backup_replace_is_safe(const struct backup_set *set, const struct fetch *fetch, const struct seeds *seeds,
                            bool adopts);

#endif
