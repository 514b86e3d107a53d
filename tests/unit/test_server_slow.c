/* Clients that do not take their replies, or take them late. */
#include "server_fixture.h"

START_TEST(close_while_output_is_being_written)
{
    owner.big_bytes = 8u * 1024 * 1024;
    start();
    int fd = client_new();
    client_send_text(fd, "BIG\r\n");
    RUN_UNTIL(n_sessions == 1 && sessions[0].requests == 1);
    turn_once();
    ck_assert_uint_gt(conn_output_bytes(sessions[0].conn), 1024 * 1024);
    conn_close(sessions[0].conn, "killed");
    RUN_UNTIL(sessions[0].closed == 1);
}
END_TEST

START_TEST(close_after_write_waits_for_a_slow_client)
{
    owner.big_bytes = 8u * 1024 * 1024;
    start();
    int fd = client_new();
    client_send_text(fd, "BIG\r\nQUIT\r\n");
    RUN_UNTIL(n_sessions == 1 && sessions[0].requests >= 1);
    client_skip(fd, strlen("$8388608\r\n") + owner.big_bytes + 2);
    client_expect(fd, "+OK\r\n");
    client_expect_end(fd);
}
END_TEST

/* Sends ECHO, or a command without a reply, with an argument of `bytes`. */
static void client_send_large(int fd, const char *command, size_t bytes)
{
    char *request = malloc(bytes + 64);
    ck_assert_ptr_nonnull(request);
    size_t len = (size_t)sprintf(request, "*2\r\n$4\r\n%s\r\n$%zu\r\n", command, bytes);
    memset(request + len, 'e', bytes);
    memcpy(request + len + bytes, "\r\n", 2);
    client_send(fd, request, len + bytes + 2);
    free(request);
}

START_TEST(a_client_may_send_its_whole_pipeline_before_it_reads)
{
    const size_t bytes = 1024u * 1024;
    f.config.output_bytes_pause = 512u * 1024;
    start();
    int fd = client_new();
    for (unsigned i = 0; i < 40; i++)
        client_send_large(fd, "ECHO", bytes); /* returns when the server has read it */
    ck_assert_uint_le(conn_output_bytes(sessions[0].conn), 3 * bytes);
    client_skip(fd, 40 * (strlen("$1048576\r\n") + bytes + 2));
    ck_assert_uint_eq(sessions[0].requests, 40);
    ck_assert_uint_eq(sessions[0].closed, 0);
}
END_TEST

START_TEST(a_pipeline_beyond_the_limit_is_executed_in_spite_of_unread_replies)
{
    owner.big_bytes = 8u * 1024 * 1024;
    f.config.output_bytes_pause = 512u * 1024;
    f.config.output_bytes_max = 10u * 1024 * 1024;
    start();
    int fd = client_new();
    client_send_text(fd, "BIG\r\n");
    for (unsigned i = 0; i < 40; i++)
        client_send_large(fd, "MUTE", 1024u * 1024);
    ck_assert_uint_gt(sessions[0].requests, 20);
    client_send_text(fd, "PING\r\n");
    client_skip(fd, strlen("$8388608\r\n") + owner.big_bytes + 2);
    client_expect(fd, "+PONG\r\n");
    ck_assert_uint_eq(sessions[0].requests, 42);
}
END_TEST

/* Its owner waits for something else, and then for the client. */
START_TEST(a_client_is_read_on_when_the_session_waits_for_it)
{
    start();
    int fd = client_new();
    client_send_text(fd, "WAIT\r\n");
    RUN_UNTIL(n_sessions == 1 && sessions[0].requests == 1);
    char block[65536] = "";
    for (unsigned i = 0; i < 400 && send(fd, block, sizeof(block), MSG_NOSIGNAL) > 0; i++)
        turn_once();
    for (unsigned i = 0; i < 20; i++)
        turn_once();
    const size_t before = conn_query_bytes(sessions[0].conn);
    ck_assert_uint_lt(before, 512u * 1024);
    char *reply = calloc(1, 16u * 1024 * 1024);
    conn_write(sessions[0].conn, reply, 16u * 1024 * 1024);
    free(reply);
    RUN_UNTIL(conn_query_bytes(sessions[0].conn) > 2 * before);
}
END_TEST

START_TEST(requests_wait_for_a_client_that_does_not_read)
{
    owner.big_bytes = 256u * 1024;
    f.config.output_bytes_pause = 512u * 1024;
    f.config.output_bytes_max = 4u * 1024 * 1024;
    start();
    int slow = client_new(), other = client_new();
    for (unsigned i = 0; i < 64; i++)
        client_send_text(slow, "BIG\r\n");
    client_send_text(other, "PING\r\n");
    client_expect(other, "+PONG\r\n");
    for (unsigned i = 0; i < 200; i++)
        turn_once();
    ck_assert_uint_eq(sessions[0].closed, 0);
    ck_assert_uint_le(conn_output_bytes(sessions[0].conn), 1024u * 1024);
    ck_assert_uint_lt(sessions[0].requests, 64);
    /* Once it reads, it gets everything. */
    client_skip(slow, 64 * (strlen("$262144\r\n") + owner.big_bytes + 2));
    ck_assert_uint_eq(sessions[0].requests, 64);
}
END_TEST

