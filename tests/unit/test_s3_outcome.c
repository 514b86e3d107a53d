/* What s3_last says after calls and transfers. A thread on a loopback port gives the answers of a script. */
#include <arpa/inet.h>
#include <check.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cmd/lockstep/s3/read.h"
#include "cmd/lockstep/s3/transfer.h"
#include "tests/unit/suite.h"

#define ERROR(code) "<Error><Code>" code "</Code></Error>"
#define BEGUN "<InitiateMultipartUploadResult><UploadId>u</UploadId></InitiateMultipartUploadResult>"
#define JOINED "<CompleteMultipartUploadResult><ETag>&quot;joined&quot;</ETag></CompleteMultipartUploadResult>"
#define PAGE(key, more) "<ListBucketResult><Contents><Key>" key "</Key></Contents>" more "</ListBucketResult>"
#define NEXT(token) "<NextContinuationToken>" token "</NextContinuationToken>"

enum action { HEAD, READ, LIST, TOUCH, REPLACE, UPLOAD, UPLOAD_PARTS };

static const struct script {
    enum action action;
    enum s3_refusal refusal;
    const char *result;     /* the ETag, or the listed names; NULL: it fails */
    const char *answers[7]; /* "METHOD STATUS BODY"; each has its number as its ETag */
} scripts[] = {
    {HEAD, S3_ABSENT, NULL, {"HEAD 404 "}},
    {HEAD, S3_EXPIRED, NULL, {"HEAD 400 ", "GET 400 " ERROR("ExpiredToken")}},
    {HEAD, S3_OTHER, NULL, {"HEAD 400 ", "GET 400 " ERROR("InvalidRequest")}},
    {READ, S3_OTHER, "\"2\"", {"GET 200 ", "HEAD 200 {}", "GET 200 {}"}},
    {READ, S3_ABSENT, NULL, {"GET 404 " ERROR("NoSuchKey")}},
    {READ, S3_OTHER, NULL, {"GET 404 " ERROR("NoSuchBucket")}},
    {READ, S3_OTHER, NULL, {"GET 404 <html>no backend</html>"}},
    {READ, S3_OTHER, NULL, {"GET 403 " ERROR("InvalidAccessKeyId")}},
    {LIST, S3_EXPIRED, NULL, {"GET 200 " PAGE("a", NEXT("1")), "GET 403 " ERROR("InvalidAccessKeyId")}},
    {LIST, S3_OTHER, NULL, {"GET 404 "}},
    {LIST, S3_OTHER, "b", {"GET 200 " PAGE("a", "<cut"), "GET 200 " PAGE("b", "")}},
    {LIST,
     S3_OTHER,
     "abd",
     {"GET 200 " PAGE("a", NEXT("1")), "GET 200 " PAGE("b", NEXT("2")), "GET 200 " PAGE("c", NEXT("1")),
      "GET 200 " PAGE("d", "")}},
    {TOUCH, S3_OTHER, "\"0\"", {"PUT 200 "}},
    {TOUCH, S3_FULL, NULL, {"PUT 507 " ERROR("XMinioStorageFull")}},
    {TOUCH, S3_FULL, NULL, {"PUT 400 " ERROR("XMinioAdminBucketQuotaExceeded")}},
    {REPLACE, S3_ABSENT, NULL, {"HEAD 200 ", "PUT 404 " ERROR("NoSuchKey")}},
    {REPLACE, S3_FULL, NULL, {"HEAD 200 ", "PUT 504 ", "PUT 507 ", "GET 200 old"}},
    {UPLOAD, S3_EXISTS, NULL, {"PUT 412 "}},
    {UPLOAD, S3_OTHER, "\"1\"", {"PUT 501 ", "PUT 200 "}},
    {UPLOAD, S3_OTHER, "\"2\"", {"PUT 504 ", "PUT 412 ", "GET 200 ours"}},
    {UPLOAD, S3_EXISTS, NULL, {"PUT 504 ", "PUT 412 ", "GET 200 hers"}},
    {UPLOAD, S3_EXISTS, NULL, {"PUT 504 ", "PUT 412 ", "GET 200 our"}},
    {UPLOAD_PARTS, S3_FULL, NULL, {"POST 200 " BEGUN, "PUT 403 " ERROR("QuotaExceeded"), "DELETE 204 "}},
    {UPLOAD_PARTS, S3_OTHER, NULL, {"POST 200 " BEGUN, "PUT 404 " ERROR("NoSuchUpload"), "DELETE 404 "}},
    {UPLOAD_PARTS,
     S3_OTHER,
     "\"joined\"",
     {"POST 200 " BEGUN, "PUT 200 ", "PUT 200 ", "POST 200 <Comp", "POST 200 " JOINED}},
    {UPLOAD_PARTS,
     S3_OTHER,
     NULL,
     {"POST 200 " BEGUN, "PUT 200 ", "PUT 200 ", "POST 200 ", "POST 404 " ERROR("NoSuchUpload"),
      "GET 404 " ERROR("NoSuchKey"), "DELETE 204 "}},
};

