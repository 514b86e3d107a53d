#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cmd/lockstepd/config/log.h"
#include "cmd/lockstepd/config/log_limit.h"
#include "tests/unit/suite.h"

static char path[64];
static char moved[80];
static char text[8192];

static void setup(void)
{
    (void)snprintf(path, sizeof path, "/tmp/lockstep-test-log-XXXXXX");
    int fd = mkstemp(path);
    ck_assert_int_ge(fd, 0);
    ck_assert_int_eq(close(fd), 0);
    (void)snprintf(moved, sizeof moved, "%s.1", path);
}

static void teardown(void)
{
    (void)unlink(path);
    (void)unlink(moved);
}

static const char *content(const char *name)
{
    FILE *file = fopen(name, "r");
    ck_assert_ptr_nonnull(file);
    size_t len = fread(text, 1, sizeof text - 1, file);
    ck_assert_int_eq(fclose(file), 0);
    text[len] = '\0';
    return text;
}

START_TEST(line_has_time_level_node_and_term)
{
    struct log *log = log_new(path, LOG_LEVEL_INFO, 3);
    ck_assert_ptr_nonnull(log);
    log_write(log, LOG_LEVEL_WARNING, 7, "something happened");
    log_free(log);
    const char *line = content(path);
    ck_assert_uint_gt(strlen(line), 24);
    ck_assert_int_eq(line[10], 'T');
    ck_assert_int_eq(line[23], 'Z');
    ck_assert_str_eq(line + 24, " warning node=3 term=7 something happened\n");
}
END_TEST

START_TEST(lines_above_the_level_are_dropped)
{
    struct log *log = log_new(path, LOG_LEVEL_WARNING, 1);
    ck_assert_ptr_nonnull(log);
    log_write(log, LOG_LEVEL_INFO, 1, "no");
    log_set_level(log, LOG_LEVEL_INFO);
    log_write(log, LOG_LEVEL_DEBUG, 1, "no");
    log_write(log, LOG_LEVEL_INFO, 1, "yes");
    log_free(log);
    ck_assert_ptr_null(strstr(content(path), "no\n"));
    ck_assert_ptr_nonnull(strstr(text, "yes\n"));
}
END_TEST

START_TEST(a_flood_is_counted_instead_of_written)
{
    struct log_limit limit = {.n = 0};
    char line[LOG_LIMIT_TEXT_MAX];
    unsigned written = 0;
    for (unsigned i = 0; i < 1000; i++) {
        (void)snprintf(line, sizeof line, "connection from 10.0.%u.%u refused", i / 256, i % 256);
        written += log_limit_allows(&limit, line, 5000 + i);
        ck_assert(!log_limit_summary(&limit, 5000 + i, line));
    }
    ck_assert_uint_eq(written, LOG_LIMIT_LINES);
    ck_assert(log_limit_allows(&limit, "another kind", 6000));
    ck_assert(!log_limit_summary(&limit, 5000 + LOG_LIMIT_MS - 1, line));
    ck_assert(log_limit_summary(&limit, 5000 + LOG_LIMIT_MS, line));
    ck_assert_str_eq(line, "980 more lines of this kind were left out: connection from 10.0.0.20 refused...");
    ck_assert(!log_limit_summary(&limit, 5000 + LOG_LIMIT_MS, line));
    ck_assert(log_limit_allows(&limit, "connection from 10.0.0.1 refused", 5000 + LOG_LIMIT_MS));
}
END_TEST

START_TEST(many_kinds_at_a_time_are_limited_as_one)
{
    struct log_limit limit = {.n = 0};
    unsigned written = 0;
    for (unsigned i = 0; i < 17576; i++) {
        const char line[] = {(char)('a' + i % 26), (char)('a' + i / 26 % 26), (char)('a' + i / 676), '\0'};
        written += log_limit_allows(&limit, line, 1);
    }
    ck_assert_uint_le(written, LOG_LIMIT_KINDS + LOG_LIMIT_LINES);
    ck_assert(log_limit_allows(&limit, "new", 2 * LOG_LIMIT_MS));
}
END_TEST

START_TEST(no_line_controls_a_terminal)
{
    char line[] = "a\x1b[31m\xc2\x9b"
                  "31m gr\xc3\xbc\xc3\x9f\x7f";
    log_clean(line);
    ck_assert_str_eq(line, "a [31m  31m gr\xc3\xbc\xc3\x9f ");
}
END_TEST

START_TEST(an_event_is_one_line)
{
    char longer[2 * LOG_LINE_MAX];
    struct log *log = log_new(path, LOG_LEVEL_INFO, 1);
    ck_assert_ptr_nonnull(log);
    log_write(log, LOG_LEVEL_INFO, 1, "one\r\ntwo\x1b[2J");
    memset(longer, 'x', sizeof longer - 1);
    longer[sizeof longer - 1] = '\0';
    log_write(log, LOG_LEVEL_INFO, 1, longer);
    log_free(log);
    const char *first_end = strchr(content(path), '\n');
    ck_assert_ptr_nonnull(strstr(text, "one  two [2J\n"));
    ck_assert_uint_eq(strlen(first_end + 1), LOG_LINE_MAX);
    ck_assert_ptr_eq(strchr(first_end + 1, '\n'), first_end + LOG_LINE_MAX);
}
END_TEST

START_TEST(reopen_writes_to_a_new_file)
{
    struct log *log = log_new(path, LOG_LEVEL_INFO, 1);
    ck_assert_ptr_nonnull(log);
    log_write(log, LOG_LEVEL_INFO, 1, "old");
    ck_assert_int_eq(rename(path, moved), 0);
    ck_assert(log_reopen(log));
    log_write(log, LOG_LEVEL_INFO, 1, "new");
    log_free(log);
    ck_assert_ptr_nonnull(strstr(content(moved), "old\n"));
    ck_assert_ptr_null(strstr(text, "new\n"));
    ck_assert_ptr_nonnull(strstr(content(path), "new\n"));
}
END_TEST

START_TEST(unwritable_file_is_refused)
{
    ck_assert_ptr_null(log_new("/nonexistent/lockstep.log", LOG_LEVEL_INFO, 1));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("log");
    TCase *tcase = tcase_create("log");
    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, line_has_time_level_node_and_term);
    tcase_add_test(tcase, lines_above_the_level_are_dropped);
    tcase_add_test(tcase, a_flood_is_counted_instead_of_written);
    tcase_add_test(tcase, many_kinds_at_a_time_are_limited_as_one);
    tcase_add_test(tcase, no_line_controls_a_terminal);
    tcase_add_test(tcase, an_event_is_one_line);
    tcase_add_test(tcase, reopen_writes_to_a_new_file);
    tcase_add_test(tcase, unwritable_file_is_refused);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
