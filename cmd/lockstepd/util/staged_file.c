#include "cmd/lockstepd/util/staged_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

/* Give the file the permissions of the one that it will replace. The owner may be another user: then it can't be kept.
 */
static void keep_permissions(int fd, const char *old_path)
{
    struct stat old;

    if (stat(old_path, &old) == 0) {
        const int ignored = fchown(fd, old.st_uid, old.st_gid);
        (void)ignored;
        (void)fchmod(fd, old.st_mode & 0777);
    }
}

static bool close_keeping_errno(int fd, bool ok)
{
    const int why = errno;

    (void)close(fd);
    errno = why;
    return ok;
}

bool staged_file_write(const char *dir, const char *name, const char *bytes, size_t len)
{
    char path[STAGED_FILE_PATH_BYTES], fresh[STAGED_FILE_PATH_BYTES + 4];

    (void)snprintf(path, sizeof path, "%s/%s", dir, name);
    (void)snprintf(fresh, sizeof fresh, "%s.new", path);
    const int fd = open(fresh, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (fd < 0) {
        return false;
    }
    keep_permissions(fd, path);
    const ssize_t n = write(fd, bytes, len);
    if (n >= 0 && (size_t)n < len) {
        errno = ENOSPC;
    }
    return close_keeping_errno(fd, n == (ssize_t)len && fsync(fd) == 0);
}

bool staged_file_rename(const char *dir, const char *name)
{
    char path[STAGED_FILE_PATH_BYTES], fresh[STAGED_FILE_PATH_BYTES + 4];

    (void)snprintf(path, sizeof path, "%s/%s", dir, name);
    (void)snprintf(fresh, sizeof fresh, "%s.new", path);
    return rename(fresh, path) == 0;
}

bool staged_file_sync_dir(const char *dir)
{
    const int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

    return fd >= 0 && close_keeping_errno(fd, fsync(fd) == 0);
}

bool staged_file_replace(const char *dir, const char *name, const char *bytes, size_t len)
{
    return staged_file_write(dir, name, bytes, len) && staged_file_rename(dir, name) && staged_file_sync_dir(dir);
}
