/* The backend for a prefix in object storage. */
#include <errno.h>
#include <string.h>
#include <unistd.h>
#include <xxhash.h>

#include "cmd/files/private_file.h"
#include "cmd/lockstep/s3/read.h"
#include "cmd/lockstep/s3/refusal.h"
#include "cmd/lockstep/s3/transfer.h"
#include "cmd/lockstep/storage/backend.h"

static const char *key_of(struct storage *s, const char *file)
{
    return strchr(storage_path(s, file) + strlen("s3://"), '/') + 1;
}

static struct s3 *object_of(struct storage *s, const char *file)
{
    s3_select(s->s3, key_of(s, file));
    return s->s3;
}

static bool fail(struct storage *s, const char *file, const char *why)
{
    static const enum storage_failure failures[] = {[S3_ABSENT] = STORAGE_ABSENT,
                                                    [S3_EXISTS] = STORAGE_EXISTS,
                                                    [S3_FULL] = STORAGE_FULL,
                                                    [S3_EXPIRED] = STORAGE_EXPIRED};

    return storage_fail_file(s, failures[s3_last(s->s3)->refusal], file, why);
}

/* Hashes an ETag without its quotes, since servers differ in where they quote it. */
static uint64_t fingerprint_of(const char *etag)
{
    etag += etag[0] == '"';
    return etag[0] != '\0' ? XXH3_64bits(etag, strcspn(etag, "\"")) | 1 : 0;
}

static bool call(struct storage *s, const char *file, struct s3_request *request)
{
    return s3_call(object_of(s, file), request) || fail(s, file, s3_error(s->s3));
}

struct listing {
    storage_each *each;
    void *ctx;
};

static void object_cb(void *ctx, const char *name, const char *etag)
{
    const struct listing *listing = ctx;

    listing->each(listing->ctx, name, fingerprint_of(etag));
}

static bool bucket_list(struct storage *s, const char *folder, const char *stem, storage_each *each, void *ctx)
{
    char prefix[PATH_MAX];

    (void)snprintf(prefix, sizeof prefix, "%s%s%s", folder, folder[0] != '\0' ? "/" : "", stem);
    return s3_list(s->s3, key_of(s, prefix), object_cb, &(struct listing){each, ctx}) ||
           fail(s, folder, s3_error(s->s3));
}

static bool bucket_has(struct storage *s, const char *file)
{
    return call(s, file, &(struct s3_request){.method = "HEAD"});
}

static bool bucket_remove(struct storage *s, const char *file)
{
    return call(s, file, &(struct s3_request){.method = "DELETE"});
}

/* Fails unless the name is a valid object name: the user may have given a prefix. */
static bool is_object(struct storage *s, const char *file)
{
    return s3_name_parse(storage_path(s, file), &(struct s3_name){0}) ||
           storage_fail_file(s, STORAGE_FAILED, file, S3_NAME_RULE);
}

static const char *bucket_get(struct storage *s, const char *file)
{
    char error[S3_ERROR_MAX], path[PATH_MAX];
    const bool ok = is_object(s, file) && storage_temporary(s, file, "download", path) &&
                    (s3_download(object_of(s, file), path, error) || fail(s, file, error));

    return ok ? memcpy(s->path, path, strlen(path) + 1) : NULL;
}

struct start {
    char *data;
    size_t len, wanted;
};

/* Collects the first bytes of an object, and ends the transfer when it has enough. */
static bool start_cb(void *ctx, const void *bytes, size_t len)
{
    struct start *start = ctx;
    const size_t n = len < start->wanted - start->len ? len : start->wanted - start->len;

    memcpy(start->data + start->len, bytes, n);
    start->len += n;
    return n > 0 || len == 0;
}

static bool bucket_peek(struct storage *s, const char *file, void *data, size_t *len)
{
    struct start start = {.data = data, .wanted = *len};
    struct s3_request get = {.method = "GET", .take = start_cb, .ctx = &start};
    unsigned attempts = 0;

    if (!is_object(s, file)) {
        return false;
    }
    do {
        start.len = 0;
        if (s3_try(object_of(s, file), &get) || start.len == start.wanted) {
            *len = start.len;
            return true;
        }
    } while (s3_waits(&get, ++attempts));
    return s3_last(s->s3)->refusal == S3_OTHER && s3_refusal_rejection(&get) == AWS_DENIED
               ? storage_fail_file(s, STORAGE_DENIED, file, s3_error(s->s3))
               : fail(s, file, s3_error(s->s3));
}

static bool bucket_can_put(struct storage *s, const char *file)
{
    char error[S3_ERROR_MAX];

    return is_object(s, file) && (s3_can_create(object_of(s, file), error) || fail(s, file, error));
}

static FILE *bucket_stage(struct storage *s, const char *file, enum storage_mode mode, char path[PATH_MAX])
{
    (void)mode;
    if (!storage_temporary(s, file, "upload", path)) {
        return NULL;
    }
    FILE *out = private_file_create(path);
    if (out == NULL) {
        (void)storage_fail(s, "can't create %s: %s", path, strerror(errno));
    }
    return out;
}

static bool bucket_put(struct storage *s, const char *file, const char *path, enum storage_mode mode)
{
    char error[S3_ERROR_MAX];

    spool_keep_on_signal(true);
    const bool ok =
        (mode == STORAGE_OLD ? s3_replace : s3_upload)(object_of(s, file), path, !s->shows_progress, error) ||
        fail(s, file, error);
    spool_keep_on_signal(false);
    s->stamp = fingerprint_of(s3_last(s->s3)->etag);
    (void)unlink(path);
    return ok;
}

static bool bucket_create(struct storage *s, const char *file, const void *data, size_t len)
{
    const bool ok = call(
        s, file, &(struct s3_request){.method = "PUT", .header = "if-none-match: *", .body = data, .body_bytes = len});

    s->stamp = fingerprint_of(s3_last(s->s3)->etag);
    return ok;
}

static char *bucket_read(struct storage *s, const char *file, size_t *len)
{
    char *data = s3_read(s->s3, key_of(s, file), len);

    return data != NULL || fail(s, file, s3_error(s->s3)) ? data : NULL;
}

static bool bucket_write(struct storage *s, const char *file, const void *data, size_t len)
{
    const bool ok = call(s, file, &(struct s3_request){.method = "PUT", .body = data, .body_bytes = len});

    s->stamp = fingerprint_of(s3_last(s->s3)->etag);
    return ok;
}

const struct storage_backend storage_bucket = {.list = bucket_list,
                                               .has = bucket_has,
                                               .remove = bucket_remove,
                                               .get = bucket_get,
                                               .peek = bucket_peek,
                                               .can_put = bucket_can_put,
                                               .stage = bucket_stage,
                                               .put = bucket_put,
                                               .create = bucket_create,
                                               .read = bucket_read,
                                               .write = bucket_write};
