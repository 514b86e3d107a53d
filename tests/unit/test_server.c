#include <sys/resource.h>

#include "server_fixture.h"

START_TEST(replies_to_pipelined_requests_in_order)
{
    start();
    int fd = client_new();
    client_send_text(fd, "PING\r\n*2\r\n$4\r\nECHO\r\n$2\r\nab\r\n*1\r\n$4\r\nPING\r\n");
    client_expect(fd, "+PONG\r\n$2\r\nab\r\n+PONG\r\n");
    struct server_stats stats;
    server_stats(f.server, &stats);
    ck_assert_uint_eq(stats.requests, 3);
    ck_assert_uint_eq(stats.accepted, 1);
    ck_assert_uint_eq(stats.current, 1);
    ck_assert_uint_eq(stats.bytes_in, 6 + 22 + 14);
    ck_assert_uint_eq(stats.bytes_out, 7 + 8 + 7);
}
END_TEST

START_TEST(a_request_in_single_bytes)
{
    start();
    int fd = client_new();
    const char request[] = "*2\r\n$4\r\nECHO\r\n$11\r\nhello world\r\n";
    for (size_t i = 0; i < sizeof(request) - 1; i++) {
        client_send(fd, request + i, 1);
        turn_once();
    }
    client_expect(fd, "$11\r\nhello world\r\n");
}
END_TEST

START_TEST(a_large_value_comes_through_whole)
{
    const size_t len = 20u * 1024 * 1024;
    char *value = malloc(len);
    char *got = malloc(len + 64);
    size_t sent = 0, received = 0;
    char head[64];
    start();
    int fd = client_new();
    for (size_t i = 0; i < len; i++)
        value[i] = (char)(i * 31 + i / 4096);
    snprintf(head, sizeof(head), "*2\r\n$4\r\nECHO\r\n$%zu\r\n", len);
    client_send_text(fd, head);
    snprintf(head, sizeof(head), "$%zu\r\n", len);
    const size_t expected = strlen(head) + len + 2;
    while (received < expected) {
        if (sent < len + 2) {
            ssize_t n =
                sent < len ? send(fd, value + sent, len - sent, MSG_NOSIGNAL) : send(fd, "\r\n", 2, MSG_NOSIGNAL);
            sent += n > 0 ? (size_t)n : 0;
        }
        turn_once();
        ssize_t n = recv(fd, got + received, expected - received, 0);
        received += n > 0 ? (size_t)n : 0;
    }
    ck_assert_mem_eq(got, head, strlen(head));
    ck_assert(memcmp(got + strlen(head), value, len) == 0);
    if (f.config.threads > 0) /* a thread gives the buffer back later */
        RUN_UNTIL(conn_memory(sessions[0].conn) < 4096 && conn_output_bytes(sessions[0].conn) == 0);
    RUN_UNTIL(conn_output_bytes(sessions[0].conn) == 0);
    ck_assert_uint_lt(conn_memory(sessions[0].conn), 4096);
    free(value);
    free(got);
}
END_TEST

START_TEST(an_idle_connection_holds_little_memory)
{
    start();
    int fd = client_new();
    client_send_text(fd, "*2\r\n$4\r\nECHO\r\n$3\r\nabc\r\n");
    client_expect(fd, "$3\r\nabc\r\n");
    if (f.config.threads > 0) /* a thread gives the buffer back later */
        RUN_UNTIL(conn_memory(sessions[0].conn) < 2048 && conn_output_bytes(sessions[0].conn) == 0);
    ck_assert_uint_eq(conn_output_bytes(sessions[0].conn), 0);
    ck_assert_uint_lt(conn_memory(sessions[0].conn), 2048);
    ck_assert_uint_eq(conn_query_bytes(sessions[0].conn), 0);
}
END_TEST

