/* The audit log: what sessions tell it, and its file. */
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/levels.h"
#include "cmd/lockstepd/audit/file.h"
#include "cmd/lockstepd/audit/line.h"
#include "cmd/lockstepd/console/console.h"
#include "cmd/lockstepd/session/permissions.h"
#include "tests/unit/fake_node.h"
#include "tests/unit/suite.h"
#include "tests/unit/temp_dir.h"

static char path[128];
static char content[AUDIT_WAITING_MAX + 65536];

static const char *read_file(const char *name)
{
    FILE *in = fopen(name, "r");
    ck_assert_ptr_nonnull(in);
    content[fread(content, 1, sizeof content - 1, in)] = '\0';
    ck_assert_int_eq(fclose(in), 0);
    return content;
}

/* --- Lines -------------------------------------------------------------------------------------------------------- */

START_TEST(a_line_is_one_object)
{
    static const char odd[] = "a\"b\\c\n\xff\xc3\xa4\xed\xa0\x80";
    struct resp_buffer line;
    resp_buffer_init(&line);
    audit_line_begin(&line, &(struct audit_head){.time_ms = 1769860800123,
                                                 .node = 3,
                                                 .user = {(void *)(uintptr_t)odd, sizeof odd - 1},
                                                 .client = "10.0.0.9:1",
                                                 .event = "login"});
    audit_line_text(&line, "x", (struct iovec){(void *)(uintptr_t) "y", 1});
    audit_line_list_begin(&line, "list");
    audit_line_list_add(&line, (struct iovec){(void *)(uintptr_t) "{", 1});
    audit_line_list_add(&line, (struct iovec){(void *)(uintptr_t) "", 0});
    audit_line_list_end(&line);
    audit_line_number(&line, "n", 7);
    audit_line_end(&line);
    resp_buffer_append(&line, "", 1);
    ck_assert_str_eq(line.data,
                     "{\"time\":\"2026-01-31T12:00:00.123Z\",\"node\":3,\"user\":\"a\\\"b\\\\c\\\\x0a\\\\xff\xc3\xa4"
                     "\\\\xed\\\\xa0\\\\x80\",\"client\":\"10.0.0.9:1\",\"event\":\"login\",\"details\":{\"x\":\"y\","
                     "\"list\":[\"{\",\"\"],\"n\":7}}\n");
    resp_buffer_fini(&line);
}
END_TEST

START_TEST(long_texts_are_cut_between_characters)
{
    char text[600], wanted[600];
    struct resp_buffer line;
    resp_buffer_init(&line);
    memset(text, 'a', sizeof text);
    memcpy(text + AUDIT_TEXT_MAX - 1, "\xc3\xa4", 2);
    audit_line_list_add(&line, (struct iovec){text, sizeof text});
    resp_buffer_append(&line, "", 1);
    (void)snprintf(wanted, sizeof wanted, "\"%.*s...\"", (int)AUDIT_TEXT_MAX - 1, text);
    ck_assert_str_eq(line.data, wanted);
    resp_buffer_fini(&line);
}
END_TEST

/* --- The file ----------------------------------------------------------------------------------------------------- */

static uv_loop_t loop;

static void file_setup(void)
{
    temp_dir_make();
    (void)snprintf(path, sizeof path, "%s/audit.log", temp_dir);
    ck_assert_int_eq(uv_loop_init(&loop), 0);
}

static void file_teardown(void)
{
    (void)uv_run(&loop, UV_RUN_DEFAULT);
    ck_assert_int_eq(uv_loop_close(&loop), 0);
    temp_dir_remove();
}

static void finish(struct audit_file *file)
{
    (void)uv_run(&loop, UV_RUN_DEFAULT);
    audit_file_attach(file, NULL);
    audit_file_free(file);
}

