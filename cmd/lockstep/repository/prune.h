/* Deletes what only old restore points need. Touches only files with the exact names of a repository's files. */
#ifndef LOCKSTEP_LOCKSTEP_REPOSITORY_PRUNE_H
#define LOCKSTEP_LOCKSTEP_REPOSITORY_PRUNE_H

#include "cmd/lockstep/repository/repository.h"

/* Keeps the newest `keep` backups, at least 1, and the restore points since the oldest of them. Deletes nothing unless
 * the oldest kept point loads. It may be interrupted anywhere. If it deletes points, it sets `*oldest_ms`. */
bool prune_run(struct storage *repository, unsigned keep, uint64_t *oldest_ms);

#endif