START_TEST(a_long_pipeline_does_not_starve_others)
{
    f.config.requests_per_iteration = 4;
    start();
    int greedy = client_new();
    int modest = client_new();
    RUN_UNTIL(n_sessions == 2);
    for (unsigned i = 0; i < 40; i++)
        client_send_text(greedy, "PING\r\n");
    client_send_text(modest, "ECHO x\r\n");
    RUN_UNTIL(owner.log_len == 41);
    size_t at = 0;
    while (owner.log[at] != 'E')
        at++;
    ck_assert_uint_le(at, 8); /* at most one share before, and one of a turn before the bytes of the other came */
    for (unsigned i = 0; i < 40; i++)
        client_expect(greedy, "+PONG\r\n");
    client_expect(modest, "$1\r\nx\r\n");
}
END_TEST

START_TEST(a_connection_gets_one_share_per_turn)
{
    f.config.requests_per_iteration = 4;
    start();
    int fd = client_new();
    RUN_UNTIL(n_sessions == 1);
    for (unsigned i = 0; i < 30; i++)
        client_send_text(fd, "PING\r\n");
    for (size_t before = 0; before < 30; before = owner.log_len) {
        turn_once();
        ck_assert_uint_le(owner.log_len - before, 4);
    }
    for (unsigned i = 0; i < 30; i++)
        client_expect(fd, "+PONG\r\n");
}
END_TEST

START_TEST(two_long_pipelines_take_turns)
{
    f.config.requests_per_iteration = 2;
    start();
    int a = client_new(), b = client_new();
    RUN_UNTIL(n_sessions == 2);
    for (unsigned i = 0; i < 20; i++) {
        client_send_text(a, "ECHO a\r\n");
        client_send_text(b, "PING\r\n");
    }
    RUN_UNTIL(owner.log_len == 40);
    int ahead = 0;
    for (size_t i = 0; i < owner.log_len; i++) {
        ahead += owner.log[i] == 'E' ? 1 : -1;
        ck_assert_int_le(abs(ahead), 4);
    }
}
END_TEST

START_TEST(false_stops_requests_until_resume)
{
    start();
    int fd = client_new();
    client_send_text(fd, "PING\r\nWAIT\r\nPING\r\n");
    client_expect(fd, "+PONG\r\n");
    for (unsigned i = 0; i < 20; i++)
        turn_once();
    ck_assert_uint_eq(sessions[0].requests, 2);
    client_send_text(fd, "ECHO a\r\n");
    for (unsigned i = 0; i < 20; i++)
        turn_once();
    ck_assert_uint_eq(sessions[0].requests, 2);
    conn_write(sessions[0].conn, "+WAITED\r\n", 9);
    conn_resume(sessions[0].conn);
    client_expect(fd, "+WAITED\r\n+PONG\r\n$1\r\na\r\n");
}
END_TEST

START_TEST(resume_from_inside_the_request_counts)
{
    start();
    int fd = client_new();
    client_send_text(fd, "BOUNCE\r\nPING\r\n");
    client_expect(fd, "+BOUNCED\r\n+PONG\r\n");
}
END_TEST

START_TEST(a_waiting_connection_reads_ahead_within_bounds)
{
    start();
    int fd = client_new();
    char junk[4096];
    memset(junk, 'x', sizeof(junk));
    client_send_text(fd, "WAIT\r\n");
    RUN_UNTIL(n_sessions == 1 && sessions[0].requests == 1);
    unsigned full = 0;
    while (full < 50) {
        if (send(fd, junk, sizeof(junk), MSG_NOSIGNAL) < 0)
            full++;
        turn_once();
    }
    ck_assert_uint_ge(conn_query_bytes(sessions[0].conn), 64 * 1024);
    ck_assert_uint_le(conn_query_bytes(sessions[0].conn), 512 * 1024);
}
END_TEST

START_TEST(a_waiting_connection_notices_that_its_client_left)
{
    start();
    int fd = client_new();
    client_send_text(fd, "WAIT\r\n");
    RUN_UNTIL(n_sessions == 1 && sessions[0].requests == 1);
    shutdown(fd, SHUT_RDWR);
    RUN_UNTIL(sessions[0].closed == 1);
    ck_assert_str_eq(sessions[0].why, "client closed connection");
}
END_TEST

