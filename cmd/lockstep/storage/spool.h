/* A temporary file for a backup that comes from object storage, or goes there. It is in $TMPDIR, or in /var/tmp, and
 * only its owner can read it. A signal that ends the process deletes it. One at a time; one thread only. */
#ifndef LOCKSTEP_LOCKSTEP_STORAGE_SPOOL_H
#define LOCKSTEP_LOCKSTEP_STORAGE_SPOOL_H

#include <limits.h>
#include <stdbool.h>

#include "cmd/lockstep/s3/client.h"

struct spool {
    char path[PATH_MAX]; /* public, read only: where the file is, or will be */
    /* private */
    char dir[PATH_MAX / 2]; /* "": nothing to delete */
};

/* Makes a directory of its own for the file. `name` is for messages, and for the name of the file. */
bool spool_open(struct spool *spool, const char *name, char error[S3_ERROR_MAX]);
/* From now on a signal ends only the request that is under way (s3_interrupt), so that this process can clean up. */
void spool_keep_on_signal(void);
/* Deletes the file. All zero is fine. */
void spool_close(struct spool *spool);

/* If `name` is one of an object, copies the object to a temporary file. Otherwise `path` becomes `name` itself. Call
 * spool_close in any case. */
bool spool_get(struct spool *spool, const char *name, char error[S3_ERROR_MAX]);

#endif
