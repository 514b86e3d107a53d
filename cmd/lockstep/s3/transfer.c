#include "cmd/lockstep/s3/transfer.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cmd/lockstep/progress.h"

#define ONLY_NEW "if-none-match: *"

static bool fail(char *error, const char *format, ...) __attribute__((format(printf, 2, 3)));
static bool fail(char *error, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    (void)vsnprintf(error, S3_ERROR_MAX, format, args);
    va_end(args);
    return false;
}

bool s3_can_create(struct s3 *s3, char error[S3_ERROR_MAX])
{
    struct s3_request head = {.method = "HEAD"};

    if (s3_call(s3, &head)) {
        return fail(error, "it exists: a backup never replaces an object; give another name");
    }
    /* Credentials that may only write get 403 for every object. */
    return head.status == 404 || head.status == 403 || fail(error, "%s", s3_error(s3));
}

/* --- Uploading ---------------------------------------------------------------------------------------------------- */

struct upload {
    struct s3 *s3;
    int fd;
    uint64_t size, part_bytes;
    bool quiet;
    const char *condition; /* a header */
    unsigned char *part;
    char id[3 * 1024]; /* of the upload, encoded for queries */
    char *list;        /* the parts, for the last step */
    size_t list_len;
};

/* The answer to an attempt was lost, and the next one has found what the first one had done. */
static bool was_done(const struct upload *u, const struct s3_request *r)
{
    struct s3_request head = {.method = "HEAD"};

    return r->attempts > 1 && (r->status == 412 || r->status == 404) && s3_call(u->s3, &head) && head.size == u->size;
}

/* The request that makes the object appear. */
static bool create_object(const struct upload *u, struct s3_request *r, char *error)
{
    r->header = u->condition;
    r->connects = true;
    bool ok = s3_call(u->s3, r);
    if (!ok && r->status == 501) { /* the storage knows no conditional writes */
        r->header = NULL;
        ok = s3_call(u->s3, r);
    }
    if (ok || was_done(u, r)) {
        return true;
    }
    return r->status == 412 ? fail(error, "it exists: a backup never replaces an object; give another name")
                            : fail(error, "%s", s3_error(u->s3));
}

static bool read_part(const struct upload *u, uint64_t offset, size_t len, char *error)
{
    for (size_t done = 0; done < len;) {
        const ssize_t n = pread(u->fd, u->part + done, len - done, (off_t)(offset + done));
        if (n == 0 || (n < 0 && errno != EINTR)) {
            return fail(error, "can't read the backup: %s", n == 0 ? "it has become shorter" : strerror(errno));
        }
        done += n > 0 ? (size_t)n : 0;
    }
    return true;
}

static bool send_parts(struct upload *u, FILE *list, char *error)
{
    char query[sizeof u->id + 64];
    unsigned number = 0;

    (void)fprintf(list, "<CompleteMultipartUpload>");
    for (uint64_t offset = 0; offset < u->size; offset += u->part_bytes) {
        const uint64_t left = u->size - offset;
        const size_t len = (size_t)(left < u->part_bytes ? left : u->part_bytes);
        struct s3_request put = {.method = "PUT", .query = query, .body = u->part, .body_bytes = len};
        (void)snprintf(query, sizeof query, "partNumber=%u&uploadId=%s", ++number, u->id);
        if (!read_part(u, offset, len, error)) {
            return false;
        }
        if (!s3_call(u->s3, &put)) {
            return fail(error, "%s", s3_error(u->s3));
        }
        if (put.etag[0] == '\0' || strpbrk(put.etag, "<>&") != NULL) {
            return fail(error, "the storage does not name the part that it has got");
        }
        (void)fprintf(list, "<Part><PartNumber>%u</PartNumber><ETag>%s</ETag></Part>", number, put.etag);
        if (!u->quiet) {
            progress_show(offset + len, u->size);
        }
    }
    (void)fprintf(list, "</CompleteMultipartUpload>");
    return true;
}

static bool join_parts(struct upload *u, char *error)
{
    char query[sizeof u->id + 16];
    struct s3_request post = {.method = "POST", .query = query, .body = u->list, .body_bytes = u->list_len};

    (void)snprintf(query, sizeof query, "uploadId=%s", u->id);
    return create_object(u, &post, error);
}

static void delete_parts(const struct upload *u)
{
    char query[sizeof u->id + 16];
    struct s3_request drop = {.method = "DELETE", .query = query};

    (void)snprintf(query, sizeof query, "uploadId=%s", u->id);
    (void)s3_call(u->s3, &drop);
}

