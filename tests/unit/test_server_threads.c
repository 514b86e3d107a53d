/* The I/O threads of net/: when they work, and that nothing is lost while connections move between them and the loop.
 */
#include "net/transport/spread.h"
#include "tests/unit/server_fixture.h"

#define N_CLIENTS 8u

/* A client that sends `requests` as fast as it can, and expects `replies`. */
struct stream {
    int fd;
    struct resp_buffer requests, replies;
    size_t sent, received;
};

static uint32_t draw(uint32_t *state, uint32_t below)
{
    *state = *state * 1103515245u + 12345u;
    return (*state >> 8) % below;
}

/* Mostly small values, and some that exceed a read, the credit and the socket's buffer. */
static void stream_make(struct stream *s, uint32_t seed)
{
    static char value[300 * 1024];
    *s = (struct stream){.fd = client_new()};
    for (unsigned i = 0; i < 1500; i++) {
        const size_t len = 4 + (draw(&seed, 100) == 0 ? draw(&seed, sizeof(value) - 4) : draw(&seed, 100));
        memcpy(value, &seed, 4);
        resp_write_array(&s->requests, 2);
        resp_write_text(&s->requests, "ECHO");
        resp_write_bulk(&s->requests, value, len);
        resp_write_bulk(&s->replies, value, len);
    }
}

/* True: all replies have come. */
static bool stream_step(struct stream *s, uint32_t *random)
{
    static char got[65536];
    const size_t most = 1 + draw(random, 20000), left = s->requests.len - s->sent;
    const ssize_t sent = send(s->fd, s->requests.data + s->sent, left < most ? left : most, MSG_NOSIGNAL);
    s->sent += sent > 0 ? (size_t)sent : 0;
    const ssize_t n = recv(s->fd, got, 1 + draw(random, sizeof(got)), 0);
    if (n == 0 || (n < 0 && errno != EAGAIN))
        ck_abort_msg("the connection has ended");
    if (n > 0 &&
        (s->received + (size_t)n > s->replies.len || memcmp(got, s->replies.data + s->received, (size_t)n) != 0))
        ck_abort_msg("wrong bytes after %zu", s->received);
    s->received += n > 0 ? (size_t)n : 0;
    return s->received == s->replies.len;
}

static struct server_stats stats_now(void)
{
    struct server_stats stats;
    server_stats(f.server, &stats);
    return stats;
}

START_TEST(nothing_is_lost_while_connections_move)
{
    struct stream streams[N_CLIENTS];
    uint32_t random = (uint32_t)_i + 1;
    start();
    for (unsigned i = 0; i < N_CLIENTS; i++)
        stream_make(&streams[i], random * 100 + i);
    for (unsigned done = 0; done < N_CLIENTS;) {
        done = 0;
        for (unsigned i = 0; i < N_CLIENTS; i++)
            done += stream_step(&streams[i], &random);
        if (draw(&random, 4) == 0)
            server_set_threads_always(f.server, draw(&random, 2) == 0);
        turn_once();
    }
    ck_assert_uint_eq(stats_now().requests, (uint64_t)N_CLIENTS * 1500);
    for (unsigned i = 0; i < N_CLIENTS; i++) {
        resp_buffer_fini(&streams[i].requests);
        resp_buffer_fini(&streams[i].replies);
    }
}
END_TEST

START_TEST(a_connection_moves_with_its_next_request)
{
    start();
    const int fd = client_new();
    for (unsigned round = 0; round < 4; round++) {
        const bool threaded = round % 2 == 0;
        server_set_threads_always(f.server, threaded);
        client_send_text(fd, "PING\r\n");
        client_expect(fd, "+PONG\r\n");
        const struct server_stats before = stats_now();
        client_send_text(fd, "PING\r\n");
        client_expect(fd, "+PONG\r\n");
        ck_assert_uint_eq(stats_now().threaded_reads - before.threaded_reads, threaded);
        ck_assert_uint_eq(stats_now().threaded_writes - before.threaded_writes, threaded);
    }
}
END_TEST

