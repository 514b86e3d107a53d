#include "cmd/lockstep/s3/client.h"

#include <curl/curl.h>
#include <inttypes.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <time.h>

#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/s3/refusal.h"
#include "cmd/lockstep/s3/signature.h"
#include "cmd/lockstep/s3/xml.h"

#define CONNECT_S 10L
#define SILENCE_S 60L /* a request without any progress ends after this time */
#define PAUSE_MS 200u /* the pause before the second attempt; it doubles each time */

struct s3 {
    struct s3_name name;
    CURL *curl;
    struct s3_outcome last;
    char error[S3_ERROR_MAX];
};

static struct aws_cache aws = {.now_ms = now_ms};
static volatile sig_atomic_t interrupted;

void s3_interrupt(void)
{
    interrupted = 1;
}

struct s3 *s3_new(const struct s3_name *name, char error[S3_ERROR_MAX])
{
    struct s3 *s3 = calloc(1, sizeof *s3);
    if (s3 == NULL || curl_global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK || (s3->curl = curl_easy_init()) == NULL) {
        (void)snprintf(error, S3_ERROR_MAX, "out of memory");
        free(s3);
        return NULL;
    }
    s3->name = *name;
    if (!aws_cache_load(&aws, error)) {
        s3_free(s3);
        return NULL;
    }
    return s3;
}

void s3_free(struct s3 *s3)
{
    if (s3 != NULL) {
        curl_easy_cleanup(s3->curl);
        free(s3);
        curl_global_cleanup();
    }
}

void s3_select(struct s3 *s3, const char *key)
{
    (void)snprintf(s3->name.key, sizeof s3->name.key, "%s", key);
    s3->last.refusal = S3_OTHER;
    s3->last.etag[0] = '\0';
}

bool s3_give_up(struct s3 *s3, enum s3_refusal refusal, const char *why)
{
    s3->last.refusal = refusal;
    s3->last.etag[0] = '\0';
    return s3_fail(s3->error, "%s", why);
}

const struct s3_outcome *s3_last(const struct s3 *s3)
{
    return &s3->last;
}

const char *s3_error(const struct s3 *s3)
{
    return s3->error;
}

/* --- Answers ------------------------------------------------------------------------------------------------------ */

static void note_status(CURL *curl, struct s3_request *r)
{
    curl_off_t size = -1;

    (void)curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &r->status);
    (void)curl_easy_getinfo(curl, CURLINFO_CONTENT_LENGTH_DOWNLOAD_T, &size);
    r->size = size > 0 ? (uint64_t)size : 0;
}

static size_t body_cb(char *bytes, size_t one, size_t len, void *data)
{
    struct s3_request *r = ((void **)data)[0];
    CURL *curl = ((void **)data)[1];

    (void)one;
    note_status(curl, r);
    if (r->take != NULL && r->status / 100 == 2) {
        const bool wanted = r->from == 0 || r->status == 206; /* 200 would begin at the first byte again */
        return wanted && r->take(r->ctx, bytes, len) ? len : 0;
    }
    const size_t room = sizeof r->text - 1 - r->text_len, taken = len < room ? len : room;
    memcpy(r->text + r->text_len, bytes, taken);
    r->text_len += taken;
    r->text[r->text_len] = '\0';
    return len;
}

/* Copies the value of a header, if the line has that name. */
static void header_take(const char *line, size_t len, const char *name, char *value, size_t size)
{
    size_t from = strlen(name), to = len;

    if (len > from && strncasecmp(line, name, from) == 0) {
        while (from < to && line[from] == ' ') {
            from++;
        }
        while (to > from && strchr("\r\n ", line[to - 1]) != NULL) {
            to--;
        }
        (void)snprintf(value, size, "%.*s", (int)(to - from), line + from);
    }
}

static size_t header_cb(char *line, size_t one, size_t len, void *data)
{
    struct s3_request *r = data;

    (void)one;
    header_take(line, len, "etag:", r->etag, sizeof r->etag);
    header_take(line, len, "x-amz-bucket-region:", r->region, sizeof r->region);
    header_take(line, len, "x-minio-error-code:", r->code, sizeof r->code);
    return len;
}

