/* The system calls behind the disk of the production env. Everything here blocks. disk.c decides on which thread.
 *
 * Durability. If the file system allows it, a write is O_DIRECT|O_DSYNC. To overwrite zero-filled blocks then costs a
 * single forced write and no metadata. Elsewhere it is pwrite and fdatasync. A new file is written in full under a
 * temporary name, synced and renamed. Then the directory is synced. So either the whole file exists, or none.
 *
 * Bulk files are written with O_DIRECT if that works. So a gigabyte neither displaces the page cache nor is written
 * back in one burst. For reading, they are opened without O_DIRECT: they may be read again soon, so the page cache
 * helps.
 *
 * Removing a gigabyte at once blocks the disk for a tenth of a second or more, above all if the file system tells the
 * disk which blocks are free (discard). So the name is removed at once, and the space is freed in small steps, with
 * pauses. After a power cut in between, the file system frees the rest, because the file has no name. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/text.h"
#include "consensus/env/data_dir.h"
#include "consensus/env/internal.h"

static const char tmp_suffix[] = ".tmp";
static const char probe_name[] = "probe.tmp";

enum env_status env_uv_dir_open(struct env_uv *env, const char *dir)
{
    int error = data_dir_make(dir);
    if (error != 0) {
        errno = error;
        return env_status_of_errno(error);
    }
    env->dir_fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    env->dir_path = env->dir_fd >= 0 ? realpath(dir, NULL) : NULL;
    return env->dir_path == NULL ? env_status_of_errno(errno) : ENV_OK;
}

/* Makes the directory again after it was deleted. One that has appeared in its place is taken only if it is empty. */
static bool remake_dir(const struct env_uv *env)
{
    if ((rmdir(env->dir_path) != 0 && errno != ENOENT) || data_dir_make(env->dir_path) != 0) {
        return false;
    }
    const int fd = open(env->dir_path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    const bool is_open = fd >= 0 && dup3(fd, env->dir_fd, O_CLOEXEC) >= 0;
    if (fd >= 0) {
        close(fd);
    }
    return is_open;
}

/* Creates a file. Without a directory that fails with EACCES, which callers wait out: they may have the last copy of
 * the data in memory. */
static int open_new(const struct env_uv *env, const char *name, int flags)
{
    flags |= O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW | (env->direct ? O_DIRECT : 0);
    int fd = openat(env->dir_fd, name, flags, 0600);

    if (fd < 0 && errno == ENOENT) {
        fd = remake_dir(env) ? openat(env->dir_fd, name, flags, 0600) : -1;
        errno = fd < 0 ? EACCES : errno;
    }
    return fd;
}

/* Remove what an interrupted creation left. */
void env_uv_dir_tidy(struct env_uv *env)
{
    int fd = openat(env->dir_fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *dir = fd < 0 ? NULL : fdopendir(fd);
    if (dir == NULL) {
        if (fd >= 0) {
            close(fd);
        }
        return;
    }
    for (struct dirent *entry = readdir(dir); entry != NULL; entry = readdir(dir)) {
        if (text_ends_with(entry->d_name, tmp_suffix)) {
            unlinkat(env->dir_fd, entry->d_name, 0);
        }
    }
    closedir(dir);
}

static int open_flags(const struct env_uv *env)
{
    return O_RDWR | O_CLOEXEC | O_NOFOLLOW | (env->direct ? O_DIRECT | O_DSYNC : 0);
}

bool env_uv_probe_direct(struct env_uv *env)
{
    int fd = openat(env->dir_fd, probe_name, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC | O_DIRECT | O_DSYNC, 0600);
    if (fd < 0) {
        unlinkat(env->dir_fd, probe_name, 0); /* some systems create the file before they refuse the flag */
        return false;
    }
    bool works = pwrite(fd, env->zeros, ENV_BLOCK, 0) == (ssize_t)ENV_BLOCK;
    close(fd);
    unlinkat(env->dir_fd, probe_name, 0);
    return works;
}

static int write_all(int fd, uint64_t offset, const uint8_t *buf, size_t len)
{
    while (len > 0) {
        ssize_t n = pwrite(fd, buf, len, (off_t)offset);
        if (n < 0) {
            if (errno == EINTR) {
                continue;
            }
            return errno;
        }
        if (n == 0) {
            return EIO;
        }
        buf += n;
        offset += (uint64_t)n;
        len -= (size_t)n;
    }
    return 0;
}

enum env_status env_uv_file_write(const struct env_uv *env, int fd, uint64_t offset, const void *buf, size_t len)
{
    int error = write_all(fd, offset, buf, len);
    if (error == 0 && !env->direct && fdatasync(fd) != 0) {
        error = errno;
    }
    return env_status_of_errno(error);
}

/* Decides how many of the `n` bytes read at `offset` are kept. Only whole blocks are, since O_DIRECT can't continue in
 * the middle of one. A partial block is kept only at the end of the file, and then `*ended` is set. */
static int check_partial_io(int fd, uint64_t offset, size_t n, size_t *kept, bool *ended)
{
    struct stat stat;

    *kept = n / ENV_BLOCK * ENV_BLOCK;
    *ended = false;
    if (n > 0 && *kept == n) {
        return 0;
    }
    if (fstat(fd, &stat) != 0) {
        return errno;
    }
    *ended = offset + n >= (uint64_t)stat.st_size;
    *kept = *ended ? n : *kept;
    return *ended || *kept > 0 ? 0 : EIO;
}

static enum env_status read_all(int fd, uint64_t offset, void *buf, size_t len)
{
    uint8_t *to = buf;
    while (len > 0) {
        size_t kept;
        bool ended;
        ssize_t n = pread(fd, to, len, (off_t)offset);
        if (n < 0) {
            if (errno == EINTR) {
                continue;
            }
            return env_status_of_errno(errno);
        }
        int error = check_partial_io(fd, offset, (size_t)n, &kept, &ended);
        if (error != 0) {
            return env_status_of_errno(error);
        }
        to += kept;
        offset += (uint64_t)kept;
        len -= kept;
        if (ended) {
            memset(to, 0, len);
            return ENV_OK;
        }
    }
    return ENV_OK;
}

enum env_status env_uv_file_read(struct env_uv *env, int fd, uint64_t offset, void *buf, size_t len)
{
    const enum env_status status = read_all(fd, offset, buf, len);

    if (status == ENV_IO) {
        atomic_store_explicit(&env->read_failed, true, memory_order_relaxed);
    }
    return status;
}

static int sync_dir(const struct env_uv *env)
{
    return fsync(env->dir_fd) == 0 ? 0 : errno;
}

static struct env_file *file_new(int fd)
{
    struct env_file *file = calloc(1, sizeof *file);
    if (file != NULL) {
        file->fd = fd;
    }
    return file;
}

static int fill_zeros(const struct env_uv *env, int fd, uint64_t size, bool is_gentle)
{
    /* fallocate gives one extent where possible, and fails early if the disk is full. Not every file system has it. */
    if (size > 0 && fallocate(fd, 0, 0, (off_t)size) != 0 && errno != EOPNOTSUPP && errno != ENOSYS && errno != EINTR) {
        return errno;
    }
    for (uint64_t at = 0; at < size; at += ENV_UV_ZEROS_BYTES) {
        size_t n = size - at < ENV_UV_ZEROS_BYTES ? (size_t)(size - at) : ENV_UV_ZEROS_BYTES;
        int error = write_all(fd, at, env->zeros, n);
        if (error != 0) {
            return error;
        }
        if (is_gentle && fdatasync(fd) != 0) {
            return errno;
        }
    }
    return fsync(fd) == 0 ? 0 : errno;
}

static int make_tmp(const struct env_uv *env, const char *tmp, uint64_t size, bool is_gentle)
{
    int fd = open_new(env, tmp, O_TRUNC);
    if (fd < 0) {
        return errno;
    }
    int error = fill_zeros(env, fd, size, is_gentle);
    close(fd);
    return error;
}

enum env_status env_uv_file_create(struct env_uv *env, const char *name, uint64_t size, bool is_gentle,
                                   struct env_file **out)
{
    char tmp[ENV_UV_NAME_BYTES];
    assert(size % ENV_BLOCK == 0);
    assert(name != NULL);
    assert(strlen(name) + sizeof tmp_suffix <= sizeof tmp);
    snprintf(tmp, sizeof tmp, "%s%s", name, tmp_suffix);
    if (faccessat(env->dir_fd, name, F_OK, AT_SYMLINK_NOFOLLOW) == 0) {
        return ENV_EXISTS; /* the directory is locked: nobody else creates it meanwhile */
    }
    int error = make_tmp(env, tmp, size, is_gentle);
    if (error != 0) {
        goto err;
    }
    int fd = openat(env->dir_fd, tmp, open_flags(env));
    if (fd < 0) {
        error = errno;
        goto err;
    }
    struct env_file *file = file_new(fd);
    if (file == NULL) {
        error = ENOMEM;
        goto err_after_open;
    }
    if (renameat(env->dir_fd, tmp, env->dir_fd, name) != 0) {
        error = errno;
        goto err_after_file;
    }
    error = sync_dir(env);
    if (error != 0) {
        unlinkat(env->dir_fd, name, 0);
        goto err_after_file;
    }
    *out = file;
    return ENV_OK;
err_after_file:
    free(file);
err_after_open:
    close(fd);
err:
    unlinkat(env->dir_fd, tmp, 0);
    return env_status_of_errno(error == ENOENT ? EACCES : error); /* the file was deleted while it was filled */
}

enum env_status env_uv_file_open(struct env_uv *env, const char *name, struct env_file **out, uint64_t *size)
{
    int fd = openat(env->dir_fd, name, open_flags(env));
    if (fd < 0) {
        return env_status_of_errno(errno);
    }
    struct stat stat;
    if (fstat(fd, &stat) != 0 || !S_ISREG(stat.st_mode)) {
        close(fd);
        return ENV_IO;
    }
    struct env_file *file = file_new(fd);
    if (file == NULL) {
        close(fd);
        return ENV_NO_MEMORY;
    }
    *size = (uint64_t)stat.st_size;
    *out = file;
    return ENV_OK;
}

static enum env_status bulk_file(int fd, struct env_file **out)
{
    struct env_file *file = file_new(fd);
    if (file == NULL) {
        close(fd);
        return ENV_NO_MEMORY;
    }
    file->bulk = true;
    *out = file;
    return ENV_OK;
}

enum env_status env_uv_bulk_create(struct env_uv *env, const char *name, struct env_file **out)
{
    int fd = open_new(env, name, O_EXCL);
    return fd < 0 ? env_status_of_errno(errno) : bulk_file(fd, out);
}

enum env_status env_uv_bulk_open(struct env_uv *env, const char *name, bool is_uncached, struct env_file **out,
                                 size_t *size)
{
    int fd = openat(env->dir_fd, name, O_RDWR | O_CLOEXEC | O_NOFOLLOW | (is_uncached && env->direct ? O_DIRECT : 0));
    if (fd < 0) {
        return env_status_of_errno(errno);
    }
    struct stat stat;
    if (fstat(fd, &stat) != 0 || !S_ISREG(stat.st_mode)) {
        close(fd);
        return ENV_IO;
    }
    (void)posix_fadvise(fd, 0, 0, is_uncached && !env->direct ? POSIX_FADV_DONTNEED : POSIX_FADV_SEQUENTIAL);
    *size = (size_t)stat.st_size;
    return bulk_file(fd, out);
}

enum env_status env_uv_bulk_write(int fd, uint64_t offset, const void *buf, size_t len)
{
    return env_status_of_errno(write_all(fd, offset, buf, len));
}

enum env_status env_uv_bulk_sync(int fd)
{
    return env_status_of_errno(fdatasync(fd) == 0 ? 0 : errno);
}

enum env_status env_uv_file_rename(struct env_uv *env, const char *from, const char *to)
{
    if (renameat(env->dir_fd, from, env->dir_fd, to) != 0) {
        return env_status_of_errno(errno);
    }
    return env_status_of_errno(sync_dir(env));
}

/* A removed file is freed in steps of this size. Writes wait during a step: at most 1.4 ms on a virtual disk. */
#define SHRINK_BYTES (4u << 20)
#define SHRINK_PAUSE_US 4000u

/* Wrap the descriptor of an unlinked file, to free it in steps. Returns NULL if the file is small, or has another hard
 * link. */
static struct env_file *unnamed_file(int fd)
{
    struct stat stat;
    if (fd < 0) {
        return NULL;
    }
    struct env_file *file = NULL;
    if (fstat(fd, &stat) == 0 && S_ISREG(stat.st_mode) && stat.st_nlink == 0 && stat.st_size > (off_t)SHRINK_BYTES) {
        file = file_new(fd);
    }
    if (file == NULL) {
        close(fd);
        return NULL;
    }
    file->closing = true;
    file->giving_back = (uint64_t)stat.st_size;
    return file;
}

enum env_status env_uv_file_remove(struct env_uv *env, const char *name, struct env_file **rest)
{
    int fd = rest == NULL ? -1 : openat(env->dir_fd, name, O_RDWR | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
    if (rest != NULL) {
        *rest = NULL;
    }
    if (unlinkat(env->dir_fd, name, 0) != 0) {
        int error = errno;
        if (fd >= 0) {
            close(fd);
        }
        return env_status_of_errno(error);
    }
    if (rest != NULL) {
        *rest = unnamed_file(fd);
    }
    return env_status_of_errno(sync_dir(env));
}

bool env_uv_file_shrink(struct env_file *file)
{
    if (file->giving_back == 0) {
        return false;
    }
    file->giving_back -= file->giving_back < SHRINK_BYTES ? file->giving_back : SHRINK_BYTES;
    if (ftruncate(file->fd, (off_t)file->giving_back) != 0) {
        return false; /* closing the file gives back the rest */
    }
    usleep(SHRINK_PAUSE_US);
    return true;
}

enum env_status env_uv_file_list(struct env_uv *env, void (*each)(void *ctx, const char *name, uint64_t size),
                                 void *ctx)
{
    int fd = openat(env->dir_fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) {
        return env_status_of_errno(errno);
    }
    DIR *dir = fdopendir(fd);
    if (dir == NULL) {
        int error = errno;
        close(fd);
        return env_status_of_errno(error);
    }
    errno = 0;
    for (struct dirent *entry = readdir(dir); entry != NULL; entry = readdir(dir)) {
        struct stat stat;
        if (fstatat(env->dir_fd, entry->d_name, &stat, AT_SYMLINK_NOFOLLOW) == 0 && S_ISREG(stat.st_mode) &&
            !text_ends_with(entry->d_name, tmp_suffix)) {
            each(ctx, entry->d_name, (uint64_t)stat.st_size);
        }
        errno = 0;
    }
    int error = errno;
    closedir(dir);
    return env_status_of_errno(error);
}

uint64_t env_uv_file_space(const struct env_uv *env)
{
    struct statvfs stat;
    if (fstatvfs(env->dir_fd, &stat) != 0) {
        return 0;
    }
    return (uint64_t)stat.f_bavail * stat.f_frsize;
}