START_TEST(output_beyond_the_limit_closes)
{
    f.config.output_bytes_max = 1024u * 1024;
    owner.big_bytes = 64u * 1024 * 1024;
    start();
    int fd = client_new();
    client_send_text(fd, "BIG\r\n");
    RUN_UNTIL(n_sessions == 1 && sessions[0].closed == 1);
    ck_assert_str_eq(sessions[0].why, "output buffer limit reached");
    struct server_stats stats;
    server_stats(f.server, &stats);
    ck_assert_uint_eq(stats.output_limit_closed, 1);
}
END_TEST

START_TEST(pushed_output_beyond_the_limit_closes)
{
    f.config.output_bytes_max = 1024u * 1024;
    start();
    (void)client_new();
    RUN_UNTIL(n_sessions == 1);
    static char block[64 * 1024];
    memset(block, 'p', sizeof(block));
    for (unsigned i = 0; i < 2000 && sessions[0].closed == 0; i++) {
        conn_write(sessions[0].conn, block, sizeof(block));
        ck_assert_uint_le(conn_output_bytes(sessions[0].conn), 2u * 1024 * 1024);
        turn_once();
    }
    ck_assert_uint_eq(sessions[0].closed, 1);
    ck_assert_str_eq(sessions[0].why, "output buffer limit reached");
}
END_TEST

/* Closes the connection that takes most. */
static void crowded_cb(void *ctx)
{
    (void)ctx;
    struct conn *largest = NULL;
    for (unsigned i = 0; i < n_sessions; i++) {
        if (sessions[i].closed == 0 && (largest == NULL || conn_counted(sessions[i].conn) > conn_counted(largest)))
            largest = sessions[i].conn;
    }
    ck_assert_ptr_nonnull(largest);
    ck_assert_uint_gt(conn_counted(largest), 0);
    conn_close(largest, "crowded");
    ck_assert_uint_eq(conn_counted(largest), 0);
}

START_TEST(the_owner_hears_when_all_connections_take_too_much)
{
    struct server_stats stats;
    f.config.memory_bytes_max = 30u * 1024 * 1024;
    f.config.crowded = crowded_cb;
    start();
    owner.big_bytes = 12u * 1024 * 1024;
    client_send_text(client_new(), "BIG\r\n");
    RUN_UNTIL(n_sessions == 1 && sessions[0].requests == 1);
    owner.big_bytes = 20u * 1024 * 1024;
    client_send_text(client_new(), "BIG\r\n");
    RUN_UNTIL(n_sessions == 2 && sessions[1].closed == 1);
    ck_assert_str_eq(sessions[1].why, "crowded");
    server_stats(f.server, &stats);
    ck_assert_uint_eq(stats.memory, conn_memory(sessions[0].conn));
    server_set_memory_max(f.server, 1024);
    client_send_text(client_new(), "PING\r\n");
    RUN_UNTIL(sessions[0].closed == 1);
}
END_TEST

START_TEST(many_replies_in_one_turn_are_written_early)
{
    static char block[64 * 1024];
    f.config.output_bytes_max = 64u * 1024 * 1024;
    start();
    int fd = client_new();
    RUN_UNTIL(n_sessions == 1);
    for (unsigned i = 0; i < 16; i++) {
        conn_write(sessions[0].conn, block, sizeof(block));
        while (recv(fd, block, sizeof(block), 0) > 0)
            continue;
    }
    ck_assert_uint_lt(conn_output_bytes(sessions[0].conn), 16 * sizeof(block));
}
END_TEST

/* Compare what has arrived with the next bytes of `expected`. */
static void receive_some(int fd, const struct resp_buffer *expected, size_t *at)
{
    static char got[65536];
    turn_once();
    const ssize_t n = recv(fd, got, sizeof(got), 0);
    ck_assert(n > 0 || (n < 0 && errno == EAGAIN));
    if (n > 0) {
        ck_assert_uint_le(*at + (size_t)n, expected->len);
        ck_assert(memcmp(got, expected->data + *at, (size_t)n) == 0);
        *at += (size_t)n;
    }
}

