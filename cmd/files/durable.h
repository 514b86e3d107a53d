/* Writes, renames and syncs local files. Outside the implementations of consensus/env.h, only this module calls rename,
 * so that nobody forgets to sync the directory. The functions block, and any thread may call them. When one returns
 * false, errno says why. */
#ifndef LOCKSTEP_FILES_DURABLE_H
#define LOCKSTEP_FILES_DURABLE_H

#include <stdbool.h>
#include <stddef.h>

/* Writes all bytes, and continues after a short write or a signal. It does not sync them. */
bool fd_write_all(int fd, const void *data, size_t len);
/* Makes the names in a directory durable. */
bool durable_sync_dir(const char *dir);
/* Calls durable_sync_dir for the directory that contains `path`. */
bool durable_sync_parent(const char *path);
/* Renames, and makes the new name durable. */
bool durable_rename(const char *from, const char *to);
/* Gives a file the owner, group and mode of the one that it will replace. */
bool durable_inherit(int fd, const char *path);

/* The following functions only rename. They are for callers that sync the directory later, after several steps, and for
 * names that need not survive a crash. */

bool rename_unsynced(const char *from, const char *to);
bool rename_unsynced_at(int from_dir_fd, const char *from, int to_dir_fd, const char *to);
/* Fails with EEXIST if `to` exists. Some FUSE file systems have neither an exclusive rename nor hard links. There,
 * `may_lock` allows a lock instead, which may exclude only the processes of this host. */
bool rename_unsynced_new(const char *from, const char *to, bool may_lock);
/* Fails with ENOENT unless `to` exists. */
bool rename_unsynced_over(const char *from, const char *to);

#endif
