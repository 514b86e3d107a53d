/* MONITOR, the counts of errors, and commands with which tools look for what does not exist here. */
#include "tests/unit/fake_node.h"
#include "tests/unit/suite.h"

static struct client a, b;

static void setup(void)
{
    fake_setup();
    client_open(&a, 1);
    client_open(&b, 2);
}

static void teardown(void)
{
    client_close(&a);
    client_close(&b);
    while (fake_first < fake_last) {
        fake_end();
    }
    fake_teardown();
}

START_TEST(monitor_shows_the_commands_of_all_clients)
{
    client_assert(&b, "MONITOR", "+OK\r\n");
    client_assert(&a, "ECHO a\"\x01", "$3\r\na\"\x01\r\n");
    const char *line = client_output(&b);
    ck_assert_msg(line[0] == '+' && strstr(line, "] \"ECHO\" \"a\\\"\\x01\"\r\n") != NULL, "%s", line);
    (void)client_send(&b, "ECHO b");
    ck_assert_ptr_nonnull(strstr(client_output(&b), "\"ECHO\" \"b\""));
}
END_TEST

START_TEST(monitor_shows_neither_passwords_nor_administration)
{
    client_assert(&b, "MONITOR", "+OK\r\n");
    (void)client_send(&a, "AUTH user secret");
    const char *line = client_output(&b);
    ck_assert_msg(strstr(line, "\"AUTH\" \"(redacted)\" \"(redacted)\"") != NULL, "%s", line);
    (void)client_send(&a, "CONFIG GET port");
    ck_assert_str_eq(client_output(&b), "");
}
END_TEST

START_TEST(reset_ends_monitor)
{
    client_assert(&b, "MONITOR", "+OK\r\n");
    client_assert(&b, "RESET", "+RESET\r\n");
    (void)client_send(&a, "ECHO a");
    ck_assert_str_eq(client_output(&b), "");
}
END_TEST

START_TEST(tools_find_nothing)
{
    client_assert(&a, "COMMAND GETKEYS EVAL script 0", "*0\r\n");
    client_assert(&a, "LATENCY LATEST", "*0\r\n");
    client_assert(&a, "LATENCY HISTORY command", "*0\r\n");
    client_assert(&a, "LATENCY RESET", ":0\r\n");
    client_assert(&a, "LATENCY GRAPH command", "-ERR No samples available for event 'command'\r\n");
}
END_TEST

START_TEST(calls_are_counted_by_command)
{
    (void)client_send(&a, "CONFIG GET port");
    (void)client_send(&a, "config get port");
    (void)client_send(&a, "MULTI");
    (void)client_output(&a);
    (void)client_send(&a, "DISCARD");
    (void)client_send(&a, "INFO commandstats");
    const char *text = client_output(&a);
    ck_assert_ptr_nonnull(strstr(text, "\r\ncmdstat_config|get:calls=2,"));
    ck_assert_ptr_nonnull(strstr(text, "\r\ncmdstat_multi:calls=1,"));
    ck_assert_ptr_null(strstr(text, "cmdstat_get:"));
}
END_TEST

START_TEST(errors_are_counted_by_their_codes)
{
    (void)client_send(&a, "NOSUCH");
    (void)client_send(&a, "GET");
    (void)client_send(&a, "CONFIG SET");
    (void)client_send(&a, "EXEC");
    (void)client_output(&a);
    (void)client_send(&a, "INFO errorstats");
    ck_assert_ptr_nonnull(strstr(client_output(&a), "# Errorstats\r\nerrorstat_ERR:count=4\r\n"));
    (void)client_send(&a, "INFO stats");
    ck_assert_ptr_nonnull(strstr(client_output(&a), "total_error_replies:4\r\n"));
    client_assert(&a, "CONFIG RESETSTAT", "+OK\r\n");
    (void)client_send(&a, "INFO errorstats");
    ck_assert_ptr_null(strstr(client_output(&a), "errorstat_"));
}
END_TEST

START_TEST(commands_that_a_subscriber_may_not_send_count_as_rejected)
{
    client_assert(&b, "SUBSCRIBE c", "*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n");
    (void)client_send(&b, "GET k");
    ck_assert_ptr_nonnull(strstr(client_output(&b), "-ERR Can't execute 'get'"));
    client_assert(&b, "PING", "*2\r\n$4\r\npong\r\n$0\r\n\r\n");
    (void)client_send(&a, "INFO errorstats");
    ck_assert_ptr_nonnull(strstr(client_output(&a), "# Errorstats\r\nerrorstat_ERR:count=1\r\n"));
    (void)client_send(&a, "INFO commandstats");
    const char *text = client_output(&a);
    ck_assert_ptr_nonnull(strstr(text, "\r\ncmdstat_get:calls=0,usec=0,usec_per_call=0.00,rejected_calls=1,"));
    ck_assert_ptr_null(strstr(strstr(text, "rejected_calls=1") + 1, "rejected_calls=1"));
}
END_TEST

/* Some are answered when the leader has replied, others when a key has changed. */
START_TEST(errors_of_commands_that_take_longer_count_once)
{
    static const char *const commands[] = {"WATCH k", "PUBLISH k v", "XREAD BLOCK 0 STREAMS k 0", "GETFILL k PX 1000"};
    for (size_t i = 0; i < sizeof commands / sizeof commands[0]; i++) {
        (void)client_send(&a, commands[i]);
        fake_finish_elements("-ERR");
        ck_assert_int_eq(*client_output(&a), '-');
    }
    (void)client_send(&a, "LOCK k PX x BLOCK 0");
    ck_assert_int_eq(*client_output(&a), '-');
    (void)client_send(&a, "INFO stats");
    ck_assert_ptr_nonnull(strstr(client_output(&a), "total_error_replies:5\r\n"));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("monitor");
    TCase *tc = tcase_create("monitor");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_test(tc, monitor_shows_the_commands_of_all_clients);
    tcase_add_test(tc, monitor_shows_neither_passwords_nor_administration);
    tcase_add_test(tc, reset_ends_monitor);
    tcase_add_test(tc, tools_find_nothing);
    tcase_add_test(tc, calls_are_counted_by_command);
    tcase_add_test(tc, errors_are_counted_by_their_codes);
    tcase_add_test(tc, commands_that_a_subscriber_may_not_send_count_as_rejected);
    tcase_add_test(tc, errors_of_commands_that_take_longer_count_once);
    suite_add_tcase(suite, tc);
    return suite_run(suite);
}