static int progress_cb(void *request, curl_off_t of, curl_off_t done, curl_off_t up_of, curl_off_t up)
{
    const struct s3_request *r = request;

    (void)of, (void)done, (void)up_of, (void)up;
    return interrupted != 0 && strcmp(r->method, "DELETE") != 0; /* DELETE may run, to clean up */
}

/* --- Requests ----------------------------------------------------------------------------------------------------- */

/* Appends a formatted header. Returns false if memory is exhausted. */
__attribute__((format(printf, 2, 3))) static bool header_add(struct curl_slist **list, const char *format, ...)
{
    va_list args;
    char *line;

    va_start(args, format);
    const int len = vasprintf(&line, format, args);
    va_end(args);
    if (len < 0) {
        return false;
    }
    struct curl_slist *longer = curl_slist_append(*list, line);
    free(line);
    *list = longer != NULL ? longer : *list;
    return longer != NULL;
}

struct url_parts {
    char *host, *path;
    char *port; /* NULL for the scheme's default port */
};

/* True if the method has a body, even an empty one. libcurl would add an unsigned Content-Type to such a request if it
 * had none. */
static bool has_body(const struct s3_request *r)
{
    return strcmp(r->method, "PUT") == 0 || strcmp(r->method, "POST") == 0;
}

/* Adds the headers in the order that the signature needs. Returns false if memory is exhausted. The storage refuses a
 * body that does not match its hash. A bucket with Object Lock also demands a checksum header, and Content-MD5 is the
 * one that all servers know. */
static bool headers_add(const struct s3_request *r, const struct url_parts *url, struct curl_slist **list)
{
    const bool has_checksum = r->body != NULL || strcmp(r->method, "PUT") == 0;
    const void *body = r->body != NULL ? r->body : "";
    char hash[SIGNATURE_HASH_MAX], md5[SIGNATURE_MD5_MAX], date[32];
    const time_t now = time(NULL);
    struct tm utc;

    (void)strftime(date, sizeof date, "%Y%m%dT%H%M%SZ", gmtime_r(&now, &utc));
    bool ok = signature_hash(body, r->body_bytes, hash);
    if (has_checksum && signature_md5(body, r->body_bytes, md5)) {
        ok = ok && header_add(list, "content-md5: %s", md5);
    }
    ok = ok && (!has_body(r) || header_add(list, "content-type: application/octet-stream"));
    ok = ok && (url->port != NULL ? header_add(list, "host: %s:%s", url->host, url->port)
                                  : header_add(list, "host: %s", url->host));
    ok = ok && (r->header == NULL || header_add(list, "%s", r->header));
    ok = ok && (r->from == 0 || header_add(list, "range: bytes=%" PRIu64 "-", r->from));
    ok = ok && header_add(list, "x-amz-content-sha256: %s", hash) && header_add(list, "x-amz-date: %s", date);
    ok = ok && (aws.keys.token[0] == '\0' || header_add(list, "x-amz-security-token: %s", aws.keys.token));

    const struct signature_input input = {.key = aws.keys.key,
                                          .secret = aws.keys.secret,
                                          .region = aws.source.region,
                                          .time = date,
                                          .method = r->method,
                                          .path = url->path,
                                          .query = r->query != NULL ? r->query : "",
                                          .headers = *list,
                                          .body_hash = hash};
    char *authorization = ok ? signature_authorization(&input) : NULL;
    ok = authorization != NULL && header_add(list, "authorization: %s", authorization);
    free(authorization);
    return ok;
}

/* Returns the signed headers, or NULL with the reason in s3->error. */
static struct curl_slist *headers_of(struct s3 *s3, const struct s3_request *r, const char *text)
{
    struct curl_slist *list = NULL;
    struct url_parts parts = {0};
    CURLU *url = curl_url();
    CURLUcode code = url == NULL ? CURLUE_OUT_OF_MEMORY
                                 : curl_url_set(url, CURLUPART_URL, text, CURLU_PATH_AS_IS | CURLU_GUESS_SCHEME);