START_TEST(requests_sent_before_the_end_are_answered)
{
    start();
    int fd = client_new();
    client_send_text(fd, "PING\r\nPING\r\n");
    shutdown(fd, SHUT_WR);
    client_expect(fd, "+PONG\r\n+PONG\r\n");
    client_expect_end(fd);
    RUN_UNTIL(sessions[0].closed == 1);
    ck_assert_str_eq(sessions[0].why, "client closed connection");
}
END_TEST

START_TEST(the_owner_may_answer_after_the_end)
{
    f.config.eof = eof_cb;
    owner.keep_after_eof = true;
    start();
    int fd = client_new();
    client_send_text(fd, "WAIT\r\n");
    shutdown(fd, SHUT_WR);
    RUN_UNTIL(owner.eofs == 1);
    ck_assert_uint_eq(sessions[0].closed, 0);
    conn_write(sessions[0].conn, "+LATE\r\n", 7);
    conn_close_after_write(sessions[0].conn);
    client_expect(fd, "+LATE\r\n");
    client_expect_end(fd);
}
END_TEST

START_TEST(the_owner_may_drop_after_the_end)
{
    f.config.eof = eof_cb;
    start();
    int fd = client_new();
    client_send_text(fd, "PING\r\n");
    shutdown(fd, SHUT_WR);
    client_expect(fd, "+PONG\r\n");
    client_expect_end(fd);
    ck_assert_uint_eq(owner.eofs, 1);
}
END_TEST

START_TEST(a_protocol_error_is_told_and_ends_the_connection)
{
    start();
    int fd = client_new();
    client_send_text(fd, "PING\r\n*x\r\nPING\r\n");
    client_expect(fd, "+PONG\r\n-ERR Protocol error: invalid multibulk length\r\n");
    client_expect_end(fd);
    RUN_UNTIL(sessions[0].closed == 1);
    ck_assert_str_eq(sessions[0].why, "protocol error");
    struct server_stats stats;
    server_stats(f.server, &stats);
    ck_assert_uint_eq(stats.protocol_errors, 1);
    ck_assert_uint_eq(stats.current, 0);
}
END_TEST

/* Closing a socket with unread bytes resets the connection, and the client never sees the error. */
START_TEST(an_error_is_delivered_to_a_client_that_still_sends)
{
    static char rest[65536];
    start();
    int fd = client_new();
    client_send_text(fd, "*1048577\r\n$6\r\nEXISTS\r\n");
    for (unsigned i = 0; i < 300; i++)
        client_send(fd, rest, sizeof(rest));
    client_expect(fd, "-ERR Protocol error: invalid multibulk length\r\n");
    char byte;
    ssize_t n;
    while ((n = recv(fd, &byte, 1, 0)) < 0 && errno == EAGAIN)
        turn_once();
    ck_assert_int_eq(n, 0); /* an end, no reset */
    close(fd);
    f.fds[0] = -1;
    RUN_UNTIL(sessions[0].closed == 1);
}
END_TEST

START_TEST(close_after_write_inside_a_request)
{
    start();
    int fd = client_new();
    client_send_text(fd, "PING\r\nQUIT\r\nPING\r\n");
    client_expect(fd, "+PONG\r\n+OK\r\n");
    client_expect_end(fd);
    ck_assert_uint_eq(sessions[0].requests, 2);
}
END_TEST

START_TEST(close_inside_a_request)
{
    start();
    int fd = client_new();
    client_send_text(fd, "KILL\r\nPING\r\n");
    client_expect_end(fd);
    RUN_UNTIL(sessions[0].closed == 1);
    ck_assert_str_eq(sessions[0].why, "killed");
    ck_assert_uint_eq(sessions[0].requests, 1);
}
END_TEST

START_TEST(close_of_the_server_inside_a_request)
{
    start();
    int a = client_new(), b = client_new();
    RUN_UNTIL(n_sessions == 2);
    client_send_text(a, "SHUTDOWN\r\nPING\r\n");
    client_expect_end(a);
    client_expect_end(b);
}
END_TEST

