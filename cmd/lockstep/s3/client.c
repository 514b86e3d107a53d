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
#include "cmd/lockstep/s3/signature.h"

#define CONNECT_S 10L
#define SILENCE_S 60L /* a request without any progress ends after this time */
#define PAUSE_MS 200u /* before the second attempt; doubles each time */

struct s3 {
    struct s3_name name;
    const char *endpoint; /* NULL: Amazon's */
    const char *key, *secret, *region;
    const char *token; /* NULL: none */
    CURL *curl;
    struct s3_outcome last;
    char error[S3_ERROR_MAX];
};

static volatile sig_atomic_t interrupted;

void s3_interrupt(void)
{
    interrupted = 1;
}

/* --- The environment ---------------------------------------------------------------------------------------------- */

/* The first of two variables that is set and not empty. */
static const char *variable(const char *name, const char *other)
{
    const char *value = getenv(name);

    if (value == NULL || value[0] == '\0') {
        value = other != NULL ? getenv(other) : NULL;
    }
    return value != NULL && value[0] != '\0' ? value : NULL;
}

struct s3 *s3_new(const struct s3_name *name, char error[S3_ERROR_MAX])
{
    const char *key = variable("AWS_ACCESS_KEY_ID", NULL), *secret = variable("AWS_SECRET_ACCESS_KEY", NULL);

    if (key == NULL || secret == NULL) {
        (void)snprintf(error, S3_ERROR_MAX, "set %s in the environment",
                       key == NULL ? "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY" : "AWS_SECRET_ACCESS_KEY");
        return NULL;
    }
    struct s3 *s3 = calloc(1, sizeof *s3);
    if (s3 == NULL || curl_global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK || (s3->curl = curl_easy_init()) == NULL) {
        (void)snprintf(error, S3_ERROR_MAX, "out of memory");
        free(s3);
        return NULL;
    }
    s3->name = *name;
    s3->endpoint = variable("AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL");
    s3->region = variable("AWS_REGION", "AWS_DEFAULT_REGION");
    s3->region = s3->region != NULL ? s3->region : "us-east-1";
    s3->token = variable("AWS_SESSION_TOKEN", NULL);
    s3->key = key;
    s3->secret = secret;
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

/* Entities of XML that can stand in a text. */
static char decode(const char **at)
{
    static const struct {
        const char *entity;
        char character;
    } entities[] = {{"&amp;", '&'}, {"&lt;", '<'},    {"&gt;", '>'},  {"&quot;", '"'},
                    {"&#34;", '"'}, {"&apos;", '\''}, {"&#39;", '\''}};

    for (size_t i = 0; i < sizeof entities / sizeof entities[0]; i++) {
        const size_t len = strlen(entities[i].entity);
        if (strncmp(*at, entities[i].entity, len) == 0) {
            *at += len;
            return entities[i].character;
        }
    }
    return *(*at)++;
}

bool s3_xml_find(const char *xml, const char *name, char *text, size_t size)
{
    char open[64];
    size_t len = 0;

    (void)snprintf(open, sizeof open, "<%s>", name);
    const char *at = strstr(xml, open);
    if (at == NULL) {
        return false;
    }
    for (at += strlen(open); *at != '\0' && *at != '<' && len + 1 < size;) {
        text[len++] = decode(&at);
    }
    text[len] = '\0';
    return *at == '<';
}

static size_t body_cb(char *bytes, size_t one, size_t len, void *data)
{
    struct s3_request *r = ((void **)data)[0];
    CURL *curl = ((void **)data)[1];
    long status = 0;

    (void)one;
    (void)curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &status);
    if (r->take != NULL && status >= 200 && status < 300) {
        const bool wanted = r->from == 0 || status == 206; /* 200 would begin at the first byte again */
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
    return len;
}

static int progress_cb(void *request, curl_off_t of, curl_off_t done, curl_off_t up_of, curl_off_t up)
{
    const struct s3_request *r = request;

    (void)of, (void)done, (void)up_of, (void)up;
    return interrupted != 0 && strcmp(r->method, "DELETE") != 0; /* DELETE cleans up */
}

/* --- Requests ----------------------------------------------------------------------------------------------------- */

/* False: out of memory. */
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
    /* A pasted token may end in a newline, or in blanks, which the storage drops before it checks the signature. */
    const size_t value = strcspn(line, ":") + 2;
    size_t end = strcspn(line, "\r\n");
    while (end > value && (line[end - 1] == ' ' || line[end - 1] == '\t')) {
        end--;
    }
    line[end] = '\0';
    struct curl_slist *longer = curl_slist_append(*list, line);
    free(line);
    *list = longer != NULL ? longer : *list;
    return longer != NULL;
}