static bool upload_parts(struct upload *u, char *error)
{
    struct s3_request begin = {.method = "POST", .query = "uploads="};
    char id[1024];

    if (!s3_call(u->s3, &begin)) {
        return fail(error, "%s", s3_error(u->s3));
    }
    if (!s3_xml_find(begin.text, "UploadId", id, sizeof id) || !s3_encode(id, false, u->id, sizeof u->id)) {
        return fail(error, "the storage does not begin an upload in parts");
    }
    FILE *list = open_memstream(&u->list, &u->list_len);
    bool ok = list != NULL ? send_parts(u, list, error) : fail(error, "out of memory");
    if (list != NULL && fclose(list) != 0) {
        ok = fail(error, "out of memory");
    }
    ok = ok && join_parts(u, error);
    if (!ok) {
        delete_parts(u);
    }
    free(u->list);
    return ok;
}

static bool upload_whole(const struct upload *u, char *error)
{
    struct s3_request put = {.method = "PUT", .body = u->part, .body_bytes = (size_t)u->size};

    return read_part(u, 0, (size_t)u->size, error) && create_object(u, &put, error);
}

static bool upload(struct s3 *s3, const char *path, bool quiet, const char *condition, char *error)
{
    struct upload u = {.s3 = s3, .quiet = quiet, .condition = condition, .fd = open(path, O_RDONLY | O_CLOEXEC)};
    struct stat st;

    if (u.fd < 0 || fstat(u.fd, &st) != 0) {
        (void)fail(error, "can't read the backup: %s", strerror(errno));
        if (u.fd >= 0) {
            (void)close(u.fd);
        }
        return false;
    }
    u.size = (uint64_t)st.st_size;
    u.part_bytes = u.size / S3_PARTS_MAX + 1 > S3_PART_BYTES ? u.size / S3_PARTS_MAX + 1 : S3_PART_BYTES;
    u.part = malloc((size_t)u.part_bytes);
    bool ok = u.part != NULL || fail(error, "out of memory");
    if (ok) {
        ok = u.size <= u.part_bytes ? upload_whole(&u, error) : upload_parts(&u, error);
    }
    progress_clear();
    free(u.part);
    (void)close(u.fd);
    return ok;
}

bool s3_upload(struct s3 *s3, const char *path, bool quiet, char error[S3_ERROR_MAX])
{
    return upload(s3, path, quiet, ONLY_NEW, error);
}

bool s3_replace(struct s3 *s3, const char *path, bool quiet, char error[S3_ERROR_MAX])
{
    char same[S3_ETAG_MAX + 16];
    struct s3_request head = {.method = "HEAD"};

    if (!s3_call(s3, &head)) {
        return fail(error, "%s", s3_error(s3));
    }
    (void)snprintf(same, sizeof same, "if-match: %s", head.etag);
    return upload(s3, path, quiet, head.etag[0] != '\0' ? same : NULL, error);
}

/* --- Downloading -------------------------------------------------------------------------------------------------- */

struct download {
    int fd;
    int error; /* of the disk */
    uint64_t done, size;
};

static bool take_cb(void *ctx, const void *bytes, size_t len)
{
    struct download *d = ctx;

    while (len > 0) {
        const ssize_t n = write(d->fd, bytes, len);
        if (n < 0 && errno != EINTR) {
            d->error = errno;
            return false;
        }
        const size_t written = n > 0 ? (size_t)n : 0;
        bytes = (const char *)bytes + written;
        len -= written;
        d->done += written;
    }
    progress_show(d->done, d->size);
    return true;
}

/* After an interruption, goes on where it stopped, if the object is still the same. */
static bool download_run(struct s3 *s3, struct download *d, char *error)
{
    char same[S3_ETAG_MAX + 16] = "";
    struct s3_request head = {.method = "HEAD"};
    unsigned attempts = 1;

    if (!s3_call(s3, &head)) {
        return fail(error, "%s", s3_error(s3));
    }
    d->size = head.size;
    (void)snprintf(same, sizeof same, "if-match: %s", head.etag);
    while (d->done < d->size) {
        const uint64_t before = d->done;
        struct s3_request get = {
            .method = "GET", .header = head.etag[0] != '\0' ? same : NULL, .from = d->done, .take = take_cb, .ctx = d};
        const bool ok = s3_try(s3, &get);
        attempts = d->done > before ? 1 : attempts + 1;
        if (d->error != 0) {
            return fail(error, "can't write the copy: %s", strerror(d->error));
        }
        if (!ok && !s3_waits(&get, attempts)) {
            return fail(error, "%s",
                        get.status == 412 ? "the object was replaced while it was copied: try again" : s3_error(s3));
        }
    }
    return d->done == d->size || fail(error, "the storage has sent more than the object has");
}

bool s3_download(struct s3 *s3, const char *path, char error[S3_ERROR_MAX])
{
    struct download d = {.fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600)};

    if (d.fd < 0) {
        return fail(error, "can't create %s: %s", path, strerror(errno));
    }
    bool ok = download_run(s3, &d, error);
    progress_clear();
    if (close(d.fd) != 0 && ok) {
        ok = fail(error, "can't write the copy: %s", strerror(errno));
    }
    return ok;
}
