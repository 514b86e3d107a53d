#include "cmd/lockstep/s3/refusal.h"

#include <string.h>

static bool has_code(const struct s3_request *r, const char *code)
{
    return strcmp(r->code, code) == 0;
}

/* True if the response has no body, like one to HEAD, and unlike a proxy's error page. */
static bool is_bare(const struct s3_request *r)
{
    return r->code[0] == '\0' && r->text_len == 0;
}

/* Ceph answers QuotaExceeded, MinIO XMinioAdminBucketQuotaExceeded. Backblaze B2 says it only in the message. */
static bool is_full(const struct s3_request *r)
{
    return r->status == 507 || (r->status != 429 && strstr(r->code, "QuotaExceeded") != NULL) ||
           has_code(r, "XMinioStorageFull") || has_code(r, "InsufficientCapacity") ||
           has_code(r, "InsufficientStorage") || (r->status == 403 && strstr(r->text, "storage cap exceeded") != NULL);
}

enum s3_refusal s3_refusal_of(const struct s3_request *r)
{
    const bool uploads = strcmp(r->method, "PUT") == 0 || strcmp(r->method, "POST") == 0;

    if (is_full(r)) {
        return S3_FULL;
    }
    if (uploads && has_code(r, "NoSuchKey")) { /* the object that was to be replaced is gone */
        return S3_ABSENT;
    }
    if (uploads) {
        return r->status == 412 || has_code(r, "PreconditionFailed") ? S3_EXISTS : S3_OTHER;
    }
    /* With a query, the request is about a bucket or an upload. */
    return r->status == 404 && r->query == NULL && (has_code(r, "NoSuchKey") || is_bare(r)) ? S3_ABSENT : S3_OTHER;
}

enum aws_rejection s3_refusal_rejection(const struct s3_request *r)
{
    if (has_code(r, "ExpiredToken") || has_code(r, "TokenRefreshRequired")) {
        return AWS_EXPIRED;
    }
    if (has_code(r, "InvalidAccessKeyId") || has_code(r, "InvalidToken") || has_code(r, "InvalidTokenId")) {
        return AWS_UNKNOWN_KEY;
    }
    const bool denied = r->status == 401 || has_code(r, "AccessDenied") || has_code(r, "SignatureDoesNotMatch") ||
                        (is_bare(r) && (r->status == 400 || r->status == 403));
    return denied && !is_full(r) ? AWS_DENIED : AWS_NOT_REJECTED;
}

bool s3_refusal_ends_upload(const struct s3_request *r)
{
    const bool completes = strcmp(r->method, "POST") == 0 && r->body != NULL;

    return completes && (r->status == 409 || has_code(r, "ConditionalRequestConflict")) && !is_full(r);
}

/* True if a retry may succeed. A wrong host name or certificate counts too, since another attempt costs little. */
bool s3_refusal_is_transient(const struct s3_request *r)
{
    if (s3_refusal_of(r) != S3_OTHER || r->status == 501 || s3_refusal_ends_upload(r)) {
        return false;
    }
    return r->status < 300 || r->status >= 500 || r->status == 408 || r->status == 429 ||
           has_code(r, "RequestTimeout") || has_code(r, "ConditionalRequestConflict") || has_code(r, "BadDigest");
}
