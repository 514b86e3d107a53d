/* A temporary directory for files that come from storage, or go there. It is in $TMPDIR, or in /var/tmp, and only its
 * owner can read it. A signal that ends the process deletes it. A few at a time; one thread only. */
#ifndef LOCKSTEP_LOCKSTEP_STORAGE_SPOOL_H
#define LOCKSTEP_LOCKSTEP_STORAGE_SPOOL_H

#include <limits.h>
#include <stdbool.h>

#include "cmd/lockstep/s3/client.h"

struct spool {
    /* public, read only */
    char dir[PATH_MAX / 2]; /* the directory; "": there is nothing to delete */
    char path[PATH_MAX];    /* the path of a file in the directory */
};

/* Makes the directory. The last part of `name` becomes that of `path`. */
bool spool_open(struct spool *spool, const char *name, char error[S3_ERROR_MAX]);
/* While `keeps`, a signal ends only the request that is under way (s3_interrupt), so that this process can clean up. */
void spool_keep_on_signal(bool keeps);
/* Deletes the directory with its files. Accepts a zeroed struct. */
void spool_close(struct spool *spool);

#endif
