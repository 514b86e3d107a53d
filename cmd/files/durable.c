#include "cmd/files/durable.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

bool fd_write_all(int fd, const void *data, size_t len)
{
    for (size_t at = 0; at < len;) {
        const ssize_t n = write(fd, (const char *)data + at, len - at);
        if (n < 0 && errno != EINTR) {
            return false;
        }
        at += n > 0 ? (size_t)n : 0;
    }
    return true;
}

static int open_parent(const char *path)
{
    char copy[PATH_MAX];

    (void)snprintf(copy, sizeof copy, "%s", path);
    return open(dirname(copy), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

static bool sync_and_close(int fd)
{
    if (fd < 0) {
        return false;
    }
    const bool ok = fsync(fd) == 0;
    return close(fd) == 0 && ok;
}

bool durable_sync_dir(const char *dir)
{
    return sync_and_close(open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC));
}

bool durable_sync_parent(const char *path)
{
    return sync_and_close(open_parent(path));
}

bool durable_rename(const char *from, const char *to)
{
    if (rename(from, to) != 0) {
        return false;
    }
    if (durable_sync_parent(to)) {
        return true;
    }
    if (errno != EACCES && errno != EINVAL) {
        return false;
    }
    sync(); /* the directory may be written but not read, or its file system can't sync one */
    return true;
}

bool durable_inherit(int fd, const char *path)
{
    struct stat old, own;

    return stat(path, &old) == 0 && fstat(fd, &own) == 0 &&
           ((old.st_uid == own.st_uid && old.st_gid == own.st_gid) || fchown(fd, old.st_uid, old.st_gid) == 0) &&
           (old.st_mode == own.st_mode || fchmod(fd, old.st_mode & 0777) == 0);
}

bool rename_unsynced(const char *from, const char *to)
{
    return rename(from, to) == 0;
}

bool rename_unsynced_at(int from_dir_fd, const char *from, int to_dir_fd, const char *to)
{
    return renameat(from_dir_fd, from, to_dir_fd, to) == 0;
}

static bool is_unsupported(void)
{
    return errno == EINVAL || errno == ENOSYS || errno == EOPNOTSUPP || errno == EPERM;
}

static bool rename_locked(const char *from, const char *to)
{
    const int fd = open_parent(to);

    if (fd < 0) {
        return false;
    }
    errno = EEXIST;
    const bool ok = flock(fd, LOCK_EX) == 0 && access(to, F_OK) != 0 && errno == ENOENT && rename(from, to) == 0;
    return close(fd) == 0 && ok;
}

/* This needs fallbacks, because NFS supports no flags for rename, and FAT has no hard links. */
bool rename_unsynced_new(const char *from, const char *to, bool may_lock)
{
    if (renameat2(AT_FDCWD, from, AT_FDCWD, to, RENAME_NOREPLACE) == 0) {
        return true;
    }
    if (is_unsupported() && link(from, to) == 0) {
        (void)unlink(from);
        return true;
    }
    return is_unsupported() && may_lock && rename_locked(from, to);
}

bool rename_unsynced_over(const char *from, const char *to)
{
    if (renameat2(AT_FDCWD, from, AT_FDCWD, to, RENAME_EXCHANGE) == 0) {
        return unlink(from) == 0 || errno == ENOENT;
    }
    return is_unsupported() && access(to, F_OK) == 0 && rename(from, to) == 0;
}
