#include "cmd/files/staged_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cmd/files/durable.h"

bool staged_file_open(struct staged_file *file, const char *path, const char *suffix, mode_t mode)
{
    file->path = path;
    (void)snprintf(file->temporary, sizeof file->temporary, "%s%s", path, suffix);
    if (unlink(file->temporary) != 0 && errno != ENOENT) {
        return false;
    }
    const int fd = open(file->temporary, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode);
    file->out = fd >= 0 ? fdopen(fd, "w") : NULL;
    if (file->out == NULL && fd >= 0) {
        (void)close(fd);
    }
    return file->out != NULL;
}

/* Syncs the file if it is complete. Keeps the errno of the first failure. */
static bool sync_and_close(struct staged_file *file, bool is_complete)
{
    const bool is_synced = is_complete && fflush(file->out) == 0 && fsync(fileno(file->out)) == 0;
    const int why = errno;
    const bool is_closed = fclose(file->out) == 0;

    errno = is_synced ? errno : why;
    return is_synced && is_closed;
}

bool staged_file_finish(struct staged_file *file, bool is_complete)
{
    if (sync_and_close(file, is_complete) && durable_rename(file->temporary, file->path)) {
        return true;
    }
    const int why = errno;
    (void)unlink(file->temporary);
    errno = why;
    return false;
}

/* Gives the file the permissions of the one that it will replace, and its owner if this user may do that. */
static void keep_permissions(int fd, const char *old_path)
{
    struct stat old;

    if (stat(old_path, &old) == 0) {
        const int ignored = fchown(fd, old.st_uid, old.st_gid);
        (void)ignored;
        (void)fchmod(fd, old.st_mode & 0777);
    }
}

bool staged_file_write(const char *dir, const char *name, const char *bytes, size_t len)
{
    char path[STAGED_FILE_PATH_BYTES];
    struct staged_file file;

    (void)snprintf(path, sizeof path, "%s/%s", dir, name);
    if (!staged_file_open(&file, path, ".new", 0600)) {
        return false;
    }
    keep_permissions(fileno(file.out), path);
    const ssize_t n = write(fileno(file.out), bytes, len);
    if (n >= 0 && (size_t)n < len) {
        errno = ENOSPC;
    }
    return sync_and_close(&file, n == (ssize_t)len);
}

bool staged_file_rename(const char *dir, const char *name)
{
    char path[STAGED_FILE_PATH_BYTES], fresh[STAGED_FILE_PATH_BYTES + 4];

    (void)snprintf(path, sizeof path, "%s/%s", dir, name);
    (void)snprintf(fresh, sizeof fresh, "%s.new", path);
    return rename_unsynced(fresh, path);
}

bool staged_file_replace(const char *dir, const char *name, const char *bytes, size_t len)
{
    return staged_file_write(dir, name, bytes, len) && staged_file_rename(dir, name) && durable_sync_dir(dir);
}
