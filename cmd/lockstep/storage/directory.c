/* The backend for a directory. A file gets its name after it has been synced. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include <xxhash.h>

#include "cmd/files/durable.h"
#include "cmd/lockstep/storage/backend.h"

#define READ_BYTES_MAX ((off_t)128 << 20)

bool storage_fail_errno(struct storage *s, const char *file)
{
    const enum storage_failure failure = errno == ENOENT                      ? STORAGE_ABSENT
                                         : errno == ENOSPC || errno == EDQUOT ? STORAGE_FULL
                                         : errno == EACCES                    ? STORAGE_DENIED
                                                                              : STORAGE_FAILED;

    return storage_fail_file(s, failure, file, strerror(errno));
}

static uint64_t fingerprint_of(const struct stat *st)
{
    const int64_t facts[] = {st->st_size, st->st_mtim.tv_sec, st->st_mtim.tv_nsec};

    return S_ISREG(st->st_mode) ? XXH3_64bits(facts, sizeof facts) | 1 : 0;
}

static bool directory_list(struct storage *s, const char *folder, const char *stem, storage_each *each, void *ctx)
{
    DIR *dir = opendir(storage_path(s, folder));
    const struct dirent *file;
    struct stat st;

    if (dir == NULL) {
        return errno == ENOENT || storage_fail_errno(s, folder);
    }
    for (errno = 0; (file = readdir(dir)) != NULL; errno = 0) {
        if (strncmp(file->d_name, stem, strlen(stem)) == 0 && strcmp(file->d_name, ".") != 0 &&
            strcmp(file->d_name, "..") != 0) {
            /* A file that can't be examined is listed anyway. Reading it will report the error. */
            each(ctx, file->d_name + strlen(stem),
                 fstatat(dirfd(dir), file->d_name, &st, 0) == 0 ? fingerprint_of(&st) : 1);
        }
    }
    const bool ok = errno == 0 || storage_fail_errno(s, folder);
    (void)closedir(dir);
    return ok;
}

static bool directory_has(struct storage *s, const char *file)
{
    return access(storage_path(s, file), F_OK) == 0 || storage_fail_errno(s, file);
}

static bool directory_remove(struct storage *s, const char *file)
{
    if (unlink(storage_path(s, file)) != 0) {
        return storage_fail_errno(s, file);
    }
    if (strchr(file, '/') != NULL) {
        (void)rmdir(dirname(s->path)); /* as in object storage, a folder ends with its last file */
    }
    return true;
}

static const char *directory_get(struct storage *s, const char *file)
{
    return access(storage_path(s, file), R_OK) == 0 || storage_fail_errno(s, file) ? s->path : NULL;
}

static bool directory_peek(struct storage *s, const char *file, void *start, size_t *len)
{
    const int fd = open(storage_path(s, file), O_RDONLY | O_NONBLOCK | O_CLOEXEC);

    if (fd < 0) {
        return storage_fail_errno(s, file);
    }
    const ssize_t n = pread(fd, start, *len, 0);
    const bool ok = n >= 0 || storage_fail_errno(s, file);
    *len = ok ? (size_t)n : 0;
    (void)close(fd);
    return ok;
}

static bool fail_exists(struct storage *s, const char *file)
{
    return storage_fail_file(s, STORAGE_EXISTS, file, "it exists");
}

static bool directory_can_put(struct storage *s, const char *file)
{
    return directory_has(s, file) ? fail_exists(s, file)
                                  : access(dirname(s->path), W_OK | X_OK) == 0 || storage_fail_errno(s, file);
}

bool storage_hand_over(const struct storage *s, const char *path)
{
    return s->owner == 0 || lchown(path, s->owner, s->group) == 0 || errno == EPERM; /* NFS may squash root */
}

/* Creates the folders above the file, and leaves the file's path in s->path. */
static bool make_folders(struct storage *s, const char *file)
{
    char *path = storage_path(s, file);
    bool ok = true;

    for (char *slash = path + strlen(s->name); ok && s->name[0] != '\0' && (slash = strchr(slash + 1, '/')) != NULL;) {
        *slash = '\0';
        ok = mkdir(path, s->is_for_group ? 0750 : 0700) == 0 ? storage_hand_over(s, path) && durable_sync_parent(path)
                                                             : errno == EEXIST;
        *slash = '/';
    }
    return ok || storage_fail_errno(s, file);
}

static FILE *directory_stage(struct storage *s, const char *file, enum storage_mode mode, char part[PATH_MAX])
{
    const bool is_staged = s->staging[0] != '\0';

    if (!make_folders(s, file)) {
        return NULL;
    }
    (void)snprintf(part, PATH_MAX, "%.4080s%c" STORAGE_PART "XXXXXX", is_staged ? s->staging : s->path,
                   is_staged ? '/' : '.');
    const int fd = mkostemp(part, O_CLOEXEC);
    const bool ok =
        fd >= 0 && (mode == STORAGE_OLD ? durable_inherit(fd, s->path) : !s->is_for_group || fchmod(fd, 0640) == 0);
    FILE *out = ok ? fdopen(fd, "w") : NULL;
    if (out == NULL) {
        (void)storage_fail_errno(s, file);
    }
    if (out == NULL && fd >= 0) {
        (void)close(fd);
        (void)unlink(part);
    }
    return out;
}

