#include "cmd/lockstep/repository/repository.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <libgen.h>
#include <stdarg.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cmd/files/private_file.h"
#include "cmd/files/entries.h"
#include "cmd/lockstep/s3/read.h"
#include "cmd/lockstep/s3/transfer.h"

#define MARKER "lockstep-repository.json"
#define VERSION 1

void numbers_add(struct numbers *numbers, uint64_t number)
{
    if (numbers->n == numbers->capacity) {
        uint64_t *grown = realloc(numbers->at, (2 * numbers->n + 64) * sizeof *grown);
        if (grown == NULL) {
            numbers->is_incomplete = true;
            return;
        }
        numbers->at = grown;
        numbers->capacity = 2 * numbers->n + 64;
    }
    numbers->at[numbers->n++] = number;
}

bool numbers_sort(struct numbers *numbers)
{
    if (numbers->n > 0) {
        qsort(numbers->at, numbers->n, sizeof *numbers->at, index_compare);
    }
    return !numbers->is_incomplete;
}

size_t numbers_up_to(const struct numbers *numbers, uint64_t limit)
{
    size_t n = numbers->n;

    while (n > 0 && numbers->at[n - 1] > limit) {
        n--;
    }
    return n;
}

bool repository_fail(struct repository *r, const char *format, ...)
{
    char text[REPOSITORY_ERROR_MAX];
    va_list args;

    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    memcpy(r->error, text, sizeof text);
    return false;
}

/* `why` NULL: that of the last request, or errno. */
static bool file_fail(struct repository *r, const char *file, const char *why)
{
    return repository_fail(r, "%s/%s: %s", r->name, file,
                           why != NULL     ? why
                           : r->s3 != NULL ? s3_error(r->s3)
                                           : strerror(errno));
}

static char *path_of(struct repository *r, const char *file)
{
    (void)snprintf(r->path, sizeof r->path, "%s/%s", r->name, file);
    return r->path;
}

static const char *key_of(struct repository *r, const char *file)
{
    return strchr(path_of(r, file) + strlen("s3://"), '/') + 1;
}

static struct s3 *object_of(struct repository *r, const char *file)
{
    s3_select(r->s3, key_of(r, file));
    return r->s3;
}

bool repository_init(struct repository *r, const char *name)
{
    char error[S3_ERROR_MAX] = "write a directory, or s3://BUCKET/PREFIX/";
    struct s3_name marker;
    size_t len = strlen(name);

    *r = (struct repository){0};
    while (len > 1 && name[len - 1] == '/') {
        len--;
    }
    if (len == 0 || len >= sizeof r->name) {
        return repository_fail(r, "the name of a repository has 1 to %zu bytes", sizeof r->name - 1);
    }
    memcpy(r->name, name, len);
    if (strstr(name, "://") == NULL) {
        return true;
    }
    r->s3 = s3_name_parse(path_of(r, MARKER), &marker) ? s3_new(&marker, error) : NULL;
    return r->s3 != NULL || repository_fail(r, "%s: %s", name, error);
}

void repository_fini(struct repository *r)
{
    spool_close(&r->spool);
    s3_free(r->s3);
    r->s3 = NULL;
}

bool repository_is_named(const char *name)
{
    struct repository r;
    const bool is =
        repository_init(&r, name) &&
        (r.s3 == NULL ? access(path_of(&r, MARKER), F_OK) == 0
                      : name[strlen(name) - 1] == '/' && s3_call(r.s3, &(struct s3_request){.method = "HEAD"}));

    repository_fini(&r);
    return is;
}

static bool check_version(struct repository *r)
{
    json_t *marker = repository_read(r, MARKER);
    const bool ok = marker != NULL && (json_integer_value(json_object_get(marker, "version")) == VERSION ||
                                       file_fail(r, MARKER, "a newer version wrote it: use that version"));

    json_decref(marker);
    return ok;
}

bool repository_open(struct repository *r, const char *name)
{
    return repository_init(r, name) && check_version(r);
}

struct top {
    bool has_marker;
    const char *taken;
};

static void top_cb(void *ctx, const char *name)
{
    static const char *const ours[] = {REPOSITORY_LOGS, REPOSITORY_POINTS, REPOSITORY_BACKUPS, REPOSITORY_STATUS};
    struct top *top = ctx;

    top->has_marker = top->has_marker || strcmp(name, MARKER) == 0;
    for (size_t i = 0; i < sizeof ours / sizeof ours[0]; i++) {
        top->taken = strcmp(name, ours[i]) == 0 ? ours[i] : top->taken;
    }
}

bool repository_create(struct repository *r)
{
    struct top top = {0};

    if (!repository_list(r, "", top_cb, &top)) {
        return false;
    }
    if (top.has_marker) {
        return check_version(r);
    }
    return top.taken != NULL ? file_fail(r, top.taken, "it exists, and is of no repository: give an empty directory")
                             : repository_write(r, MARKER, json_pack("{s:i}", "version", VERSION));
}

