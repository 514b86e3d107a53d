/* The backend for a prefix in object storage. */
#include <string.h>
#include <unistd.h>
#include <xxhash.h>

#include "cmd/lockstep/s3/read.h"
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

/* Servers differ in where they quote an ETag. */
static uint64_t stamp_of(const char *etag)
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

    listing->each(listing->ctx, name, stamp_of(etag));
}

static bool bucket_list(struct storage *s, const char *folder, storage_each *each, void *ctx)
{
    char prefix[STORAGE_FILE_MAX];

    (void)snprintf(prefix, sizeof prefix, "%s%s", folder, folder[0] != '\0' ? "/" : "");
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

static const char *bucket_get(struct storage *s, const char *file)
{
    char error[S3_ERROR_MAX];

    if (s->scratch[0] != '\0') {
        (void)snprintf(s->spool.path, sizeof s->spool.path, "%s/download", s->scratch);
    } else if (s->spool.path[0] == '\0' && !spool_open(&s->spool, "download", error)) {
        (void)storage_fail_file(s, STORAGE_FAILED, file, error);
        return NULL;
    }
    (void)unlink(s->spool.path);
    return s3_download(object_of(s, file), s->spool.path, error) || fail(s, file, error) ? s->spool.path : NULL;
}

static bool bucket_put(struct storage *s, const char *file, const char *path)
{
    char error[S3_ERROR_MAX];
    const bool ok = s3_upload(object_of(s, file), path, true, error) || fail(s, file, error);

    s->stamp = stamp_of(s3_last(s->s3)->etag);
    (void)unlink(path);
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

    s->stamp = stamp_of(s3_last(s->s3)->etag);
    return ok;
}

const struct storage_backend storage_bucket = {.list = bucket_list,
                                               .has = bucket_has,
                                               .remove = bucket_remove,
                                               .get = bucket_get,
                                               .put = bucket_put,
                                               .read = bucket_read,
                                               .write = bucket_write};