static bool move_in(struct storage *s, const char *file, const char *from, enum storage_mode mode, bool may_lock)
{
    const char *to = storage_path(s, file);
    struct stat st;

    if (!storage_hand_over(s, from) || !(mode == STORAGE_NEW   ? rename_unsynced_new(from, to, may_lock)
                                         : mode == STORAGE_OLD ? rename_unsynced_over(from, to)
                                                               : rename_unsynced(from, to))) {
        (void)storage_fail_errno(s, file);
        /* errno is no guide: a concurrent writer that has won may have deleted `from`. */
        return mode == STORAGE_NEW && access(to, F_OK) == 0 && fail_exists(s, file);
    }
    if (stat(to, &st) != 0 || !durable_sync_parent(to)) {
        return storage_fail_errno(s, file);
    }
    s->stamp = fingerprint_of(&st);
    return true;
}

static bool directory_put(struct storage *s, const char *file, const char *path, enum storage_mode mode)
{
    return make_folders(s, file) && move_in(s, file, path, mode, true);
}

/* Syncs the file's folder, and deletes the file's unfinished copies, which no writer can complete any more. */
static bool directory_make_durable(struct storage *s, const char *file)
{
    const char *slash = strrchr(file, '/');
    char prefix[NAME_MAX + sizeof STORAGE_PART + 1];

    if (!durable_sync_parent(storage_path(s, file))) {
        return storage_fail_errno(s, file);
    }
    const char *folder = dirname(s->path);
    DIR *dir = opendir(folder);
    if (dir != NULL) {
        (void)snprintf(prefix, sizeof prefix, "%s." STORAGE_PART, slash != NULL ? slash + 1 : file);
        for (const struct dirent *other; (other = readdir(dir)) != NULL;) {
            if (strncmp(other->d_name, prefix, strlen(prefix)) == 0 &&
                strlen(other->d_name) == strlen(prefix) + strlen("XXXXXX")) {
                (void)unlinkat(dirfd(dir), other->d_name, 0);
            }
        }
        (void)closedir(dir);
    }
    return s->name[0] == '\0' || durable_sync_parent(folder) || storage_fail_errno(s, file);
}

static char *directory_read(struct storage *s, const char *file, size_t *len)
{
    FILE *in = fopen(storage_path(s, file), "re");
    char *data = NULL;
    struct stat st;

    if (in != NULL && fstat(fileno(in), &st) == 0) {
        errno = EFBIG;
        data = st.st_size <= READ_BYTES_MAX ? malloc((size_t)st.st_size + 1) : NULL;
        *len = data != NULL ? fread(data, 1, (size_t)st.st_size, in) : 0;
    }
    if (data == NULL || ferror(in)) {
        (void)storage_fail_errno(s, file);
        free(data);
        data = NULL;
    }
    if (in != NULL) {
        (void)fclose(in);
    }
    return data;
}

static bool store(struct storage *s, const char *file, const void *data, size_t len, enum storage_mode mode)
{
    char part[PATH_MAX];
    FILE *out = directory_stage(s, file, mode, part);

    if (out == NULL) {
        return false;
    }
    bool ok = (fd_write_all(fileno(out), data, len) && fsync(fileno(out)) == 0) || storage_fail_errno(s, file);
    (void)fclose(out);
    ok = ok && move_in(s, file, part, mode, false);
    if (!ok) {
        (void)unlink(part);
    }
    return ok;
}

static bool directory_create(struct storage *s, const char *file, const void *data, size_t len)
{
    return store(s, file, data, len, STORAGE_NEW) ? directory_make_durable(s, file)
                                                  : access(storage_path(s, file), F_OK) == 0 && fail_exists(s, file);
}

static bool directory_write(struct storage *s, const char *file, const void *data, size_t len)
{
    if (len > 0) {
        return store(s, file, data, len, STORAGE_ANY);
    }
    if (!make_folders(s, file)) {
        return false;
    }
    const int empty = open(s->path, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0600);
    return (empty >= 0 && close(empty) == 0) || storage_fail_errno(s, file);
}

const struct storage_backend storage_directory = {.list = directory_list,
                                                  .has = directory_has,
                                                  .remove = directory_remove,
                                                  .get = directory_get,
                                                  .peek = directory_peek,
                                                  .can_put = directory_can_put,
                                                  .stage = directory_stage,
                                                  .put = directory_put,
                                                  .create = directory_create,
                                                  .settle = directory_make_durable,
                                                  .read = directory_read,
                                                  .write = directory_write};