struct url_parts {
    char *host, *path;
    char *port; /* NULL: the scheme's default */
};

/* Every request says what its body is. So the storage refuses it if a byte has changed on the way. The headers are
 * added in the order that the signature needs. False: out of memory. */
static bool headers_add(const struct s3 *s3, const struct s3_request *r, const struct url_parts *url,
                        struct curl_slist **list)
{
    char hash[SIGNATURE_HASH_MAX], date[32];
    const time_t now = time(NULL);
    struct tm utc;

    (void)strftime(date, sizeof date, "%Y%m%dT%H%M%SZ", gmtime_r(&now, &utc));
    bool ok = signature_hash(r->body != NULL ? r->body : "", r->body_bytes, hash);
    ok = ok && (r->body == NULL || header_add(list, "content-type: application/octet-stream"));
    ok = ok && (url->port != NULL ? header_add(list, "host: %s:%s", url->host, url->port)
                                  : header_add(list, "host: %s", url->host));
    ok = ok && (r->header == NULL || header_add(list, "%s", r->header));
    ok = ok && (r->from == 0 || header_add(list, "range: bytes=%" PRIu64 "-", r->from));
    ok = ok && header_add(list, "x-amz-content-sha256: %s", hash) && header_add(list, "x-amz-date: %s", date);
    ok = ok && (s3->token == NULL || header_add(list, "x-amz-security-token: %s", s3->token));

    const struct signature_input input = {.key = s3->key,
                                          .secret = s3->secret,
                                          .region = s3->region,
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

/* Gives the signed headers. NULL: s3->error says why not. */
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
                       curl_url_strerror(code), s3->endpoint != NULL ? "AWS_ENDPOINT_URL" : "AWS_REGION");
    } else if (!headers_add(s3, r, &parts, &list)) {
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
    const bool head = strcmp(r->method, "HEAD") == 0, get = strcmp(r->method, "GET") == 0;
    const char *authorities = variable("AWS_CA_BUNDLE", NULL);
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
    (void)curl_easy_setopt(c, CURLOPT_CUSTOMREQUEST, NULL);
    (void)curl_easy_setopt(c, CURLOPT_FRESH_CONNECT, r->connects ? 1L : 0L);
    if (authorities != NULL) {
        (void)curl_easy_setopt(c, CURLOPT_CAINFO, authorities);
    }
    if (head) {
        (void)curl_easy_setopt(c, CURLOPT_NOBODY, 1L);
    } else if (get) {
        (void)curl_easy_setopt(c, CURLOPT_HTTPGET, 1L);
    } else {
        (void)curl_easy_setopt(c, CURLOPT_POST, 1L);
        (void)curl_easy_setopt(c, CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t)r->body_bytes);
        (void)curl_easy_setopt(c, CURLOPT_POSTFIELDS, r->body != NULL ? r->body : "");
        (void)curl_easy_setopt(c, CURLOPT_CUSTOMREQUEST, r->method);
    }
}

/* Errors are XML with a code and a message. HEAD has neither. */
static void explain(struct s3 *s3, const struct s3_request *r, const char *curl_text)
{
    char code[80] = "", message[600] = "";

    if (interrupted != 0) {
        (void)snprintf(s3->error, sizeof s3->error, "interrupted");
    } else if (r->status == 0) {
        (void)snprintf(s3->error, sizeof s3->error, "%s", curl_text);
    } else if (s3_xml_find(r->text, "Code", code, sizeof code)) {
        (void)s3_xml_find(r->text, "Message", message, sizeof message);
        (void)snprintf(s3->error, sizeof s3->error, "the storage answers %ld %s: %s", r->status, code, message);
    } else if (r->status >= 200 && r->status < 300) {
        (void)snprintf(s3->error, sizeof s3->error, "the connection broke: %s", curl_text);
    } else {
        (void)snprintf(s3->error, sizeof s3->error, "the storage answers %ld%s", r->status,
                       r->status == 403   ? ": these credentials are not allowed to do that"
                       : r->status == 404 ? ": there is no such object"
                                          : "");
    }
}

static bool has_code(const struct s3_request *r, const char *code)
{
    char found[80];

    return s3_xml_find(r->text, "Code", found, sizeof found) && strcmp(found, code) == 0;
}

