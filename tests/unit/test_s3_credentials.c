/* Credentials for object storage: profiles, documents, and when they are renewed. Nothing here opens a socket. */
#include <check.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "cmd/lockstep/s3/credentials/cache.h"
#include "cmd/lockstep/s3/credentials/issuer.h"
#include "cmd/lockstep/s3/credentials/process.h"
#include "cmd/lockstep/s3/credentials/profile.h"
#include "tests/unit/suite.h"

static char error[S3_ERROR_MAX];
static struct aws_keys keys;
static struct aws_cache cache;
static uint64_t clock_ms;

START_TEST(container_endpoints_are_local_or_use_tls)
{
    static const char *const good[] = {"http://127.0.0.9:80/c",  "http://localhost/c",       "http://[::1]:8/c",
                                       "http://169.254.170.2/c", "http://169.254.170.23/v1", "http://[fd00:ec2::23]/v1",
                                       "https://example.com/c"};
    static const char *const bad[] = {"http://example.com/",
                                      "http://127.0.0.1.example.com/",
                                      "http://10.0.0.1/",
                                      "http://127.0.0.1@example.com/",
                                      "http://169.254.170.24/",
                                      "ftp://127.0.0.1/",
                                      "file:///c",
                                      "127.0.0.1/c"};
    char url[S3_URL_MAX];
    for (size_t i = 0; i < sizeof good / sizeof good[0]; i++) {
        ck_assert_msg(aws_issuer_container_url(NULL, good[i], url, error), "%s", good[i]);
        ck_assert_str_eq(url, good[i]);
    }
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        ck_assert_msg(!aws_issuer_container_url(NULL, bad[i], url, error), "%s", bad[i]);
    }
    ck_assert(aws_issuer_container_url("/v2/c", good[0], url, error));
    ck_assert_str_eq(url, "http://169.254.170.2/v2/c");
    ck_assert(!aws_issuer_container_url("@example.com/", NULL, url, error));
}
END_TEST

START_TEST(profiles_are_read_as_people_write_them)
{
    char text[] = "\xef\xbb\xbf[ profile  \"a b\" ] # ours\r\n; note\r\n  Region\t= eu # near\r\n  s3 =\r\n"
                  "    region = nested\r\n  aws_session_token=x#y==\r\n[a b]\r\nregion = other\r\nnonsense\r\n"
                  "[profile a b]\r\ncredential_process = get 'a #1' ; true";
    char bad[] = "[a]\n\nsecret\n", pasted[] = "[a]\naws_access_key_id =\u00a0k\n";
    json_t *profile = json_object();
    ck_assert_uint_eq(aws_profile_parse(profile, "a b", text, true), 0);
    ck_assert_str_eq(aws_profile_get(profile, "region"), "eu");
    ck_assert_str_eq(aws_profile_get(profile, "aws_session_token"), "x#y==");
    ck_assert_str_eq(aws_profile_get(profile, "credential_process"), "get 'a #1' ; true");
    ck_assert_uint_eq(aws_profile_parse(profile, "a", bad, false), 3);
    ck_assert_uint_eq(aws_profile_parse(profile, "a", pasted, false), 2);
    json_decref(profile);
}
END_TEST

START_TEST(a_secret_loses_quotes_and_marks_only_if_its_key_has_them_too)
{
    static const char *const rows[][3] = {{"\"k\"", "\"s\"\r\n", "s"},
                                          {"'k' ", "'s'", "s"},
                                          {"\ufeffk", "\ufeffs\n", "s"},
                                          {"k", "\"s\"", "\"s\""},
                                          {"k", "\ufeffs\n", "\ufeffs"}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const char *which = NULL;
        ck_assert(aws_keys_set(&keys, rows[i][0], rows[i][1], "\ufeff\"t\" "));
        ck_assert_str_eq(keys.key, "k");
        ck_assert_str_eq(keys.secret, rows[i][2]);
        ck_assert_str_eq(keys.token, "t");
        ck_assert((aws_keys_flaw(&keys, &which) == NULL) == (strcmp(rows[i][2], "s") == 0));
    }
}
END_TEST

