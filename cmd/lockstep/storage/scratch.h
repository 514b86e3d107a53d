/* The directories for the unfinished files of a storage's one writer. Their names are fixed, so that each writer
 * removes what a killed one has left. For a local storage they are inside its directory, so that files can be renamed
 * into place. Files that are still to be uploaded or encrypted are in $TMPDIR. */
#ifndef LOCKSTEP_LOCKSTEP_STORAGE_SCRATCH_H
#define LOCKSTEP_LOCKSTEP_STORAGE_SCRATCH_H

#include <sys/types.h>

#include "cmd/lockstep/storage/storage.h"

/* Sets `scratch` and `staging`, makes and empties them, and locks them until the process ends. Also makes the storage's
 * own directory. So that root does not lock out a service, its files get the owner of `model`, unless that is NULL. */
bool scratch_prepare(struct storage *storage, const char *model);
/* Makes a child process's subdirectories in those of its parent, and sets them in `own`. Returns false on failure. */
bool scratch_inherit(struct storage *own, const struct storage *of_parent);
/* Removes the scratch directories of a child process that has ended. */
void scratch_remove(const struct storage *storage, pid_t child);
/* Writes the storage's absolute path or URL to `place`, and returns `place`. */
const char *scratch_location(const struct storage *storage, char place[PATH_MAX]);

#endif
