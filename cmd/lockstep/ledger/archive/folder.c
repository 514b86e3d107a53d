#include "cmd/lockstep/ledger/archive/folder.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cmd/lockstep/redis/files/temporary.h"
#include "cmd/lockstep/s3/read.h"

#define PART ".part-"

bool folder_init(struct folder *folder, struct books *books, const char *path)
{
    char error[S3_ERROR_MAX] = "write s3://BUCKET/PREFIX", any[PATH_MAX];
    struct s3_name name;
    size_t len = strlen(path);
    *folder = (struct folder){.books = books};
    while (len > 1 && path[len - 1] == '/') {
        len--;
    }
    if (len == 0 || len >= sizeof folder->path) {
        return books_fail(books, "the archive's path must have 1 to %zu bytes", sizeof folder->path - 1);
    }
    memcpy(folder->path, path, len);
    if (strstr(path, "://") == NULL) {
        return true;
    }
    snprintf(any, sizeof any, "%s/file", folder->path);
    folder->s3 = s3_name_parse(any, &name) ? s3_new(&name, error) : NULL;
    return folder->s3 != NULL || books_fail(books, "%s: %s", path, error);
}

void folder_fini(struct folder *folder)
{
    s3_free(folder->s3);
}

static const char *path_of(const struct folder *folder, const char *name, char path[PATH_MAX])
{
    snprintf(path, PATH_MAX, "%s/%s", folder->path, name);
    return path;
}

static const char *key_of(const struct folder *folder, const char *name, char path[PATH_MAX])
{
    return strchr(path_of(folder, name, path) + strlen("s3://"), '/') + 1;
}

/* Takes the reason from the last request, or from errno. */
static enum folder_status fail(struct folder *folder, const char *name, enum folder_status status)
{
    books_fail(folder->books, "%s/%s: %s", folder->path, name,
               folder->s3 != NULL ? s3_error(folder->s3) : strerror(errno));
    folder->books->is_transient = status == FOLDER_FAILED;
    return status;
}

static bool take_cb(void *ctx, const void *bytes, size_t len)
{
    struct lines *content = ctx;
    lines_add(content, bytes, len);
    return content->len <= FOLDER_FILE_BYTES_MAX;
}

static enum folder_status get_object(struct s3 *s3, const char *key, struct lines *content)
{
    struct s3_request get = {.method = "GET", .take = take_cb, .ctx = content};
    unsigned attempts = 0;
    s3_select(s3, key);
    do {
        content->len = 0;
        if (s3_try(s3, &get)) {
            return FOLDER_OK;
        }
    } while (s3_waits(&get, ++attempts));
    return get.status == 404 ? FOLDER_ABSENT : FOLDER_FAILED;
}

static enum folder_status read_file(const char *path, struct lines *content)
{
    char block[65536];
    const int fd = open(path, O_RDONLY | O_CLOEXEC);
    ssize_t n;
    if (fd < 0) {
        return errno == ENOENT ? FOLDER_ABSENT : FOLDER_FAILED;
    }
    content->len = 0;
    do {
        n = read(fd, block, sizeof block);
    } while (n > 0 && take_cb(content, block, (size_t)n));
    const int reason = n > 0 ? EFBIG : errno;
    (void)close(fd);
    errno = reason;
    return n == 0 ? FOLDER_OK : FOLDER_FAILED;
}

enum folder_status folder_read(struct folder *folder, const char *name, struct lines *content)
{
    char path[PATH_MAX];
    const enum folder_status status = folder->s3 != NULL ? get_object(folder->s3, key_of(folder, name, path), content)
                                                         : read_file(path_of(folder, name, path), content);
    return status == FOLDER_OK ? status : fail(folder, name, status);
}

static bool sync_directory(const char *path)
{
    const int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) {
        return false;
    }
    const bool ok = fsync(fd) == 0;
    return close(fd) == 0 && ok;
}