START_TEST(a_connection_ends_while_it_moves)
{
    start();
    const int quits = client_new(), is_killed = client_new();
    RUN_UNTIL(n_sessions == 2);
    server_set_threads_always(f.server, false);
    client_send_text(quits, "QUIT\r\n");
    client_send_text(is_killed, "KILL\r\n");
    client_expect(quits, "+OK\r\n");
    client_expect_end(quits);
    client_expect_end(is_killed);
    RUN_UNTIL(sessions[0].closed == 1 && sessions[1].closed == 1);
}
END_TEST

/* Otherwise a blocked client that was killed could still take an element. */
START_TEST(the_owner_hears_of_a_close_in_the_same_turn)
{
    start();
    const int fd = client_new();
    client_send_text(fd, "PING\r\n");
    client_expect(fd, "+PONG\r\n");
    conn_close(sessions[0].conn, "killed");
    turn_once();
    ck_assert_uint_eq(sessions[0].closed, 1);
}
END_TEST

START_TEST(a_hang_up_is_known_before_it_is_reported)
{
    start();
    const int fd = client_new();
    RUN_UNTIL(n_sessions == 1);
    ck_assert(!conn_has_hung_up(sessions[0].conn));
    ck_assert_int_eq(shutdown(fd, SHUT_WR), 0);
    while (!conn_has_hung_up(sessions[0].conn))
        continue;
}
END_TEST

START_TEST(a_lingering_connection_takes_no_output)
{
    static char message[8 * 1024 * 1024];
    start();
    const int fd = client_new();
    client_send_text(fd, "*x\r\n");
    client_expect(fd, "-ERR Protocol error: invalid multibulk length\r\n");
    client_expect_end(fd);
    const uint64_t before = stats_now().bytes_out;
    conn_write(sessions[0].conn, message, sizeof(message));
    turn_once();
    ck_assert_uint_eq(stats_now().bytes_out, before);
}
END_TEST

/* The credit of these clients together is four times the ring, and the loop does not turn until they have sent it. */
START_TEST(a_thread_waits_for_a_loop_that_is_behind)
{
    static char value[120 * 1024];
    struct resp_buffer request = {0};
    size_t sent[CLIENTS_MAX] = {0};
    f.config.threads = 1;
    start();
    resp_write_array(&request, 2);
    resp_write_text(&request, "MUTE");
    resp_write_bulk(&request, value, sizeof(value));
    for (unsigned i = 0; i < CLIENTS_MAX; i++) {
        client_send_text(client_new(), "PING\r\n");
        client_expect(f.fds[i], "+PONG\r\n");
    }
    for (unsigned i = 0; i < CLIENTS_MAX; i++) {
        const ssize_t n = send(f.fds[i], request.data, request.len, MSG_NOSIGNAL);
        sent[i] = n > 0 ? (size_t)n : 0;
    }
    for (unsigned i = 0; i < CLIENTS_MAX; i++) {
        client_send(f.fds[i], request.data + sent[i], request.len - sent[i]);
        client_send_text(f.fds[i], "PING\r\n");
        client_expect(f.fds[i], "+PONG\r\n");
        ck_assert_uint_eq(sessions[i].requests, 3);
    }
    resp_buffer_fini(&request);
}
END_TEST

static char previewed[8];

static void preview_cb(void *ctx, const struct server_preview *previews, unsigned n)
{
    ck_assert_ptr_eq(ctx, &f);
    ck_assert_uint_eq(sessions[0].requests, 0);
    for (unsigned i = 0; i < n; i++) {
        ck_assert_ptr_eq(previews[i].session, &sessions[0]);
        previewed[i] = *(const char *)previews[i].argv[previews[i].argc - 1].iov_base;
    }
}

START_TEST(the_owner_sees_requests_before_it_gets_them)
{
    f.config.preview = preview_cb;
    start();
    const int fd = client_new();
    client_send_text(fd, "*2\r\n$4\r\nECHO\r\n$1\r\na\r\n*2\r\n$4\r\nECHO\r\n$1\r\nb\r\n");
    client_expect(fd, "$1\r\na\r\n$1\r\nb\r\n");
    ck_assert_str_eq(previewed, "ab");
}
END_TEST

static struct spread spread;
static uint64_t now_ms, cpu_us;