bool repository_list(struct repository *r, const char *folder, void (*each)(void *ctx, const char *name), void *ctx)
{
    char prefix[REPOSITORY_FILE_MAX];
    struct dirent **files;

    if (r->s3 != NULL) {
        (void)snprintf(prefix, sizeof prefix, "%s%s", folder, folder[0] != '\0' ? "/" : "");
        return s3_list(r->s3, key_of(r, prefix), each, ctx) || file_fail(r, folder, NULL);
    }
    const int n = scandir(path_of(r, folder), &files, NULL, NULL);
    if (n < 0) {
        return errno == ENOENT || file_fail(r, folder, NULL);
    }
    for (int i = 0; i < n; i++) {
        each(ctx, files[i]->d_name);
        free(files[i]);
    }
    free((void *)files);
    return true;
}

const char *repository_get(struct repository *r, const char *file)
{
    char error[S3_ERROR_MAX];

    if (r->s3 == NULL) {
        return path_of(r, file);
    }
    if (r->scratch[0] != '\0') {
        (void)snprintf(r->spool.path, sizeof r->spool.path, "%s/download", r->scratch);
    }
    if (r->spool.path[0] != '\0' || spool_open(&r->spool, "download", error)) {
        (void)unlink(r->spool.path);
        if (s3_download(object_of(r, file), r->spool.path, error)) {
            return r->spool.path;
        }
    }
    (void)file_fail(r, file, error);
    return NULL;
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

static bool move_in(struct repository *r, const char *file, const char *from)
{
    char *path = path_of(r, file);
    bool ok = true;

    for (char *slash = path + strlen(r->name); ok && (slash = strchr(slash + 1, '/')) != NULL;) {
        *slash = '\0';
        ok = mkdir(path, 0700) == 0 ? sync_parent(path) : errno == EEXIST;
        *slash = '/';
    }
    return (ok && rename(from, path) == 0 && sync_parent(path)) || file_fail(r, file, NULL);
}

bool repository_put(struct repository *r, const char *file, const char *path)
{
    char error[S3_ERROR_MAX];

    if (r->s3 == NULL) {
        return access(path_of(r, file), F_OK) == 0 ? file_fail(r, file, "it exists") : move_in(r, file, path);
    }
    const bool ok = s3_upload(object_of(r, file), path, true, error) || file_fail(r, file, error);
    (void)unlink(path);
    return ok;
}

json_t *repository_read(struct repository *r, const char *file)
{
    char *text = r->s3 != NULL ? s3_read(r->s3, key_of(r, file)) : NULL;

    if (r->s3 != NULL ? text == NULL : access(path_of(r, file), R_OK) != 0) {
        (void)file_fail(r, file, NULL);
        return NULL;
    }
    json_t *object = text != NULL ? json_loads(text, 0, NULL) : json_load_file(r->path, 0, NULL);
    free(text);
    if (object == NULL) {
        (void)file_fail(r, file, "it is damaged");
    }
    return object;
}

static bool write_text(struct repository *r, const char *file, const char *text)
{
    char path[PATH_MAX];

    if (r->s3 != NULL) {
        struct s3_request put = {.method = "PUT", .body = text, .body_bytes = strlen(text)};
        return s3_call(object_of(r, file), &put) || file_fail(r, file, NULL);
    }
    (void)snprintf(path, sizeof path, "%s/text", r->scratch);
    FILE *out = private_file_create(path);
    if (out == NULL) {
        return file_fail(r, file, NULL);
    }
    const bool ok = (fputs(text, out) >= 0 && fflush(out) == 0 && fsync(fileno(out)) == 0) || file_fail(r, file, NULL);
    (void)fclose(out);
    return ok && move_in(r, file, path);
}

bool repository_write(struct repository *r, const char *file, json_t *object)
{
    char *text = json_dumps(object, JSON_COMPACT);
    const bool ok = text != NULL ? write_text(r, file, text) : file_fail(r, file, "out of memory");

    free(text);
    json_decref(object);
    return ok;
}

bool repository_remove(struct repository *r, const char *file)
{
    struct s3_request request = {.method = "DELETE"};

    if (r->s3 != NULL) {
        return s3_call(object_of(r, file), &request) || request.status == 404 || file_fail(r, file, NULL);
    }
    if (unlink(path_of(r, file)) != 0 && errno != ENOENT) {
        return file_fail(r, file, NULL);
    }
    (void)rmdir(dirname(r->path)); /* as in object storage, a folder ends with its last file */
    return true;
}

const char *repository_timed_file(char file[REPOSITORY_FILE_MAX], const char *folder, uint64_t time_ms)
{
    (void)snprintf(file, REPOSITORY_FILE_MAX, "%s/%015" PRIu64 ".json", folder, time_ms);
    return file;
}

static void time_cb(void *ctx, const char *name)
{
    const uint64_t time_ms = strtoull(name, NULL, 10);
    char file[REPOSITORY_FILE_MAX];

    if (strcmp(repository_timed_file(file, "", time_ms) + 1, name) == 0) {
        numbers_add(ctx, time_ms);
    }
}

bool repository_list_times(struct repository *r, const char *folder, struct numbers *times)
{
    return repository_list(r, folder, time_cb, times) && (numbers_sort(times) || repository_fail(r, "out of memory"));
}