/* Once a file exists, no temporary file for it can succeed, whether its writer is dead or not. */
static void remove_parts(const char *directory, const char *name)
{
    const char *slash = strchr(name, '/');
    char prefix[NAME_MAX];
    DIR *dir = opendir(directory);
    if (dir == NULL) {
        return;
    }
    snprintf(prefix, sizeof prefix, "%s" PART, slash != NULL ? slash + 1 : name);
    for (const struct dirent *file; (file = readdir(dir)) != NULL;) {
        if (strncmp(file->d_name, prefix, strlen(prefix)) == 0) {
            (void)unlinkat(dirfd(dir), file->d_name, 0);
        }
    }
    (void)closedir(dir);
}

bool folder_settle(struct folder *folder, const char *name)
{
    char path[PATH_MAX];
    if (folder->s3 != NULL) {
        return true;
    }
    (void)path_of(folder, name, path);
    char *directory = dirname(path);
    remove_parts(directory, name);
    return (sync_directory(directory) && sync_directory(dirname(directory))) ||
           fail(folder, name, FOLDER_FAILED) == FOLDER_OK;
}

/* Unlike rename, link never replaces a file, also on NFS. */
static enum folder_status create_file(const char *path, const struct lines *content)
{
    char part[PATH_MAX + 16];
    snprintf(part, sizeof part, "%s", path);
    if (mkdir(dirname(part), 0750) != 0 && errno != EEXIST) {
        return FOLDER_FAILED;
    }
    snprintf(part, sizeof part, "%s" PART "XXXXXX", path);
    const int fd = mkostemp(part, O_CLOEXEC);
    if (fd < 0) {
        return FOLDER_FAILED;
    }
    const bool ok = fchmod(fd, 0640) == 0 && temporary_append(fd, content->data, content->len) && fsync(fd) == 0 &&
                    link(part, path) == 0;
    const int reason = errno;
    (void)close(fd);
    (void)unlink(part);
    const enum folder_status status = ok ? FOLDER_OK : access(path, F_OK) == 0 ? FOLDER_EXISTS : FOLDER_FAILED;
    errno = reason;
    return status;
}

static enum folder_status create_object(struct s3 *s3, const char *key, const struct lines *content)
{
    struct s3_request put = {
        .method = "PUT", .header = "if-none-match: *", .body = content->data, .body_bytes = content->len};
    s3_select(s3, key);
    return s3_call(s3, &put) ? FOLDER_OK : put.status == 412 ? FOLDER_EXISTS : FOLDER_FAILED;
}

enum folder_status folder_create(struct folder *folder, const char *name, const struct lines *content)
{
    char path[PATH_MAX];
    const enum folder_status status = folder->s3 != NULL
                                          ? create_object(folder->s3, key_of(folder, name, path), content)
                                          : create_file(path_of(folder, name, path), content);
    if (status != FOLDER_OK) {
        return fail(folder, name, status);
    }
    return folder_settle(folder, name) ? FOLDER_OK : FOLDER_FAILED;
}

static void add_name(void *names, const char *name, const char *etag)
{
    (void)etag;
    lines_add(names, name, strcspn(name, "/\n"));
    lines_add(names, "\n", 1);
}

static bool list_files(const char *path, struct lines *names)
{
    struct dirent **files;
    const int n = scandir(path, &files, NULL, NULL);
    if (n < 0) {
        return false;
    }
    for (int i = 0; i < n; i++) {
        add_name(names, files[i]->d_name, "");
        free(files[i]);
    }
    free((void *)files);
    return true;
}

bool folder_list(struct folder *folder, const char *directory, struct lines *names)
{
    char path[PATH_MAX];
    const bool ok = folder->s3 != NULL ? s3_list(folder->s3, key_of(folder, directory, path), add_name, names)
                                       : list_files(path_of(folder, directory, path), names);
    return ok || fail(folder, directory, FOLDER_FAILED) == FOLDER_OK;
}