/* For `ms`, so many connections make so many calls per period, and the threads take so much of one core. */
static unsigned threads_after(unsigned ms, unsigned connections, unsigned calls, unsigned percent)
{
    uint64_t periods[SPREAD_CONNECTIONS] = {0};
    for (const uint64_t end_ms = now_ms + ms; now_ms < end_ms;) {
        for (unsigned i = 0; i < calls; i++)
            spread_count(&spread, &periods[i % connections], 64);
        now_ms += SPREAD_PERIOD_MS;
        cpu_us += (uint64_t)SPREAD_PERIOD_MS * 10 * percent;
        ck_assert(spread_is_due(&spread, now_ms));
        spread_decide(&spread, now_ms, cpu_us);
    }
    return spread.threads;
}

START_TEST(threads_work_only_under_the_load_of_several_connections)
{
    spread = (struct spread){.threads_max = 3};
    ck_assert_uint_eq(threads_after(1000, SPREAD_CONNECTIONS - 1, 10 * SPREAD_CALLS, 0), 0);
    ck_assert_uint_eq(threads_after(1000, SPREAD_CONNECTIONS, SPREAD_CALLS - 1, 0), 0);
    ck_assert_uint_eq(threads_after(SPREAD_PERIOD_MS, SPREAD_CONNECTIONS, SPREAD_CALLS, 0), 1);
    ck_assert_uint_eq(threads_after(2 * SPREAD_CALM_MS, SPREAD_CONNECTIONS, SPREAD_CALLS / 2, 5), 1);
    ck_assert_uint_eq(threads_after(SPREAD_CALM_MS - SPREAD_PERIOD_MS, SPREAD_CONNECTIONS, 10, 0), 1);
    ck_assert_uint_eq(threads_after(SPREAD_PERIOD_MS, SPREAD_CONNECTIONS, 10, 0), 0);
    ck_assert_uint_eq(threads_after(SPREAD_PERIOD_MS, SPREAD_CONNECTIONS, SPREAD_CALLS, 0), 1);
    now_ms += 60000; /* a burst long ago is no load */
    ck_assert_uint_eq(threads_after(SPREAD_PERIOD_MS, SPREAD_CONNECTIONS, SPREAD_CALLS, 0), 0);
}
END_TEST

START_TEST(as_few_threads_work_as_can_keep_up)
{
    spread = (struct spread){.threads_max = 4};
    ck_assert_uint_eq(threads_after(1000, SPREAD_CONNECTIONS, SPREAD_CALLS, 69), 1);
    ck_assert_uint_eq(threads_after(1000, SPREAD_CONNECTIONS, SPREAD_CALLS, 70), 2);
    ck_assert_uint_eq(threads_after(2 * SPREAD_CALM_MS, SPREAD_CONNECTIONS, SPREAD_CALLS, 55), 2);
    ck_assert_uint_eq(threads_after(1000, SPREAD_CONNECTIONS, SPREAD_CALLS, 400), 4);
    ck_assert_uint_eq(threads_after(SPREAD_CALM_MS, SPREAD_CONNECTIONS, SPREAD_CALLS, 100), 2);
    ck_assert_uint_eq(threads_after(SPREAD_CALM_MS, SPREAD_CONNECTIONS, SPREAD_CALLS, 54), 1);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("server_threads");
    TCase *threads = tcase_create("threads"), *policy = tcase_create("spread");
    tcase_set_timeout(threads, 60);
    tcase_add_checked_fixture(threads, setup_threads, teardown);
    tcase_add_loop_test(threads, nothing_is_lost_while_connections_move, 0, 3);
    tcase_add_test(threads, a_connection_moves_with_its_next_request);
    tcase_add_test(threads, a_connection_ends_while_it_moves);
    tcase_add_test(threads, the_owner_hears_of_a_close_in_the_same_turn);
    tcase_add_test(threads, a_hang_up_is_known_before_it_is_reported);
    tcase_add_test(threads, a_lingering_connection_takes_no_output);
    tcase_add_test(threads, a_thread_waits_for_a_loop_that_is_behind);
    tcase_add_test(threads, the_owner_sees_requests_before_it_gets_them);
    tcase_add_test(policy, as_few_threads_work_as_can_keep_up);
    tcase_add_test(policy, threads_work_only_under_the_load_of_several_connections);
    suite_add_tcase(suite, threads);
    suite_add_tcase(suite, policy);
    return suite_run(suite);
}
