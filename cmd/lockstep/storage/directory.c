/* The backend for a directory. A file gets its name after it has been synced. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include <xxhash.h>

#include "cmd/lockstep/redis/files/temporary.h"
#include "cmd/lockstep/storage/backend.h"

#define READ_BYTES_MAX ((off_t)128 << 20)

static bool fail(struct storage *s, const char *file)
{
    const enum storage_failure failure = errno == ENOENT                      ? STORAGE_ABSENT
                                         : errno == ENOSPC || errno == EDQUOT ? STORAGE_FULL
                                                                              : STORAGE_FAILED;

    return storage_fail_file(s, failure, file, strerror(errno));
}

static uint64_t stamp_of(const struct stat *st)
{
    const int64_t facts[] = {st->st_size, st->st_mtim.tv_sec, st->st_mtim.tv_nsec};

    return S_ISREG(st->st_mode) ? XXH3_64bits(facts, sizeof facts) | 1 : 0;
}

static bool directory_list(struct storage *s, const char *folder, storage_each *each, void *ctx)
{
    DIR *dir = opendir(storage_path(s, folder));
    const struct dirent *file;
    struct stat st;

    if (dir == NULL) {
        return errno == ENOENT || fail(s, folder);
    }
    for (errno = 0; (file = readdir(dir)) != NULL; errno = 0) {
        if (strcmp(file->d_name, ".") != 0 && strcmp(file->d_name, "..") != 0) {
            /* Whoever reads a file that can't be examined finds out why. */
            each(ctx, file->d_name, fstatat(dirfd(dir), file->d_name, &st, 0) == 0 ? stamp_of(&st) : 1);
        }
    }
    const bool ok = errno == 0 || fail(s, folder);
    (void)closedir(dir);
    return ok;
}

static bool directory_has(struct storage *s, const char *file)
{
    return access(storage_path(s, file), F_OK) == 0 || fail(s, file);
}

static bool directory_remove(struct storage *s, const char *file)
{
    if (unlink(storage_path(s, file)) != 0) {
        return fail(s, file);
    }
    if (strchr(file, '/') != NULL) {
        (void)rmdir(dirname(s->path)); /* as in object storage, a folder ends with its last file */
    }
    return true;
}

static const char *directory_get(struct storage *s, const char *file)
{
    return access(storage_path(s, file), R_OK) == 0 || fail(s, file) ? s->path : NULL;
}

static bool sync_parent(const char *path)
{
    char copy[PATH_MAX];

    (void)snprintf(copy, sizeof copy, "%s", path);
    const int fd = open(dirname(copy), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) {
        return false;
    }
    const bool ok = fsync(fd) == 0;
    return close(fd) == 0 && ok;
}

/* Leaves the file's path in s->path. */
static bool make_folders(struct storage *s, const char *file)
{
    char *path = storage_path(s, file);
    bool ok = true;

    for (char *slash = path + strlen(s->name); ok && (slash = strchr(slash + 1, '/')) != NULL;) {
        *slash = '\0';
        ok = mkdir(path, 0700) == 0 ? sync_parent(path) : errno == EEXIST;
        *slash = '/';
    }
    return ok || fail(s, file);
}

static bool move_in(struct storage *s, const char *file, const char *from)
{
    struct stat st;

    if (stat(from, &st) != 0 || rename(from, s->path) != 0 || !sync_parent(s->path)) {
        return fail(s, file);
    }
    s->stamp = stamp_of(&st);
    return true;
}

static bool directory_put(struct storage *s, const char *file, const char *path)
{
    return directory_has(s, file) ? storage_fail_file(s, STORAGE_EXISTS, file, "it exists")
                                  : make_folders(s, file) && move_in(s, file, path);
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
        (void)fail(s, file);
        free(data);
        data = NULL;
    }
    if (in != NULL) {
        (void)fclose(in);
    }
    return data;
}

static bool directory_write(struct storage *s, const char *file, const void *data, size_t len)
{
    const bool is_staged = s->staging[0] != '\0';
    char part[PATH_MAX + 16];

    if (!make_folders(s, file)) {
        return false;
    }
    if (len == 0) {
        const int empty = open(s->path, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0600);
        return (empty >= 0 && close(empty) == 0) || fail(s, file);
    }
    (void)snprintf(part, sizeof part, "%s%cpart-XXXXXX", is_staged ? s->staging : s->path, is_staged ? '/' : '.');
    const int fd = mkostemp(part, O_CLOEXEC);
    if (fd < 0) {
        return fail(s, file);
    }
    bool ok = (temporary_append(fd, data, len) && fsync(fd) == 0) || fail(s, file);
    (void)close(fd);
    ok = ok && move_in(s, file, part);
    if (!ok) {
        (void)unlink(part);
    }
    return ok;
}

const struct storage_backend storage_directory = {.list = directory_list,
                                                  .has = directory_has,
                                                  .remove = directory_remove,
                                                  .get = directory_get,
                                                  .put = directory_put,
                                                  .read = directory_read,
                                                  .write = directory_write};