    code = code == CURLUE_OK ? curl_url_get(url, CURLUPART_HOST, &parts.host, 0) : code;
    code = code == CURLUE_OK ? curl_url_get(url, CURLUPART_PATH, &parts.path, 0) : code;
    code = code == CURLUE_OK ? curl_url_get(url, CURLUPART_PORT, &parts.port, CURLU_NO_DEFAULT_PORT) : code;
    if (code != CURLUE_OK && code != CURLUE_NO_PORT) {
        (void)snprintf(s3->error, sizeof s3->error, "the storage's URL is not valid (%s): check %s",
                       curl_url_strerror(code), aws.source.endpoint != NULL ? "AWS_ENDPOINT_URL" : "AWS_REGION");
    } else if (!headers_add(r, &parts, &list)) {
        (void)snprintf(s3->error, sizeof s3->error, "out of memory");
        curl_slist_free_all(list);
        list = NULL;
    }
    curl_free(parts.host);
    curl_free(parts.path);
    curl_free(parts.port);
    curl_url_cleanup(url);
    return list;
}

static void prepare(struct s3 *s3, struct s3_request *r, const char *url, void *body_data)
{
    const char *authorities = aws.source.ca_bundle;
    CURL *c = s3->curl;

    (void)curl_easy_setopt(c, CURLOPT_URL, url);
    (void)curl_easy_setopt(c, CURLOPT_PATH_AS_IS, 1L);
    (void)curl_easy_setopt(c, CURLOPT_PROTOCOLS_STR, "http,https");
    (void)curl_easy_setopt(c, CURLOPT_CONNECTTIMEOUT, CONNECT_S);
    (void)curl_easy_setopt(c, CURLOPT_LOW_SPEED_LIMIT, 1L);
    (void)curl_easy_setopt(c, CURLOPT_LOW_SPEED_TIME, SILENCE_S);
    (void)curl_easy_setopt(c, CURLOPT_NOSIGNAL, 1L);
    (void)curl_easy_setopt(c, CURLOPT_NOPROGRESS, 0L);
    (void)curl_easy_setopt(c, CURLOPT_XFERINFOFUNCTION, progress_cb);
    (void)curl_easy_setopt(c, CURLOPT_XFERINFODATA, r);
    (void)curl_easy_setopt(c, CURLOPT_WRITEFUNCTION, body_cb);
    (void)curl_easy_setopt(c, CURLOPT_WRITEDATA, body_data);
    (void)curl_easy_setopt(c, CURLOPT_HEADERFUNCTION, header_cb);
    (void)curl_easy_setopt(c, CURLOPT_HEADERDATA, r);
    (void)curl_easy_setopt(c, CURLOPT_CUSTOMREQUEST, r->method);
    (void)curl_easy_setopt(c, CURLOPT_FRESH_CONNECT, r->connects ? 1L : 0L);
    if (authorities != NULL) {
        (void)curl_easy_setopt(c, CURLOPT_CAINFO, authorities);
    }
    if (strcmp(r->method, "HEAD") == 0) {
        (void)curl_easy_setopt(c, CURLOPT_NOBODY, 1L);
    } else if (!has_body(r)) {
        (void)curl_easy_setopt(c, CURLOPT_HTTPGET, 1L);
    } else {
        (void)curl_easy_setopt(c, CURLOPT_POST, 1L);
        (void)curl_easy_setopt(c, CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t)r->body_bytes);
        (void)curl_easy_setopt(c, CURLOPT_POSTFIELDS, r->body != NULL ? r->body : "");
    }
}

