#include "cmd/lockstep/s3/transfer.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cmd/lockstep/progress.h"
#include "cmd/lockstep/s3/refusal.h"

#define UPLOADS_MAX 3u /* the most attempts at a multipart upload of one file */
#define ONLY_NEW "if-none-match: *"
#define EXISTS "it exists: a backup never replaces an object; give another name"

bool s3_can_create(struct s3 *s3, char error[S3_ERROR_MAX])
{
    struct s3_request head = {.method = "HEAD"};

    if (s3_call(s3, &head)) {
        (void)s3_give_up(s3, S3_EXISTS, EXISTS);
    }
    /* Credentials that may only write get 403 for every object. */
    const enum s3_refusal refusal = s3_last(s3)->refusal;
    return refusal == S3_ABSENT || (head.status == 403 && refusal == S3_OTHER) || s3_fail(error, "%s", s3_error(s3));
}

/* Reports the failure of a local file, which errno describes. */
static bool fail_locally(struct s3 *s3, const char *verb, const char *what, char *error)
{
    (void)s3_fail(error, "can't %s %s: %s", verb, what, strerror(errno));
    return s3_give_up(s3, S3_OTHER, error);
}

/* --- Downloading -------------------------------------------------------------------------------------------------- */

struct download {
    int fd;
    bool compares; /* the download is compared with the file instead of written to it */
    bool differs;
    int error; /* the errno of a failed access to the file */
    uint64_t done, size;
    struct s3_request get;
    char same[S3_ETAG_MAX + 16]; /* the If-Match header of `get` */
};

/* Like pwrite, but only compares. */
static ssize_t compare(struct download *d, const void *bytes, size_t len)
{
    char own[16384];
    const ssize_t n = pread(d->fd, own, len < sizeof own ? len : sizeof own, (off_t)d->done);

    d->differs = n == 0 || (n > 0 && memcmp(own, bytes, (size_t)n) != 0);
    return n;
}

static bool take_cb(void *ctx, const void *bytes, size_t len)
{
    struct download *d = ctx;

    while (len > 0 && !d->differs) {
        const ssize_t n = d->compares ? compare(d, bytes, len) : pwrite(d->fd, bytes, len, (off_t)d->done);
        if (n < 0 && errno != EINTR) {
            d->error = errno;
            return false;
        }
        const size_t taken = n > 0 ? (size_t)n : 0;
        bytes = (const char *)bytes + taken;
        len -= taken;
        d->done += taken;
    }
    progress_show(d->done, d->get.from + d->get.size);
    return !d->differs;
}

/* Asks for the size with HEAD if the response named no length, since it may then have been truncated unnoticed. */
static bool learn_size(struct s3 *s3, struct download *d)
{
    struct s3_request head = {.method = "HEAD", .header = d->get.header};

    if (d->size == 0) {
        if (!s3_call(s3, &head)) {
            return false;
        }
        d->size = head.size;
    }
    return true;
}

/* Downloads the object. After an interruption it resumes where it stopped, if the object is still the same. */
static bool download_run(struct s3 *s3, struct download *d)
{
    struct s3_request *get = &d->get;
    unsigned attempts = 0;

    *get = (struct s3_request){.method = "GET", .take = take_cb, .ctx = d};
    do {
        get->from = d->done;
        const bool ok = s3_try(s3, get);
        if (get->from == 0 && d->done > 0) {
            (void)snprintf(d->same, sizeof d->same, "if-match: %s", get->etag);
            get->header = get->etag[0] != '\0' ? d->same : NULL;
            d->size = get->size;
        }
        if (d->error != 0 || d->differs || (ok && !learn_size(s3, d))) {
            return false;
        }
        if (ok && d->done >= d->size) {
            return d->done == d->size || s3_give_up(s3, S3_OTHER, "the storage has sent more than the object has");
        }
        if (ok || get->status == 412) {
            (void)s3_give_up(s3, S3_OTHER,
                             ok ? "the storage sends only a part of the object: try again"
                                : "the object was replaced while it was copied: try again");
        }
        attempts = d->done > get->from ? 1 : attempts + 1;
    } while (s3_waits(get, attempts));
    return false;
}