/* Adds what to do about a wrong region or an old token. To HEAD, the storage answers both with a bare status. */
static void advise(struct s3 *s3, struct s3_request *r)
{
    const size_t len = strlen(s3->error), room = sizeof s3->error - len;
    const bool may_be_region = r->status == 301 || r->status == 307 || r->status == 400;

    if (r->region[0] == '\0') {
        (void)s3_xml_find(r->text, "Region", r->region, sizeof r->region);
    }
    if (may_be_region && r->region[0] != '\0' && strcmp(r->region, s3->region) != 0) {
        (void)snprintf(s3->error + len, room, ". The bucket is not in the region %s: set AWS_REGION=%s", s3->region,
                       r->region);
    } else if (has_code(r, "ExpiredToken") || (r->status == 400 && r->text_len == 0 && s3->token != NULL)) {
        (void)snprintf(s3->error + len, room, ". AWS_SESSION_TOKEN %s expired: get new credentials",
                       r->text_len == 0 ? "may have" : "has");
    }
}

static void note_outcome(struct s3 *s3, const struct s3_request *r)
{
    struct curl_header *date;

    s3->last.refusal = r->status == 404                                   ? S3_ABSENT
                       : r->status == 412                                 ? S3_EXISTS
                       : r->status == 507 || has_code(r, "QuotaExceeded") ? S3_FULL
                       : has_code(r, "ExpiredToken")                      ? S3_EXPIRED
                                                                          : S3_OTHER;
    if (!s3_xml_find(r->text, "ETag", s3->last.etag, sizeof s3->last.etag)) {
        memcpy(s3->last.etag, r->etag, sizeof r->etag);
    }
    if (curl_easy_header(s3->curl, "date", 0, CURLH_HEADER, -1, &date) == CURLHE_OK) {
        const time_t time_s = curl_getdate(date->value, NULL);
        s3->last.clock_ahead_ms = time_s > 0 ? (int64_t)time_s * 1000 - (int64_t)wall_ms() : 0;
    }
}

bool s3_try(struct s3 *s3, struct s3_request *r)
{
    void *body_data[] = {r, s3->curl};
    char url[S3_URL_MAX], why[CURL_ERROR_SIZE] = "";
    curl_off_t size = -1;

    r->status = 0;
    r->etag[0] = r->region[0] = r->text[0] = '\0';
    r->text_len = 0;
    if (!s3_url(&s3->name, s3->endpoint, s3->region, r->query != NULL ? r->query : "", url)) {
        (void)snprintf(s3->error, sizeof s3->error, "the name is too long");
        return false;
    }
    struct curl_slist *headers = headers_of(s3, r, url);
    if (headers == NULL) {
        return false;
    }
    prepare(s3, r, url, body_data);
    (void)curl_easy_setopt(s3->curl, CURLOPT_ERRORBUFFER, why);
    (void)curl_easy_setopt(s3->curl, CURLOPT_HTTPHEADER, headers);
    const CURLcode result = curl_easy_perform(s3->curl);
    (void)curl_easy_getinfo(s3->curl, CURLINFO_RESPONSE_CODE, &r->status);
    (void)curl_easy_getinfo(s3->curl, CURLINFO_CONTENT_LENGTH_DOWNLOAD_T, &size);
    (void)curl_easy_setopt(s3->curl, CURLOPT_HTTPHEADER, NULL);
    (void)curl_easy_setopt(s3->curl, CURLOPT_ERRORBUFFER, NULL);
    curl_slist_free_all(headers);
    r->size = size > 0 ? (uint64_t)size : 0;
    s3->last.requests++;
    note_outcome(s3, r);
    /* The end of an upload can fail although its status is 200. */
    const bool ok = result == CURLE_OK && r->status >= 200 && r->status < 300 && strstr(r->text, "<Error>") == NULL;
    if (!ok) {
        explain(s3, r, why[0] != '\0' ? why : curl_easy_strerror(result));
        advise(s3, r);
    }
    return ok;
}

/* A wrong host name or certificate stays wrong, but the next attempt costs little. */
bool s3_waits(const struct s3_request *r, unsigned attempts)
{
    const bool passes = r->status == 408 || r->status == 429 || has_code(r, "RequestTimeout") ||
                        has_code(r, "ConditionalRequestConflict");
    const bool refused = r->status >= 300 && r->status < 500 && !passes;

    if (refused || attempts >= S3_ATTEMPTS || interrupted != 0) {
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
