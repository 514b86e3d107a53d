/* The steps by which a finished local file gets its name. False: errno says why. Any thread. */
#ifndef LOCKSTEP_LOCKSTEP_STORAGE_DURABLE_H
#define LOCKSTEP_LOCKSTEP_STORAGE_DURABLE_H

#include <stdbool.h>

/* Makes the name durable. */
bool durable_sync_parent(const char *path);
/* Renames, and makes the new name durable. */
bool durable_rename(const char *from, const char *to);
/* Gives a file the owner, group and mode of the one that it will replace. */
bool durable_inherit(int fd, const char *path);
/* Fails with EEXIST if `to` exists. Some FUSE file systems have neither an exclusive rename nor hard links. There,
 * `may_lock` allows a lock instead, which may exclude only the processes of this host. */
bool durable_rename_new(const char *from, const char *to, bool may_lock);
/* Fails with ENOENT unless `to` exists. */
bool durable_rename_over(const char *from, const char *to);

#endif