/* Sets s3->error from the response. An error is XML with a code and a message, but a response to HEAD has neither. */
static void explain(struct s3 *s3, const struct s3_request *r)
{
    char message[600];

    if (s3->last.refusal == S3_ABSENT) {
        (void)s3_fail(s3->error, "the storage answers 404: there is no such object");
    } else if (r->code[0] != '\0') {
        const bool has_message = s3_xml_find(r->text, r->text_len, "/Error/Message", message, sizeof message);
        s3_redact(message, aws.keys.token);
        (void)s3_fail(s3->error, "the storage answers %ld %s%s%s", r->status, r->code, has_message ? ": " : "",
                      message);
    } else {
        (void)s3_fail(s3->error, "the storage answers %ld%s", r->status,
                      r->status == 403   ? ": these credentials are not allowed to do that"
                      : r->status == 404 ? ": check the bucket's name and AWS_ENDPOINT_URL"
                      : r->status < 300  ? " with incomplete or malformed XML: try again"
                                         : "");
    }
}

static bool is_in_other_region(const struct s3_request *r)
{
    return (r->status == 301 || r->status == 307 || r->status == 400) && r->region[0] != '\0' &&
           strcmp(r->region, aws.source.region) != 0;
}

/* True if the token may have expired. Amazon reports that to HEAD with a bare 400, like several other errors. */
static bool may_hide_expiry(const struct s3_request *r)
{
    return r->status == 400 && s3_refusal_rejection(r) == AWS_DENIED && aws.source.kind == AWS_ENVIRONMENT &&
           aws.keys.token[0] != '\0' && !is_in_other_region(r);
}

static bool awaits_renewal(const struct s3_request *r)
{
    return s3_refusal_rejection(r) != AWS_NOT_REJECTED && aws.error[0] != '\0';
}

static void advise(struct s3 *s3, const struct s3_request *r)
{
    char *error = s3->error;
    const char *which = NULL, *flaw = aws_keys_flaw(&aws.keys, &which);

    if (is_in_other_region(r)) {
        (void)s3_fail(error, "%s. The bucket is not in the region %s: set AWS_REGION=%s", error, aws.source.region,
                      r->region);
    } else if (flaw != NULL && s3_refusal_rejection(r) != AWS_NOT_REJECTED && s3_refusal_rejection(r) != AWS_EXPIRED) {
        (void)s3_fail(error, "%s. The %s has %s", error, which, flaw);
    } else if (s3->last.refusal == S3_EXPIRED || may_hide_expiry(r)) {
        (void)s3_fail(error, "%s. AWS_SESSION_TOKEN %s expired: get new credentials", error,
                      s3->last.refusal == S3_EXPIRED ? "has" : "may have");
    } else if (awaits_renewal(r)) {
        (void)s3_fail(error, "%s. The credentials can't be renewed: %s", error, aws.error);
    } else if (s3_refusal_rejection(r) == AWS_EXPIRED) {
        (void)s3_fail(error, "%s. The source of the credentials has only expired ones: renew them there", error);
    }
}

static void note_clock(struct s3 *s3)
{
    struct curl_header *date;

    if (curl_easy_header(s3->curl, "date", 0, CURLH_HEADER, -1, &date) == CURLHE_OK) {
        const time_t time_s = curl_getdate(date->value, NULL);
        s3->last.clock_ahead_ms = time_s > 0 ? (int64_t)time_s * 1000 - (int64_t)wall_ms() : 0;
    }
}

/* True if a complete answer reports success. The end of an upload can fail although its status is 200. */
static bool decode(struct s3_request *r)
{
    if (r->status / 100 == 2 && strcmp(r->method, "GET") == 0) {
        return true;
    }
    if (r->code[0] == '\0') {
        (void)s3_xml_find(r->text, r->text_len, "/Error/Code", r->code, sizeof r->code);
    }
    if (r->region[0] == '\0') {
        (void)s3_xml_find(r->text, r->text_len, "/Error/Region", r->region, sizeof r->region);
    }
    if (r->status / 100 != 2 || r->code[0] != '\0') {
        return false;
    }
    return r->wants != NULL ? s3_xml_find(r->text, r->text_len, r->wants, r->found, sizeof r->found)
                            : strchr(r->text, '<') == NULL || s3_xml_walk(r->text, r->text_len, NULL, NULL);
}