bool s3_download(struct s3 *s3, const char *path, char error[S3_ERROR_MAX])
{
    struct download d = {.fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600)};

    if (d.fd < 0) {
        return fail_locally(s3, "create", path, error);
    }
    const bool ok = download_run(s3, &d);
    progress_clear();
    if ((close(d.fd) != 0 && ok) || d.error != 0) {
        errno = d.error != 0 ? d.error : errno;
        return fail_locally(s3, "write", "the copy", error);
    }
    return ok || s3_fail(error, "%s", s3_error(s3));
}

/* --- Uploading ---------------------------------------------------------------------------------------------------- */

struct upload {
    struct s3 *s3;
    int fd;
    uint64_t size, part_bytes;
    bool quiet;
    const char *condition; /* the header that makes the write conditional */
    unsigned char *part;
    char id[3 * 1024]; /* the upload id, encoded for queries */
    char *list;        /* the list of parts, for the request that completes the upload */
    size_t list_len;
    unsigned attempts; /* the attempts to create the object, over all uploads of this file */
};

/* An earlier attempt, whose answer was lost, may have created the object. Only the content proves that: another
 * writer's object can have the same size, and an ETag is no hash if the server encrypts. */
static bool was_done(const struct upload *u, char *error)
{
    const enum s3_refusal refusal = s3_last(u->s3)->refusal;
    struct download d = {.fd = u->fd, .compares = true};
    const bool is_read = download_run(u->s3, &d);

    if (is_read && d.done == u->size) {
        return true;
    }
    const bool is_other = is_read || d.differs;
    if (is_other && u->condition != NULL && strcmp(u->condition, ONLY_NEW) == 0) {
        (void)s3_fail(error, EXISTS);
        return s3_give_up(u->s3, S3_EXISTS, error);
    }
    if (is_other || s3_last(u->s3)->refusal == S3_ABSENT || refusal == S3_FULL) {
        return s3_give_up(u->s3, refusal, error);
    }
    return s3_fail(error, "the upload may have succeeded, but the object can't be read to check that: %s",
                   d.error != 0 ? strerror(d.error) : s3_error(u->s3));
}

/* Sends the request that makes the object visible. */
static bool create_object(struct upload *u, struct s3_request *r, char *error)
{
    r->header = u->condition;
    r->connects = true;
    bool ok = s3_call(u->s3, r);
    if (!ok && r->status == 501) { /* the storage knows no conditional writes */
        r->header = NULL;
        ok = s3_call(u->s3, r);
    }
    if (ok) {
        return true;
    }
    const enum s3_refusal refusal = s3_last(u->s3)->refusal;
    const bool may_exist = refusal == S3_EXISTS || refusal == S3_FULL || r->status == 404 || r->status == 200;
    (void)s3_fail(error, "%s", refusal == S3_EXISTS ? EXISTS : s3_error(u->s3));
    u->attempts += r->attempts;
    return u->attempts > 1 && may_exist && was_done(u, error);
}

static bool read_part(const struct upload *u, uint64_t offset, size_t len, char *error)
{
    for (size_t done = 0; done < len;) {
        const ssize_t n = pread(u->fd, u->part + done, len - done, (off_t)(offset + done));
        if (n == 0 || (n < 0 && errno != EINTR)) {
            (void)s3_fail(error, "can't read the backup: %s", n == 0 ? "it has become shorter" : strerror(errno));
            return s3_give_up(u->s3, S3_OTHER, error);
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
            return s3_fail(error, "%s", s3_error(u->s3));
        }
        if (put.etag[0] == '\0' || strpbrk(put.etag, "<>&") != NULL) {
            return s3_fail(error, "the storage does not name the part that it has got");
        }
        (void)fprintf(list, "<Part><PartNumber>%u</PartNumber><ETag>%s</ETag></Part>", number, put.etag);
        if (!u->quiet) {
            progress_show(offset + len, u->size);
        }
    }
    (void)fprintf(list, "</CompleteMultipartUpload>");
    return true;
}

