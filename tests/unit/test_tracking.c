/* CLIENT TRACKING: which clients are told of which changes, and what many of them cost. */
#include "cmd/lockstepd/session/messages/tracking.h"
#include "cmd/lockstepd/session/messages/missed_changes.h"
#include "cmd/lockstepd/session/messages/tracking_options.h"
#include "tests/unit/fake_node.h"
#include "tests/unit/suite.h"

static struct client a, b;

static void setup(void)
{
    fake_setup();
    client_open(&a, 1);
    client_open(&b, 2);
    (void)client_send(&a, "HELLO 3");
    (void)client_send(&b, "HELLO 3");
    (void)client_output(&a);
    (void)client_output(&b);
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

static void set(const char *key)
{
    const struct iovec argv[] = {
        {(void *)(uintptr_t) "set", 3}, {(void *)(uintptr_t)key, strlen(key)}, {(void *)(uintptr_t) "v", 1}};
    fake_apply(argv, 3);
}

START_TEST(clients_are_told_of_what_they_read)
{
    static const char *const reads[] = {"GET k", "XINFO STREAM k", "JSON.DEBUG MEMORY k"};
    client_assert(&a, "CLIENT TRACKING ON", "+OK\r\n");
    (void)client_send(&a, reads[_i]);
    fake_finish_elements("$v");
    (void)client_output(&a);
    set("other");
    ck_assert_str_eq(client_output(&a), "");
    set("k");
    ck_assert_str_eq(client_output(&a), ">2\r\n$10\r\ninvalidate\r\n*1\r\n$1\r\nk\r\n");
    set("k");
    ck_assert_str_eq(client_output(&a), "");
}
END_TEST

/* A client with NOLOOP changes a key. `_i` 0: this node leads, and hears of the change before the request ends; 1: the
 * leader's reply comes first; 2: another client changes the key meanwhile. */
START_TEST(clients_are_not_told_of_their_own_changes)
{
    static const char told[] = ">2\r\n$10\r\ninvalidate\r\n*1\r\n$1\r\nk\r\n";
    struct exec_session *exec = &((struct session *)a.session)->first.exec;
    client_assert(&a, "CLIENT TRACKING ON BCAST NOLOOP", "+OK\r\n");
    exec->submitted = 1;
    if (_i == 0) {
        set("k");
    }
    exec->ended = 1;
    exec->answered(exec, _i == 2 ? 0 : store_revision(fake_store) + (_i == 1));
    set("k");
    ck_assert_str_eq(client_output(&a), _i == 1 ? "" : told);
    exec->submitted = 2;
    set("k");
    ck_assert_str_eq(client_output(&a), "");
    exec->ended = 2;
    exec->answered(exec, 0);
    ck_assert_str_eq(client_output(&a), told);
    exec->submitted = exec->ended = 0;
}
END_TEST

/* A client with NOLOOP writes a key and reads it in one pipeline. Its read is noted before its write is applied. */
START_TEST(an_own_change_does_not_end_the_tracking_of_a_later_read)
{
    struct exec_session *exec = &((struct session *)a.session)->first.exec;
    client_assert(&a, "CLIENT TRACKING ON NOLOOP", "+OK\r\n");
    exec->submitted = 1; /* the write */
    (void)client_send(&a, "GET k");
    set("k");
    exec->ended = 1;
    exec->answered(exec, store_revision(fake_store));
    fake_finish_elements("$v");
    ck_assert_str_eq(client_output(&a), "$1\r\nv\r\n");
    set("k");
    ck_assert_str_eq(client_output(&a), ">2\r\n$10\r\ninvalidate\r\n*1\r\n$1\r\nk\r\n");
    set("k");
    ck_assert_str_eq(client_output(&a), "");
    exec->submitted = exec->ended = 0;
}
END_TEST

START_TEST(clients_are_told_of_values_that_getfill_gave)
{
    static const char told[] = ">2\r\n$10\r\ninvalidate\r\n*1\r\n$1\r\nk\r\n";
    client_assert(&a, "CLIENT TRACKING ON", "+OK\r\n");
    (void)client_send(&a, "GETFILL k PX 60000 BLOCK 0");
    fake_finish_elements("*2 _ :60000"); /* another client fills the key */
    set("k");
    ck_assert_str_eq(client_output(&a), told);
    while (fake_first == fake_last) {
        ck_assert_int_ne(uv_run(&fake_loop, UV_RUN_ONCE), 0);
    }
    fake_finish_elements("*2 $v :0");
    ck_assert_str_eq(client_output(&a), "*2\r\n$1\r\nv\r\n:0\r\n");
    set("k");
    ck_assert_str_eq(client_output(&a), told);
}
END_TEST

START_TEST(bcast_is_about_prefixes)
{
    client_assert(&a, "CLIENT TRACKING ON BCAST PREFIX x NOLOOP PREFIX y", "+OK\r\n");
    set("x1");
    set("z1");
    set("y1");
    ck_assert_str_eq(client_output(&a), ">2\r\n$10\r\ninvalidate\r\n*1\r\n$2\r\nx1\r\n"
                                        ">2\r\n$10\r\ninvalidate\r\n*1\r\n$2\r\ny1\r\n");
    client_assert(
        &a, "CLIENT TRACKING ON BCAST PREFIX x1",
        "-ERR Prefix 'x1' overlaps with an existing prefix 'x'. Prefixes for a single client must not overlap.\r\n");
    client_assert(&b, "CLIENT TRACKING ON BCAST PREFIX q PREFIX r PREFIX rs",
                  "-ERR Prefix 'r' overlaps with another provided prefix 'rs'. Prefixes for a single client must not "
                  "overlap.\r\n");
    client_assert(&a, "CLIENT TRACKING OFF", "+OK\r\n");
    set("x1");
    ck_assert_str_eq(client_output(&a), "");
}
END_TEST

/* The names that one client wants to hear of are many. They are not kept until all have been collected. */
START_TEST(many_names_of_one_command_are_told_in_parts)
{
    enum { KEYS = 40000 };
    struct iovec *argv = malloc((1 + 2 * KEYS) * sizeof *argv);
    char(*names)[12] = malloc(KEYS * sizeof *names);
    ck_assert(argv != NULL && names != NULL);
    client_assert(&a, "CLIENT TRACKING ON BCAST PREFIX x PREFIX y", "+OK\r\n");
    argv[0] = (struct iovec){(void *)(uintptr_t) "mset", 4};
    for (unsigned i = 0; i < KEYS; i++) {
        const int len = snprintf(names[i], sizeof names[i], "%s%u", i == 0 || i == KEYS - 1 ? "x" : "", i);
        argv[1 + 2 * i] = (struct iovec){names[i], (size_t)len};
        argv[2 + 2 * i] = argv[1 + 2 * i];
    }
    fake_apply(argv, 1 + 2 * KEYS);
    ck_assert_str_eq(client_output(&a), ">2\r\n$10\r\ninvalidate\r\n*1\r\n$2\r\nx0\r\n"
                                        ">2\r\n$10\r\ninvalidate\r\n*1\r\n$6\r\nx39999\r\n");
    free(names);
    free(argv);
}
END_TEST

/* The client would keep the old value: the node needs several turns of the loop for the reply to EXEC. */
START_TEST(messages_come_behind_a_reply_that_takes_long)
{
    enum { SLOW = 5000 };
    static const char told[] = ">2\r\n$10\r\ninvalidate\r\n*1\r\n$1\r\nk\r\n";
    client_assert(&a, "CLIENT TRACKING ON", "+OK\r\n");
    client_assert(&a, "MULTI", "+OK\r\n");
    client_assert(&a, "GET k", "+QUEUED\r\n");
    for (unsigned i = 0; i < SLOW; i++) {
        client_assert(&a, "COMMAND LIST FILTERBY PATTERN none*", "+QUEUED\r\n");
    }
    fake_step_us = 10;
    (void)client_send(&a, "EXEC");
    fake_finish_elements("*1 $v");
    set("k");
    while (a.conn.out.len < SLOW) {
        ck_assert_int_ne(uv_run(&fake_loop, UV_RUN_ONCE), 0);
    }
    const char *output = client_output(&a);
    ck_assert_int_eq(strncmp(output, "*5001\r\n$1\r\nv\r\n", 14), 0);
    ck_assert_str_eq(output + strlen(output) - strlen(told), told);
    set("k");
    ck_assert_str_eq(client_output(&a), "");
    client_assert(&a, "CLIENT GETREDIR", ":0\r\n");
}
END_TEST

START_TEST(a_client_can_name_all_its_prefixes_again)
{
    static char names[TRACKING_PREFIXES_MAX + 1][8];
    struct iovec argv[6 + 2 * (TRACKING_PREFIXES_MAX + 1)] = {{"CLIENT", 6}, {"TRACKING", 8}, {"ON", 2},
                                                              {"BCAST", 5},  {"SINCE", 5},    {"$", 1}};
    unsigned argc = 6;
    for (unsigned i = 0; i <= TRACKING_PREFIXES_MAX; i++) {
        const int len = snprintf(names[i], sizeof names[i], "%04u", i);
        argv[argc++] = (struct iovec){"PREFIX", 6};
        argv[argc++] = (struct iovec){names[i], (size_t)len};
    }
    for (unsigned i = 0; i < 2; i++) {
        (void)fake_callbacks.request(a.session, &a.conn, argv, argc - 2);
        ck_assert_int_ne(client_output(&a)[0], '-');
    }
    (void)fake_callbacks.request(a.session, &a.conn, argv, argc);
    ck_assert_str_eq(client_output(&a), "-ERR A client can have at most 500 prefixes\r\n");
}
END_TEST

/* The position would come on this connection, perhaps before the messages on the other one. */
START_TEST(a_position_needs_the_messages_on_the_same_connection)
{
    (void)client_send(&a, "CLIENT TRACKING ON REDIRECT 2 SINCE $");
    ck_assert_int_eq(strncmp(client_output(&a), "-ERR SINCE and REDIRECT", 23), 0);
    (void)client_send(&a, "CLIENT TRACKING ON REDIRECT 1 SINCE $");
    ck_assert_int_ne(client_output(&a)[0], '-');
}
END_TEST

/* Whose change it was turns out when the request ends. A position that comes earlier would cover a change of which the
 * client was not told. */
START_TEST(a_position_comes_behind_what_waits_for_earlier_requests)
{
    static const char told[] = "+OK\r\n>2\r\n$10\r\ninvalidate\r\n*1\r\n$1\r\nk\r\n$";
    struct exec_session *exec = &((struct session *)a.session)->first.exec;
    client_assert(&a, "CLIENT TRACKING ON BCAST NOLOOP", "+OK\r\n");
    (void)client_send(&a, "SET own 1");
    exec->submitted = 1;
    set("k");
    client_assert(&a, "CLIENT TRACKING ON BCAST NOLOOP SINCE $", "");
    exec->ended = 1;
    exec->answered(exec, 0);
    fake_finish_status("OK");
    ck_assert_int_eq(strncmp(client_output(&a), told, sizeof told - 1), 0);
    exec->submitted = exec->ended = 0;
}
END_TEST

/* The node hears nothing of its leader. What clients read all the same is kept for a moment only. `_i` 1: BCAST. */
START_TEST(copies_of_a_node_that_is_cut_off_are_thrown_away)
{
    static const char told[] = ">2\r\n$10\r\ninvalidate\r\n_\r\n";
    const uint64_t before_us = fake_now_us;
    client_assert(&a, _i == 1 ? "CLIENT TRACKING ON BCAST" : "CLIENT TRACKING ON", "+OK\r\n");
    for (unsigned i = 0; i < 2; i++) {
        (void)client_send(&a, "GET k");
        fake_finish_status("v");
        (void)client_output(&a);
        fake_fresh_us = fake_now_us;
        fake_now_us += 2000000;
        missed_changes_tick(fake_sessions);
        ck_assert_str_eq(client_output(&a), "");
        fake_now_us += 2000000;
        missed_changes_tick(fake_sessions);
        ck_assert_str_eq(client_output(&a), told);
        missed_changes_tick(fake_sessions);
        ck_assert_str_eq(client_output(&a), _i == 1 ? told : ""); /* with BCAST, others may have read again */
    }
    fake_now_us = before_us;
    fake_fresh_us = 1;
}
END_TEST

/* A client is told once, however many groups are old, and not for copies of a group whose leader is heard. */
START_TEST(copies_of_a_group_that_is_heard_stay)
{
    static const char told[] = ">2\r\n$10\r\ninvalidate\r\n_\r\n";
    const uint64_t before_us = fake_now_us;
    fake_n_groups = 3;
    fake_fresh_group = 2;
    fake_now_us += 4000000;
    client_assert(&a, "CLIENT TRACKING ON", "+OK\r\n");
    for (unsigned i = 0; i < 3; i++) {
        (void)client_send(&a, i == 0 ? "GET k" : i == 1 ? "GET 2:k" : "GET 3:k");
        fake_finish_status("v");
    }
    (void)client_output(&a);
    missed_changes_tick(fake_sessions);
    ck_assert_str_eq(client_output(&a), told);
    (void)client_send(&a, "GET 3:k");
    fake_finish_status("v");
    (void)client_output(&a);
    (void)client_send(&a, "SET k v"); /* is no read */
    fake_finish_status("OK");
    (void)client_output(&a);
    missed_changes_tick(fake_sessions);
    ck_assert_str_eq(client_output(&a), "");
    fake_now_us = before_us;
    fake_fresh_group = UINT_MAX;
    fake_n_groups = 1;
}
END_TEST

/* Each change looked at all clients. */
START_TEST(who_has_not_read_a_key_costs_nothing)
{
    enum { CLIENTS = 20000, KEYS = 50000 };
    struct client *many = malloc(CLIENTS * sizeof *many);
    struct iovec *argv = malloc((1 + 2 * KEYS) * sizeof *argv);
    char(*names)[12] = malloc(KEYS * sizeof *names);
    ck_assert(many != NULL && argv != NULL && names != NULL);
    for (unsigned i = 0; i < CLIENTS; i++) {
        client_open(&many[i], i + 3);
        (void)client_send(&many[i], "CLIENT TRACKING ON");
    }
    argv[0] = (struct iovec){(void *)(uintptr_t) "mset", 4};
    for (unsigned i = 0; i < KEYS; i++) {
        const int len = snprintf(names[i], sizeof names[i], "%u", i);
        argv[1 + 2 * i] = (struct iovec){names[i], (size_t)len};
        argv[2 + 2 * i] = argv[1 + 2 * i];
    }
    for (unsigned i = 0; i < 4; i++) {
        fake_apply(argv, 1 + 2 * KEYS);
    }
    for (unsigned i = 0; i < CLIENTS; i++) {
        client_close(&many[i]);
    }
    free(names);
    free(argv);
    free(many);
}
END_TEST

/* The follower has received a write, which may have been acknowledged. `_i` 1: it is not applied in time. */
START_TEST(a_follower_tells_of_a_change_before_the_next_reply)
{
    client_assert(&a, "CLIENT TRACKING ON BCAST", "+OK\r\n");
    fake_leader = 2;
    fake_received = fake_applied + 1;
    ck_assert(!client_send(&a, "PING"));
    ck_assert_str_eq(client_output(&a), "");
    client_assert(&b, "PING", "+PONG\r\n"); /* it is told nothing */
    if (_i == 0) {
        set("k");
        ck_assert_str_eq(client_output(&a), ">2\r\n$10\r\ninvalidate\r\n*1\r\n$1\r\nk\r\n");
        fake_applied++;
    }
    while (a.conn.out.len == 0) {
        (void)uv_run(&fake_loop, UV_RUN_ONCE);
    }
    ck_assert_str_eq(client_output(&a), "+PONG\r\n");
    client_assert(&a, "PING", "+PONG\r\n");
    fake_received = 0;
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("tracking");
    TCase *tests = tcase_create("tracking");
    tcase_add_checked_fixture(tests, setup, teardown);
    tcase_add_loop_test(tests, clients_are_told_of_what_they_read, 0, 3);
    tcase_add_loop_test(tests, clients_are_not_told_of_their_own_changes, 0, 3);
    tcase_add_test(tests, an_own_change_does_not_end_the_tracking_of_a_later_read);
    tcase_add_loop_test(tests, copies_of_a_node_that_is_cut_off_are_thrown_away, 0, 2);
    tcase_add_test(tests, copies_of_a_group_that_is_heard_stay);
    tcase_add_test(tests, a_position_comes_behind_what_waits_for_earlier_requests);
    tcase_add_test(tests, clients_are_told_of_values_that_getfill_gave);
    tcase_add_test(tests, bcast_is_about_prefixes);
    tcase_add_test(tests, many_names_of_one_command_are_told_in_parts);
    tcase_add_test(tests, messages_come_behind_a_reply_that_takes_long);
    tcase_add_test(tests, a_client_can_name_all_its_prefixes_again);
    tcase_add_test(tests, a_position_needs_the_messages_on_the_same_connection);
    tcase_add_test(tests, who_has_not_read_a_key_costs_nothing);
    tcase_add_loop_test(tests, a_follower_tells_of_a_change_before_the_next_reply, 0, 2);
    suite_add_tcase(suite, tests);
    return suite_run(suite);
}
