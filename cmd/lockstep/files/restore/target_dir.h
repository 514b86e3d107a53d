/* The directory that --to names, in which a command makes the data directory of a node. The directory itself is never
 * renamed or removed, so it may be a mount point. Takes care of the lock, the files of an old node, the owner, and
 * interrupted runs. Does not know what is written. Blocking. */
#ifndef LOCKSTEP_LOCKSTEP_FILES_RESTORE_TARGET_DIR_H
#define LOCKSTEP_LOCKSTEP_FILES_RESTORE_TARGET_DIR_H

#include <limits.h>
#include <stdbool.h>

#include "cmd/files/new_group.h"

#define TARGET_DIR_ERROR_MAX NEW_GROUP_ERROR_MAX
#define TARGET_DIR_ASIDE_BYTES 16u

struct target_dir {
    char *path;                         /* --to */
    bool set_aside;                     /* --set-aside */
    char aside[TARGET_DIR_ASIDE_BYTES]; /* after target_dir_write: the folder with the old files; "": there were none */
};

/* All functions that return false have written the reason to `error`. */

/* True if the directory can be used. Changes nothing. */
bool target_dir_check(const struct target_dir *target, char error[TARGET_DIR_ERROR_MAX]);
/* Like target_dir_check, but first undoes what an interrupted command has done there. Call it before the source is
 * read, which may be in the same directory. */
bool target_dir_prepare(const struct target_dir *target, char error[TARGET_DIR_ERROR_MAX]);
/* Creates the directory if it is missing. Also fails if this user can't write to it. */
bool target_dir_make(const struct target_dir *target, char error[TARGET_DIR_ERROR_MAX]);

/* Writes the files of a node into `dir`, which is locked, and has the folder of the first group. It syncs all that it
 * writes, but not `dir` itself. */
typedef bool target_dir_fill(void *ctx, const char *dir, char error[TARGET_DIR_ERROR_MAX]);
/* Sets the old files aside, calls `fill`, and gives the new files to the owner of the directory. No node starts there
 * meanwhile, or after a crash. After a failure the directory has its old files again; if it had none, no node starts
 * there. */
bool target_dir_write(struct target_dir *target, target_dir_fill *fill, void *ctx, char error[TARGET_DIR_ERROR_MAX]);
/* Writes the path at which the files of the data directory `dir` are after target_dir_write. */
void target_dir_locate(const struct target_dir *target, const char *dir, char path[PATH_MAX]);

#endif