START_TEST(shared_and_own_bytes_keep_their_order_for_a_slow_client)
{
    static const size_t sizes[] = {10, 1024, 3000, 70000, 1, 1500, 300000};
    struct resp_buffer expected = {0};
    struct server_stats stats;
    size_t at = 0;
    start();
    const int fd = client_new();
    RUN_UNTIL(n_sessions == 1);
    for (unsigned i = 0; i < 200; i++) {
        struct shared *shared = shared_of(sizes[i % 7]);
        if (i % 3 == 0)
            conn_write(sessions[0].conn, shared->bytes.data, shared->bytes.len);
        else
            conn_write_shared(sessions[0].conn, shared);
        resp_buffer_append(&expected, shared->bytes.data, shared->bytes.len);
        shared_release(shared);
        if (i % 20 == 0)
            receive_some(fd, &expected, &at);
    }
    conn_close_after_write(sessions[0].conn);
    while (at < expected.len)
        receive_some(fd, &expected, &at);
    client_expect_end(fd);
    RUN_UNTIL(sessions[0].closed == 1);
    server_stats(f.server, &stats);
    ck_assert_uint_eq(stats.memory, 0);
    ck_assert_uint_eq(stats.bytes_out, expected.len);
    resp_buffer_fini(&expected);
}
END_TEST

/* The socket takes the first strings whole, then one in part, and then none. */
START_TEST(borrowed_strings_arrive_whole_though_their_memory_changes)
{
    static char string[300001];
    struct resp_buffer expected = {0};
    struct server_stats stats;
    size_t at = 0;
    start();
    const int fd = client_new();
    RUN_UNTIL(n_sessions == 1);
    for (int i = 0; i < 60; i++) {
        memset(string, 'A' + i, sizeof string);
        conn_write_bulk(sessions[0].conn, (struct iovec){string, sizeof string});
        resp_write_bulk(&expected, string, sizeof string);
    }
    ck_assert_uint_gt(conn_output_bytes(sessions[0].conn), 0);
    while (at < expected.len)
        receive_some(fd, &expected, &at);
    server_stats(f.server, &stats);
    ck_assert_uint_eq(stats.bytes_out, expected.len);
    resp_buffer_fini(&expected);
}
END_TEST

/* No client reads. `_i` 1: the limit for all is reached, and 2: that for each. */
START_TEST(shared_bytes_count_once_for_all_and_in_full_for_each)
{
    const size_t len = 16u * 1024 * 1024;
    struct shared *shared = shared_of(len);
    struct server_stats stats;
    f.config.memory_bytes_max = len + len / 4;
    f.config.output_bytes_max = _i == 2 ? len + len / 4 : 0;
    f.config.crowded = crowded_cb;
    start();
    for (unsigned i = 0; i < 4; i++)
        (void)client_new();
    RUN_UNTIL(n_sessions == 4);
    for (unsigned i = 0; i < 4; i++)
        conn_write_shared(sessions[i].conn, shared);
    turn_once();
    server_stats(f.server, &stats);
    ck_assert_uint_eq(stats.current, 4);
    ck_assert_uint_ge(stats.memory, len);
    ck_assert_uint_gt(conn_counted(sessions[3].conn), len / 2);
    if (_i > 0) {
        struct shared *next = _i == 1 ? shared_of(2 * len) : NULL;
        conn_write_shared(sessions[3].conn, _i == 1 ? next : shared);
        shared_release(next);
        RUN_UNTIL(sessions[3].closed == 1);
        ck_assert_str_eq(sessions[3].why, _i == 1 ? "crowded" : "output buffer limit reached");
    }
    shared_release(shared);
}
END_TEST

static void add(TCase *tcase, bool threaded)
{
    tcase_add_test(tcase, shared_and_own_bytes_keep_their_order_for_a_slow_client);
    tcase_add_test(tcase, borrowed_strings_arrive_whole_though_their_memory_changes);
    tcase_add_loop_test(tcase, shared_bytes_count_once_for_all_and_in_full_for_each, 0, 3);
    tcase_add_test(tcase, close_while_output_is_being_written);
    tcase_add_test(tcase, close_after_write_waits_for_a_slow_client);
    tcase_add_test(tcase, a_client_may_send_its_whole_pipeline_before_it_reads);
    tcase_add_test(tcase, a_pipeline_beyond_the_limit_is_executed_in_spite_of_unread_replies);
    tcase_add_test(tcase, requests_wait_for_a_client_that_does_not_read);
    tcase_add_test(tcase, output_beyond_the_limit_closes);
    tcase_add_test(tcase, pushed_output_beyond_the_limit_closes);
    tcase_add_test(tcase, the_owner_hears_when_all_connections_take_too_much);
    if (threaded)
        return;
    tcase_add_test(tcase, a_client_is_read_on_when_the_session_waits_for_it);
    tcase_add_test(tcase, many_replies_in_one_turn_are_written_early);
}

int main(void)
{
    return run_server_tests("server_slow", add);
}