START_TEST(lines_reach_the_file_in_order)
{
    struct audit_file *file = audit_file_new(path);
    char line[16], wanted[8192] = "";
    size_t total = 0;
    ck_assert_ptr_nonnull(file);
    for (unsigned i = 0; i < 500; i++) {
        const int len = snprintf(line, sizeof line, "%u\n", i);
        memcpy(wanted + total, line, (size_t)len + 1);
        total += (size_t)len;
        if (i == 100) {
            audit_file_attach(file, &loop);
        } else if (i % 100 == 50) {
            (void)uv_run(&loop, UV_RUN_NOWAIT);
        }
        ck_assert(audit_file_add(file, line, (size_t)len));
    }
    finish(file);
    ck_assert_str_eq(read_file(path), wanted);
    struct stat st;
    ck_assert_int_eq(stat(path, &st), 0);
    ck_assert_uint_eq(st.st_mode & 0777, 0600);
}
END_TEST

START_TEST(a_rotated_file_is_left_alone)
{
    struct audit_file *file = audit_file_new(path);
    char old[160];
    (void)snprintf(old, sizeof old, "%s.1", path);
    audit_file_attach(file, &loop);
    ck_assert(audit_file_add(file, "a\n", 2));
    (void)uv_run(&loop, UV_RUN_DEFAULT);
    ck_assert_int_eq(rename(path, old), 0);
    ck_assert(audit_file_reopen(file));
    ck_assert(audit_file_add(file, "b\n", 2));
    finish(file);
    ck_assert_str_eq(read_file(old), "a\n");
    ck_assert_str_eq(read_file(path), "b\n");
}
END_TEST

/* /dev/full takes nothing, as a full disk. */
START_TEST(a_full_disk_loses_no_line_that_fits_into_memory)
{
    static char line[1024 * 1024];
    struct audit_stats stats;
    ck_assert_int_eq(symlink("/dev/full", path), 0);
    struct audit_file *file = audit_file_new(path);
    ck_assert_ptr_nonnull(file);
    audit_file_attach(file, &loop);
    ck_assert(audit_file_add(file, "first\n", 6));
    (void)uv_run(&loop, UV_RUN_DEFAULT);
    audit_file_stats(file, &stats);
    ck_assert_str_eq(stats.error, "No space left on device");
    memset(line, 'x', sizeof line);
    line[sizeof line - 1] = '\n';
    for (unsigned i = 0; i < AUDIT_WAITING_MAX / sizeof line; i++) {
        ck_assert(audit_file_add(file, line, sizeof line));
    }
    ck_assert(!audit_file_add(file, line, sizeof line));
    audit_file_tick(file); /* still full */
    (void)uv_run(&loop, UV_RUN_DEFAULT);
    ck_assert_int_eq(unlink(path), 0);
    ck_assert(audit_file_reopen(file));
    (void)uv_run(&loop, UV_RUN_DEFAULT);
    audit_file_stats(file, &stats);
    ck_assert_ptr_null(stats.error);
    finish(file);
    ck_assert_uint_eq(strlen(read_file(path)), 6 + AUDIT_WAITING_MAX);
    ck_assert_int_eq(strncmp(content, "first\nxxx", 9), 0);
}
END_TEST

/* --- Sessions ----------------------------------------------------------------------------------------------------- */

static struct client a;
static struct audit_file *log_file;

static void setup(void)
{
    char error[CONFIG_ERROR_MAX], flag[] = "--dir", *argv[] = {flag, temp_dir};
    temp_dir_make();
    (void)snprintf(path, sizeof path, "%s/audit.log", temp_dir);
    fake_setup();
    ck_assert(config_read_flags(&fake_config, 2, argv, 0, error)); /* for the file of users */
    log_file = audit_file_new(path);
    ck_assert_ptr_nonnull(log_file);
    fake_config.audit = log_file;
    fake_feature_level = STORE_LEVEL_MAX;
    fake_fresh_us = fake_now_us;
    client_open(&a, 1);
}

static void teardown(void)
{
    if (a.session != NULL) {
        client_close(&a);
    }
    while (fake_first < fake_last) {
        fake_end();
    }
    fake_config.audit = NULL;
    fake_teardown();
    temp_dir_remove();
}