START_TEST(expiry_may_have_a_fraction_and_an_offset)
{
    static const char *const times[] = {"2030-01-01T00:00:00Z", "2030-01-01T00:00:00.123456789+00:00",
                                        "2030-01-01T05:30:00+05:30", "2029-12-31T16:00:00-0800"};
    for (size_t i = 0; i < sizeof times / sizeof times[0]; i++) {
        ck_assert(aws_keys_set_expiry(&keys, times[i]));
        ck_assert_uint_eq(keys.expires_ms, UINT64_C(1893456000000));
    }
    ck_assert(!aws_keys_set_expiry(&keys, "tomorrow"));
}
END_TEST

START_TEST(a_process_is_limited_in_time_and_output)
{
    ck_assert(!aws_process_run("sleep 1000", 20, &keys, error));
    ck_assert_ptr_nonnull(strstr(error, "has not ended"));
    ck_assert(!aws_process_run("yes", 60000, &keys, error));
    ck_assert_ptr_nonnull(strstr(error, "too much"));
}
END_TEST

static uint64_t clock_cb(void)
{
    return clock_ms;
}

/* The process will print credentials that last an hour. With the key "" they are not valid. */
static void issue(const char *key)
{
    char text[200], expiry[32];
    const time_t end = time(NULL) + 3600;
    (void)strftime(expiry, sizeof expiry, "%FT%TZ", gmtime(&end));
    (void)snprintf(text, sizeof text,
                   "{\"Version\":1,\"AccessKeyId\":\"%s\",\"SecretAccessKey\":\"s\",\"Expiration\":\"%s\"}", key,
                   expiry);
    ck_assert_int_eq(setenv("ISSUED", text, 1), 0);
}

static void load_from_process(void)
{
    char path[] = "/tmp/lockstep-profile-XXXXXX";
    const int fd = mkstemp(path);
    ck_assert_int_gt(dprintf(fd, "[default]\ncredential_process = echo \"$ISSUED\"\n"), 0);
    ck_assert(close(fd) == 0 && clearenv() == 0 && setenv("AWS_CONFIG_FILE", path, 1) == 0);
    cache = (struct aws_cache){.now_ms = clock_cb};
    issue("first");
    const bool ok = aws_cache_load(&cache, error);
    (void)unlink(path);
    ck_assert_msg(ok, "%s", error);
}

static const char *key_after(uint64_t seconds)
{
    clock_ms += seconds * 1000;
    aws_cache_refresh(&cache);
    aws_cache_accepted(&cache);
    return cache.keys.key;
}

START_TEST(credentials_are_renewed_early_and_outlast_a_failing_source)
{
    load_from_process();
    issue("second");
    ck_assert_str_eq(key_after(3000), "first");
    ck_assert_str_eq(key_after(300), "second");
    issue("");
    ck_assert_str_eq(key_after(3300), "second");
    ck_assert_str_ne(cache.error, "");
    ck_assert_str_eq(key_after(1), "second");
    issue("third");
    ck_assert_str_eq(key_after(1), "second"); /* the backoff has doubled */
    ck_assert_str_eq(key_after(1), "third");
    ck_assert_str_eq(cache.error, "");
}
END_TEST

START_TEST(refusals_do_not_flood_the_source)
{
    load_from_process();
    issue("second");
    ck_assert(aws_cache_refused(&cache));
    issue("third");
    ck_assert(!aws_cache_refused(&cache));
    aws_cache_accepted(&cache);
    ck_assert(aws_cache_refused(&cache));
    ck_assert(!aws_cache_is_spent(&cache, AWS_EXPIRED));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("s3_credentials");
    TCase *tests = tcase_create("s3_credentials");
    tcase_add_test(tests, container_endpoints_are_local_or_use_tls);
    tcase_add_test(tests, profiles_are_read_as_people_write_them);
    tcase_add_test(tests, a_secret_loses_quotes_and_marks_only_if_its_key_has_them_too);
    tcase_add_test(tests, expiry_may_have_a_fraction_and_an_offset);
    tcase_add_test(tests, a_process_is_limited_in_time_and_output);
    tcase_add_test(tests, credentials_are_renewed_early_and_outlast_a_failing_source);
    tcase_add_test(tests, refusals_do_not_flood_the_source);
    suite_add_tcase(suite, tests);
    return suite_run(suite);
}
