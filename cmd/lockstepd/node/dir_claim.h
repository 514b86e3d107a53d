/* Makes a data directory this process's own: creates it if it is missing, locks it, brings the layout of an older
 * version up to date (consensus/env/data_dir.h), and restores damaged small files (small_files/check.h). Blocking. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_DIR_CLAIM_H
#define LOCKSTEP_LOCKSTEPD_NODE_DIR_CLAIM_H

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "cmd/lockstepd/config/log.h"
#include "cmd/lockstepd/node/start_error.h"

#define DIR_FIRST_GROUP 1u /* the number of a new directory's first folder */

/* Claims the directory. On failure the log says what to do. In any case, pass `*lock_fd` to dir_release. */
enum start_error dir_claim(const char *path, struct log *log, int *lock_fd);
void dir_release(int lock_fd);

/* Log that the directory can't be used because of this errno, and return the matching start_error. */
static inline enum start_error dir_refuse(const char *path, struct log *log, int error)
{
    log_printf(log, LOG_LEVEL_ERROR, "can't use the data directory %.1500s: %s", path, strerror(error));
    return error == EACCES || error == EPERM || error == EROFS ? START_DENIED : START_IO;
}

#endif