/* The lines from their event on, and without the end. */
static void assert_lines(const char *const *wanted, unsigned n)
{
    audit_file_free(log_file);
    fake_config.audit = NULL;
    (void)read_file(path);
    char *at = content;
    for (unsigned i = 0; i < n; i++) {
        char *end = strchr(at, '\n'), *event = strstr(at, "\"event\":\"");
        ck_assert_msg(end != NULL && event != NULL && event < end, "no line for %s", wanted[i]);
        *end = '\0';
        ck_assert_str_eq(event + sizeof "\"event\":\"" - 1, wanted[i]);
        at = end + 1;
    }
    ck_assert_str_eq(at, "");
}
#define ASSERT_LINES(...)                                                                                              \
    do {                                                                                                               \
        static const char *const wanted[] = {__VA_ARGS__};                                                             \
        assert_lines(wanted, sizeof wanted / sizeof wanted[0]);                                                        \
    } while (0)

START_TEST(logins_and_refusals_are_told)
{
    client_assert(&a, "AUTH nobody secret", "-WRONGPASS invalid username-password pair or user is disabled.\r\n");
    client_assert(&a, "AUTH default secret", "+OK\r\n");
    ASSERT_LINES("login-failed\",\"details\":{}}", "login\",\"details\":{}}");
    ck_assert_ptr_null(strstr(content, "secret"));
}
END_TEST

/* A program sends its password with each request to the console. */
START_TEST(logins_at_the_console_are_told_once_an_hour)
{
    struct console *console = console_new(fake_sessions, false);
    const struct http_request request = {.path = "/console.json",
                                         .host = "127.0.0.1",
                                         .authorization = "Basic ZGVmYXVsdDpzZWNyZXQ=", /* default:secret */
                                         .cookie = "",
                                         .peer = "127.0.0.1"};
    struct http_answer answer;

    ck_assert_ptr_nonnull(console);
    for (unsigned i = 0; i < 3; i++) {
        ck_assert(console_answer(console, &request, &answer));
        ck_assert_uint_eq(answer.status, 200);
        free(answer.body);
    }
    console_free(console);
    ASSERT_LINES("login\",\"details\":{\"at\":\"console\"}}");
}
END_TEST

static unsigned count_lines(const char *event)
{
    unsigned n = 0;
    for (const char *at = content; (at = strstr(at, event)) != NULL; at++) {
        n++;
    }
    return n;
}

START_TEST(failed_logins_do_not_fill_the_disk)
{
    for (unsigned i = 0; i < AUDIT_REFUSALS_MAX + 7; i++) {
        (void)client_send(&a, "AUTH nobody secret");
    }
    (void)client_output(&a);
    client_assert(&a, "CONFIG SET timeout 5", "+OK\r\n");
    audit_tick(fake_sessions); /* a second is over */
    (void)client_send(&a, "AUTH nobody secret");
    audit_tick(fake_sessions);
    audit_file_free(log_file);
    fake_config.audit = NULL;
    (void)read_file(path);
    ck_assert_uint_eq(count_lines("\"event\":\"login-failed\""), AUDIT_REFUSALS_MAX + 1);
    ck_assert_uint_eq(count_lines("\"event\":\"config\""), 1);
    ck_assert_uint_eq(count_lines("\"event\":\"left-out\",\"details\":{\"lines\":7}"), 1);
    ck_assert_uint_eq(count_lines("\"event\":\"left-out\""), 1);
}
END_TEST

START_TEST(failed_logins_leave_room_for_changes)
{
    static char line[AUDIT_WAITING_MAX / 2];
    memset(line, 'x', sizeof line);
    line[sizeof line - 1] = '\n';
    ck_assert(audit_file_add(log_file, line, sizeof line)); /* no loop is attached, so it waits */
    (void)client_send(&a, "AUTH nobody secret");
    (void)client_output(&a);
    client_assert(&a, "CONFIG SET timeout 5", "+OK\r\n");
    audit_tick(fake_sessions);
    audit_file_free(log_file);
    fake_config.audit = NULL;
    (void)read_file(path);
    ck_assert_uint_eq(count_lines("\"event\":"), 1);
    ck_assert_uint_eq(count_lines("\"event\":\"config\""), 1);
}
END_TEST