START_TEST(one_client_too_many)
{
    f.config.clients_max = 2;
    start();
    int a = client_new(), b = client_new();
    RUN_UNTIL(n_sessions == 2);
    int c = client_new();
    client_expect(c, "-ERR max number of clients reached\r\n");
    client_expect_end(c);
    client_send_text(a, "QUIT\r\n");
    client_expect(a, "+OK\r\n");
    client_expect_end(a);
    int d = client_new();
    client_send_text(d, "PING\r\n");
    client_expect(d, "+PONG\r\n");
    client_send_text(b, "PING\r\n");
    client_expect(b, "+PONG\r\n");
    struct server_stats stats;
    server_stats(f.server, &stats);
    ck_assert_uint_eq(stats.rejected, 1);
    ck_assert_uint_eq(stats.current, 2);
}
END_TEST

static void paused_cb(void *ctx, const char *why)
{
    ck_assert_ptr_eq(ctx, &f);
    ck_assert_str_eq(why, uv_strerror(UV_EMFILE));
    owner.pauses++;
}

START_TEST(without_descriptors_the_server_accepts_later)
{
    struct rlimit before;
    f.config.paused = paused_cb;
    start();
    client_new();
    ck_assert_int_eq(getrlimit(RLIMIT_NOFILE, &before), 0);
    const struct rlimit none = {.rlim_cur = 0, .rlim_max = before.rlim_max};
    ck_assert_int_eq(setrlimit(RLIMIT_NOFILE, &none), 0);
    RUN_UNTIL(owner.pauses == 1);
    ck_assert_int_eq(setrlimit(RLIMIT_NOFILE, &before), 0);
    client_expect_end(f.fds[0]);
    const uint64_t paused_ms = uv_hrtime() / 1000000;
    uv_run(&f.loop, UV_RUN_ONCE); /* the loop sleeps meanwhile */
    RUN_UNTIL(uv_hrtime() / 1000000 - paused_ms > 1100);
    int fd = client_new();
    client_send_text(fd, "PING\r\n");
    client_expect(fd, "+PONG\r\n");
}
END_TEST

START_TEST(the_owner_may_refuse_a_connection)
{
    n_sessions = CLIENTS_MAX;
    start();
    int fd = client_new();
    client_expect_end(fd);
    n_sessions = 0;
}
END_TEST

START_TEST(output_from_any_phase_goes_out_without_another_event)
{
    start();
    int fd = client_new();
    RUN_UNTIL(n_sessions == 1);
    turn_once();
    conn_write(sessions[0].conn, "+NEWS\r\n", 7);
    /* A blocking turn: it would hang if the bytes waited for an event. */
    uv_run(&f.loop, UV_RUN_ONCE);
    char got[16];
    ck_assert_int_eq(recv(fd, got, sizeof(got), 0), 7);
}
END_TEST

static void late_prepare_cb(uv_prepare_t *handle)
{
    if (n_sessions > 0 && handle->data == NULL) {
        handle->data = handle;
        conn_write(sessions[0].conn, "+LATE\r\n", 7);
    }
}

START_TEST(output_written_after_the_flush_does_not_wait_for_an_event)
{
    static uv_prepare_t prepare; /* until the loop is closed */
    uv_prepare_init(&f.loop, &prepare);
    prepare.data = NULL;
    uv_prepare_start(&prepare, late_prepare_cb); /* started first, so libuv runs it after the server's */
    start();
    int fd = client_new();
    char got[16];
    while (prepare.data == NULL)
        uv_run(&f.loop, UV_RUN_ONCE);
    uv_run(&f.loop, UV_RUN_ONCE); /* would hang */
    ck_assert_int_eq(recv(fd, got, sizeof(got), 0), 7);
    uv_close((uv_handle_t *)&prepare, NULL);
}
END_TEST

START_TEST(names_and_ids)
{
    char expected[64];
    start();
    (void)client_new();
    RUN_UNTIL(n_sessions == 1);
    snprintf(expected, sizeof(expected), "127.0.0.1:%u", server_port(f.server));
    ck_assert_str_eq(conn_local_name(sessions[0].conn), expected);
    ck_assert_mem_eq(conn_peer_name(sessions[0].conn), "127.0.0.1:", 10);
    ck_assert_uint_eq(conn_id(sessions[0].conn), 1);
    ck_assert_int_ge(conn_fd(sessions[0].conn), 0);
    ck_assert_uint_le(conn_created_ms(sessions[0].conn), uv_now(&f.loop));
}
END_TEST