static const struct script *script;
static int listener;
static size_t answered;

static bool has_answer(void)
{
    return answered < sizeof script->answers / sizeof script->answers[0] && script->answers[answered] != NULL;
}

static void answer(int fd)
{
    FILE *in = fdopen(fd, "r");
    char line[4096];
    size_t left = 0;
    ck_assert(in != NULL && fgets(line, sizeof line, in) != NULL);
    const size_t method_len = strcspn(line, " ") + 1;
    ck_assert_msg(has_answer() && strncmp(line, script->answers[answered], method_len) == 0, "unexpected: %s", line);
    bool lacks_checksum = strncmp(line, "PUT", 3) == 0;
    while (fgets(line, sizeof line, in) != NULL && line[0] != '\r') {
        lacks_checksum = lacks_checksum && strncmp(line, "content-md5:", 12) != 0;
        left = strncmp(line, "Content-Length:", 15) == 0 ? strtoul(line + 15, NULL, 10) : left;
    }
    ck_assert(!lacks_checksum);
    (void)dprintf(fd, "HTTP/1.1 100 Continue\r\n\r\n");
    while (left > 0 && fgetc_unlocked(in) != EOF) {
        left--;
    }
    const char *status = script->answers[answered] + method_len, *body = status + 4;
    (void)dprintf(fd, "HTTP/1.1 %.3s X\r\nConnection: close\r\nETag: \"%zu\"\r\nContent-Length: %zu\r\n\r\n%s", status,
                  answered++, strlen(body), body);
    (void)fclose(in);
}

static void *serve(void *unused)
{
    for (int fd; (fd = accept(listener, NULL, NULL)) >= 0;) {
        answer(fd);
    }
    return unused;
}

static pthread_t start_server(void)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof address;
    char url[64];
    pthread_t thread;
    listener = socket(AF_INET, SOCK_STREAM, 0);
    ck_assert(bind(listener, (struct sockaddr *)&address, len) == 0 && listen(listener, 8) == 0);
    ck_assert_int_eq(getsockname(listener, (struct sockaddr *)&address, &len), 0);
    (void)snprintf(url, sizeof url, "http://127.0.0.1:%u", ntohs(address.sin_port));
    ck_assert(clearenv() == 0 && setenv("AWS_ENDPOINT_URL", url, 1) == 0 && setenv("AWS_ACCESS_KEY_ID", "k", 1) == 0 &&
              setenv("AWS_SECRET_ACCESS_KEY", "s", 1) == 0 && setenv("AWS_SESSION_TOKEN", "t", 1) == 0);
    ck_assert_int_eq(pthread_create(&thread, NULL, serve, NULL), 0);
    return thread;
}

static void name_cb(void *names, const char *name, const char *etag)
{
    (void)etag;
    *strchr(names, '\0') = name[0];
}

static bool act(struct s3 *s3, char *names)
{
    char path[] = "/tmp/lockstep-upload-XXXXXX", error[S3_ERROR_MAX];
    if (script->action == HEAD || script->action == TOUCH) {
        return s3_call(s3, &(struct s3_request){.method = script->action == HEAD ? "HEAD" : "PUT"});
    }
    if (script->action == LIST) {
        return s3_list(s3, "", name_cb, names);
    }
    if (script->action == READ) {
        char *content = s3_read(s3, "x", &(size_t){0});
        const bool is_read = content != NULL;
        free(content);
        return is_read;
    }
    const int fd = mkstemp(path);
    ck_assert(write(fd, "ours", 4) == 4 && ftruncate(fd, script->action != UPLOAD_PARTS ? 4 : S3_PART_BYTES + 1) == 0);
    const bool ok = close(fd) == 0 && (script->action == REPLACE ? s3_replace : s3_upload)(s3, path, true, error);
    (void)unlink(path);
    return ok;
}

START_TEST(the_outcome_describes_the_whole_operation)
{
    char error[S3_ERROR_MAX], names[16] = "";
    script = &scripts[_i];
    const pthread_t thread = start_server();
    struct s3 *s3 = s3_new(&(struct s3_name){"bucket", "x"}, error);
    const bool ok = act(s3, names);
    ck_assert(shutdown(listener, SHUT_RDWR) == 0 && pthread_join(thread, NULL) == 0);
    ck_assert_msg(ok == (script->result != NULL) && !has_answer(), "after %zu answers: %s", answered, s3_error(s3));
    ck_assert_int_eq(s3_last(s3)->refusal, script->refusal);
    ck_assert_str_eq(ok && script->action == LIST ? names : s3_last(s3)->etag, ok ? script->result : "");
    s3_free(s3);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("s3_outcome");
    TCase *tests = tcase_create("s3_outcome");
    tcase_add_loop_test(tests, the_outcome_describes_the_whole_operation, 0, sizeof scripts / sizeof scripts[0]);
    suite_add_tcase(suite, tests);
    return suite_run(suite);
}