START_TEST(a_change_is_told_with_its_result)
{
    client_assert(&a, "CONFIG SET timeout 5", "+OK\r\n");
    client_assert(&a, "CONFIG SET masterauth secret",
                  "-ERR Unknown option or number of arguments for CONFIG SET - 'masterauth'\r\n");
    client_assert(&a, "LOCKSTEP MEMBER LIST", client_output(&a)); /* no change */
    client_assert(&a, "CONFIG SET maxmemory 1mb", "");
    fake_finish_elements("-CLUSTERDOWN");
    for (unsigned i = 0; i < 2000 && a.conn.out.len == 0; i++) {
        (void)uv_run(&fake_loop, UV_RUN_ONCE);
    }
    ck_assert_str_eq(client_output(&a), "-CLUSTERDOWN\r\n");
    ASSERT_LINES("config\",\"details\":{\"command\":\"config set\",\"arguments\":[\"timeout\",\"5\"],"
                 "\"result\":\"ok\"}}",
                 "config\",\"details\":{\"command\":\"config set\",\"arguments\":[\"masterauth\",\"(redacted)\"],"
                 "\"result\":\"ERR Unknown option or number of arguments for CONFIG SET - 'masterauth'\"}}",
                 "config\",\"details\":{\"command\":\"config set\",\"arguments\":[\"maxmemory\",\"1mb\"],"
                 "\"result\":\"CLUSTERDOWN\"}}");
}
END_TEST

/* The log of this node ends with entry 7: there is nothing to be read behind it yet. */
START_TEST(a_backup_is_told_until_it_has_been_read)
{
    static const char *const lines[] = {
        "LOCKSTEP LOG READ 0 9",          "LOCKSTEP LOG READ 0 9", /* both are refused */
        "LOCKSTEP LOG READ 8 9",          "LOCKSTEP LOG READ 8 9", /* one line */
        "LOCKSTEP LOG READ 8 9 GROUP ap", "AUTH default x",        "LOCKSTEP LOG READ 8 9 GROUP ap"};
    fake_n_groups = 3;
    for (unsigned i = 0; i < sizeof lines / sizeof lines[0]; i++) {
        (void)client_send(&a, lines[i]);
        resp_buffer_clear(&a.conn.out);
    }
    fake_n_groups = 1;
#define READ(words, result)                                                                                            \
    "backup\",\"details\":{\"command\":\"lockstep log\",\"arguments\":[\"READ\"," words "],\"result\":" result "}}"
    ASSERT_LINES(READ("\"0\",\"9\"", "\"ERR the index must be a number from 1\""),
                 READ("\"0\",\"9\"", "\"ERR the index must be a number from 1\""), READ("\"8\",\"9\"", "\"ok\""),
                 READ("\"8\",\"9\",\"GROUP\",\"ap\"", "\"ok\""), "login\",\"details\":{}}",
                 READ("\"8\",\"9\",\"GROUP\",\"ap\"", "\"ok\""));
#undef READ
}
END_TEST

START_TEST(passwords_are_never_told)
{
    client_assert(&a, "ACL SETUSER ann on ~x <secret",
                  "-ERR Error in ACL SETUSER modifier '<secret': The password you are trying to remove from the user "
                  "does not exist\r\n");
    client_assert(&a, "ACL SETUSER ann on secret", "-ERR Error in ACL SETUSER modifier 'secret': Syntax error\r\n");
    client_assert(&a, "ACL SETUSER ann on >secret +@all", "");
    client_close(&a);
    ASSERT_LINES("users\",\"details\":{\"command\":\"acl setuser\",\"arguments\":[\"ann\",\"on\",\"~x\","
                 "\"(redacted)\"],\"result\":\"ERR Error in ACL SETUSER modifier \"}}",
                 "users\",\"details\":{\"command\":\"acl setuser\",\"arguments\":[\"ann\",\"on\",\"(redacted)\"],"
                 "\"result\":\"ERR Error in ACL SETUSER modifier \"}}",
                 "users\",\"details\":{\"command\":\"acl setuser\",\"arguments\":[\"ann\",\"on\",\"(redacted)\","
                 "\"+@all\"],\"result\":\"unknown: the client has gone\"}}");
    ck_assert_ptr_null(strstr(content, "secret"));
}
END_TEST