START_TEST(a_port_in_use_says_so)
{
    const char *error;
    start();
    ck_assert_int_eq(server_listen(f.server, "127.0.0.1", server_port(f.server), &error), UV_EADDRINUSE);
    ck_assert_ptr_nonnull(strstr(error, "in use"));
    ck_assert_int_eq(server_listen(f.server, "localhost", 0, &error), UV_EINVAL);
    ck_assert_ptr_nonnull(strstr(error, "numeric"));
    ck_assert_int_eq(server_listen(f.server, "192.0.2.1", 0, &error), UV_EADDRNOTAVAIL);
    ck_assert_ptr_nonnull(strstr(error, "no interface"));
    ck_assert_int_eq(server_listen(f.server, "127.0.0.1", 65536, &error), UV_EINVAL);
}
END_TEST

START_TEST(stop_listening_keeps_connections)
{
    start();
    int fd = client_new();
    RUN_UNTIL(n_sessions == 1);
    server_stop_listening(f.server);
    client_send_text(fd, "PING\r\n");
    client_expect(fd, "+PONG\r\n");
}
END_TEST

START_TEST(empty_lines_count_as_requests_for_fairness)
{
    f.config.requests_per_iteration = 4;
    start();
    int fd = client_new();
    char lines[4096];
    for (size_t i = 0; i < sizeof(lines); i += 2)
        memcpy(lines + i, "\r\n", 2);
    client_send(fd, lines, sizeof(lines));
    client_send_text(fd, "PING\r\n");
    RUN_UNTIL(n_sessions == 1);
    for (unsigned i = 0; i < 3; i++)
        turn_once();
    ck_assert_uint_gt(conn_query_bytes(sessions[0].conn), 3000);
    client_expect(fd, "+PONG\r\n");
}
END_TEST

static void add(TCase *tcase, bool threaded)
{
    tcase_add_test(tcase, replies_to_pipelined_requests_in_order);
    tcase_add_test(tcase, a_request_in_single_bytes);
    tcase_add_test(tcase, a_large_value_comes_through_whole);
    tcase_add_test(tcase, an_idle_connection_holds_little_memory);
    tcase_add_test(tcase, a_connection_gets_one_share_per_turn);
    tcase_add_test(tcase, false_stops_requests_until_resume);
    tcase_add_test(tcase, resume_from_inside_the_request_counts);
    tcase_add_test(tcase, a_waiting_connection_notices_that_its_client_left);
    tcase_add_test(tcase, requests_sent_before_the_end_are_answered);
    tcase_add_test(tcase, the_owner_may_answer_after_the_end);
    tcase_add_test(tcase, the_owner_may_drop_after_the_end);
    tcase_add_test(tcase, a_protocol_error_is_told_and_ends_the_connection);
    tcase_add_test(tcase, an_error_is_delivered_to_a_client_that_still_sends);
    tcase_add_test(tcase, close_after_write_inside_a_request);
    tcase_add_test(tcase, close_inside_a_request);
    tcase_add_test(tcase, close_of_the_server_inside_a_request);
    tcase_add_test(tcase, one_client_too_many);
    tcase_add_test(tcase, without_descriptors_the_server_accepts_later);
    tcase_add_test(tcase, the_owner_may_refuse_a_connection);
    tcase_add_test(tcase, names_and_ids);
    tcase_add_test(tcase, a_port_in_use_says_so);
    tcase_add_test(tcase, stop_listening_keeps_connections);
    if (threaded)
        return;
    tcase_add_test(tcase, a_long_pipeline_does_not_starve_others);
    tcase_add_test(tcase, two_long_pipelines_take_turns);
    tcase_add_test(tcase, a_waiting_connection_reads_ahead_within_bounds);
    tcase_add_test(tcase, output_from_any_phase_goes_out_without_another_event);
    tcase_add_test(tcase, output_written_after_the_flush_does_not_wait_for_an_event);
    tcase_add_test(tcase, empty_lines_count_as_requests_for_fairness);
}

int main(void)
{
    return run_server_tests("server", add);
}