/* Sends the request once. If no complete response arrives, the status is 0, and s3->error says why. */
static bool exchange(struct s3 *s3, struct s3_request *r)
{
    void *body_data[] = {r, s3->curl};
    char url[S3_URL_MAX], why[CURL_ERROR_SIZE] = "";

    r->status = 0;
    r->etag[0] = r->region[0] = r->text[0] = r->code[0] = '\0';
    r->text_len = 0;
    if (!s3_url(&s3->name, aws.source.endpoint, aws.source.region, r->query != NULL ? r->query : "", url)) {
        return s3_fail(s3->error, "the name is too long");
    }
    struct curl_slist *headers = headers_of(s3, r, url);
    if (headers == NULL) {
        return false;
    }
    prepare(s3, r, url, body_data);
    (void)curl_easy_setopt(s3->curl, CURLOPT_ERRORBUFFER, why);
    (void)curl_easy_setopt(s3->curl, CURLOPT_HTTPHEADER, headers);
    const CURLcode result = curl_easy_perform(s3->curl);
    (void)curl_easy_setopt(s3->curl, CURLOPT_HTTPHEADER, NULL);
    (void)curl_easy_setopt(s3->curl, CURLOPT_ERRORBUFFER, NULL);
    curl_slist_free_all(headers);
    note_status(s3->curl, r);
    note_clock(s3);
    s3->last.requests++;
    const bool ok = decode(r);
    if (result == CURLE_OK || r->code[0] != '\0') { /* a server may refuse an upload, and hang up before its end */
        return ok;
    }
    (void)s3_fail(s3->error, "%s%s", r->status != 0 ? "the connection broke: " : "",
                  why[0] != '\0' ? why : curl_easy_strerror(result));
    r->status = 0;
    return false;
}

static bool decline_cb(void *ctx, const void *bytes, size_t len)
{
    (void)ctx, (void)bytes, (void)len;
    return false;
}

/* Finds the error code of a failed HEAD, whose response has no body, by a GET of the same object. */
static void ask_for_code(struct s3 *s3, struct s3_request *head)
{
    struct s3_request get = {.method = "GET", .take = decline_cb};

    if (!exchange(s3, &get) && get.status == head->status) {
        memcpy(head->code, get.code, sizeof get.code);
    }
}

bool s3_try(struct s3 *s3, struct s3_request *r)
{
    aws_cache_refresh(&aws);
    if (exchange(s3, r) ||
        (s3_refusal_rejection(r) != AWS_NOT_REJECTED && aws_cache_refused(&aws) && exchange(s3, r))) {
        const bool is_in_xml = r->wants != NULL && strcmp(r->wants, "/ETag") == 0;
        (void)snprintf(s3->last.etag, S3_ETAG_MAX, "%.*s", (int)S3_ETAG_MAX - 1, is_in_xml ? r->found : r->etag);
        s3->last.refusal = S3_OTHER;
        aws_cache_accepted(&aws);
        return true;
    }
    if (interrupted != 0 || r->status == 0) {
        return s3_give_up(s3, S3_OTHER, interrupted != 0 ? "interrupted" : s3->error);
    }
    if (strcmp(r->method, "HEAD") == 0 && may_hide_expiry(r)) {
        ask_for_code(s3, r);
    }
    s3->last.refusal = aws_cache_is_spent(&aws, s3_refusal_rejection(r)) ? S3_EXPIRED : s3_refusal_of(r);
    s3->last.etag[0] = '\0';
    if (s3->last.refusal == S3_ABSENT || s3->last.refusal == S3_EXISTS) {
        aws_cache_accepted(&aws);
    }
    explain(s3, r);
    advise(s3, r);
    return false;
}

bool s3_waits(const struct s3_request *r, unsigned attempts)
{
    if (!(s3_refusal_is_transient(r) || awaits_renewal(r)) || attempts >= S3_ATTEMPTS || interrupted != 0) {
        return false;
    }
    pause_ms(PAUSE_MS << attempts);
    return interrupted == 0;
}

bool s3_call(struct s3 *s3, struct s3_request *r)
{
    bool ok = false;

    r->attempts = 0;
    do {
        ok = s3_try(s3, r);
        r->attempts++;
    } while (!ok && s3_waits(r, r->attempts));
    return ok;
}