START_TEST(all_commands_of_an_audited_user_are_told)
{
    client_assert(&a, "SET before v", "");
    fake_finish_status("OK");
    ck_assert_str_eq(client_output(&a), "+OK\r\n");
    client_assert(&a, "CONFIG SET audit-users bob-default-x", "+OK\r\n");
    client_assert(&a, "PING", "+PONG\r\n");
    client_assert(&a, "CONFIG SET audit-users bob,defaults", "+OK\r\n");
    client_assert(&a, "PING", "+PONG\r\n");
    char *users = strdup("bob ann,default");
    free(fake_config.audit_users);
    fake_config.audit_users = users;
    audit_users_changed(fake_sessions);
    client_assert(&a, "MSET k1 secret k2 secret", "");
    fake_finish_status("OK");
    ck_assert_str_eq(client_output(&a), "+OK\r\n");
    client_assert(&a, "CLIENT ID", ":1\r\n");
    client_assert(&a, "CONFIG SET timeout 1", "+OK\r\n");
    ASSERT_LINES("config\",\"details\":{\"command\":\"config set\",\"arguments\":[\"audit-users\",\"bob-default-x\"],"
                 "\"result\":\"ok\"}}",
                 "config\",\"details\":{\"command\":\"config set\",\"arguments\":[\"audit-users\",\"bob,defaults\"],"
                 "\"result\":\"ok\"}}",
                 "command\",\"details\":{\"command\":\"mset\",\"keys\":[\"k1\",\"k2\"]}}",
                 "command\",\"details\":{\"command\":\"client id\"}}",
                 "config\",\"details\":{\"command\":\"config set\",\"arguments\":[\"timeout\",\"1\"],"
                 "\"result\":\"ok\"}}");
    ck_assert_ptr_null(strstr(content, "secret"));
}
END_TEST

START_TEST(emptied_databases_are_always_told)
{
    client_assert(&a, "SELECT 3", "+OK\r\n");
    client_assert(&a, "FLUSHDB ASYNC", "");
    fake_finish_status("OK");
    client_assert(&a, "SELECT 0", "+OK\r\n+OK\r\n");
    client_assert(&a, "FLUSHALL", "");
    fake_finish_status("OK");
    ck_assert_str_eq(client_output(&a), "+OK\r\n");
    client_assert(&a, "DBSIZE", "");
    ASSERT_LINES("data\",\"details\":{\"command\":\"flushdb\",\"arguments\":[\"ASYNC\"],\"database\":3}}",
                 "data\",\"details\":{\"command\":\"flushall\",\"arguments\":[],\"database\":0}}");
}
END_TEST

START_TEST(without_the_log_no_user_can_be_audited)
{
    fake_config.audit = NULL;
    client_assert(&a, "CONFIG SET audit-users default",
                  "-ERR CONFIG SET failed (possibly related to argument 'audit-users') - there is no audit log: start "
                  "the node with audit-log\r\n");
    audit_file_free(log_file);
}
END_TEST

int main(void)
{
    Suite *s = suite_create("audit");
    TCase *lines = tcase_create("lines"), *file = tcase_create("file"), *sessions = tcase_create("sessions");
    tcase_add_test(lines, a_line_is_one_object);
    tcase_add_test(lines, long_texts_are_cut_between_characters);
    tcase_add_checked_fixture(file, file_setup, file_teardown);
    tcase_add_test(file, lines_reach_the_file_in_order);
    tcase_add_test(file, a_rotated_file_is_left_alone);
    tcase_add_test(file, a_full_disk_loses_no_line_that_fits_into_memory);
    tcase_add_checked_fixture(sessions, setup, teardown);
    tcase_add_test(sessions, logins_and_refusals_are_told);
    tcase_add_test(sessions, logins_at_the_console_are_told_once_an_hour);
    tcase_add_test(sessions, failed_logins_do_not_fill_the_disk);
    tcase_add_test(sessions, failed_logins_leave_room_for_changes);
    tcase_add_test(sessions, a_change_is_told_with_its_result);
    tcase_add_test(sessions, a_backup_is_told_until_it_has_been_read);
    tcase_add_test(sessions, passwords_are_never_told);
    tcase_add_test(sessions, all_commands_of_an_audited_user_are_told);
    tcase_add_test(sessions, emptied_databases_are_always_told);
    tcase_add_test(sessions, without_the_log_no_user_can_be_audited);
    suite_add_tcase(s, lines);
    suite_add_tcase(s, file);
    suite_add_tcase(s, sessions);
    return suite_run(s);
}