static void delete_parts(const struct upload *u)
{
    char query[sizeof u->id + 16];
    struct s3_request drop = {.method = "DELETE", .query = query};

    (void)snprintf(query, sizeof query, "uploadId=%s", u->id);
    (void)s3_call(u->s3, &drop);
}

static bool join_parts(struct upload *u, bool *has_conflict, char *error)
{
    char query[sizeof u->id + 16];
    struct s3_request post = {
        .method = "POST", .query = query, .body = u->list, .body_bytes = u->list_len, .wants = "/ETag"};

    (void)snprintf(query, sizeof query, "uploadId=%s", u->id);
    const bool ok = create_object(u, &post, error);
    *has_conflict = s3_refusal_ends_upload(&post);
    if (ok && s3_refusal_of(&post) == S3_EXISTS) { /* an earlier upload has made the object */
        delete_parts(u);
    }
    return ok;
}

static bool try_upload_parts(struct upload *u, bool *has_conflict, char *error)
{
    struct s3_request begin = {.method = "POST", .query = "uploads=", .wants = "/UploadId"};

    if (!s3_call(u->s3, &begin)) {
        return s3_fail(error, "%s", s3_error(u->s3));
    }
    if (!s3_encode(begin.found, false, u->id, sizeof u->id)) {
        return s3_fail(error, "the storage does not begin an upload in parts");
    }
    FILE *list = open_memstream(&u->list, &u->list_len);
    bool ok = list != NULL ? send_parts(u, list, error) : s3_fail(error, "out of memory");
    if (list != NULL && fclose(list) != 0) {
        ok = s3_fail(error, "out of memory");
    }
    ok = ok && join_parts(u, has_conflict, error);
    if (!ok) {
        const enum s3_refusal refusal = s3_last(u->s3)->refusal;
        delete_parts(u);
        (void)s3_give_up(u->s3, refusal, error);
    }
    free(u->list);
    u->list = NULL;
    return ok;
}

static bool upload_parts(struct upload *u, char *error)
{
    for (unsigned i = 0; i < UPLOADS_MAX; i++) {
        bool has_conflict = false;
        const bool ok = try_upload_parts(u, &has_conflict, error);
        if (ok || !has_conflict) {
            return ok;
        }
    }
    (void)s3_fail(error, "%s. All %u uploads ended so: stop what else writes or deletes this object", error,
                  UPLOADS_MAX);
    return s3_give_up(u->s3, S3_OTHER, error);
}

static bool upload_whole(struct upload *u, char *error)
{
    struct s3_request put = {.method = "PUT", .body = u->part, .body_bytes = (size_t)u->size};

    return read_part(u, 0, (size_t)u->size, error) && create_object(u, &put, error);
}

static bool upload(struct s3 *s3, const char *path, bool quiet, const char *condition, char *error)
{
    struct upload u = {.s3 = s3, .quiet = quiet, .condition = condition, .fd = open(path, O_RDONLY | O_CLOEXEC)};
    struct stat st;

    if (u.fd < 0 || fstat(u.fd, &st) != 0) {
        (void)fail_locally(s3, "read", "the backup", error);
        if (u.fd >= 0) {
            (void)close(u.fd);
        }
        return false;
    }
    u.size = (uint64_t)st.st_size;
    u.part_bytes = u.size / S3_PARTS_MAX + 1 > S3_PART_BYTES ? u.size / S3_PARTS_MAX + 1 : S3_PART_BYTES;
    u.part = malloc((size_t)u.part_bytes);
    const bool ok = u.part == NULL           ? fail_locally(s3, "read", "the backup", error)
                    : u.size <= u.part_bytes ? upload_whole(&u, error)
                                             : upload_parts(&u, error);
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
        return s3_fail(error, "%s", s3_error(s3));
    }
    (void)snprintf(same, sizeof same, "if-match: %s", head.etag);
    return upload(s3, path, quiet, head.etag[0] != '\0' ? same : NULL, error);
}
