/* Large requests while the owner grants no memory. */
#include "server_fixture.h"

#define FIRST_BYTES 300000u /* enough to need a grant */
#define REST_BYTES 700000u

static const char zeros[REST_BYTES];

static bool refuse_cb(void *ctx, uint64_t bytes)
{
    (void)ctx, (void)bytes;
    return false;
}

static uint64_t waiting(void)
{
    struct server_stats stats;
    server_stats(f.server, &stats);
    return stats.waiting;
}

static int begin_request(void)
{
    const unsigned i = n_sessions;
    const int fd = client_new();
    client_send_text(fd, "*2\r\n$4\r\nPING\r\n$1000000\r\n");
    client_send(fd, zeros, FIRST_BYTES);
    RUN_UNTIL(n_sessions > i && (conn_query_bytes(sessions[i].conn) >= FIRST_BYTES || waiting() > 0));
    return fd;
}

static void end_request(int fd)
{
    client_send(fd, zeros, REST_BYTES);
    client_send_text(fd, "\r\n");
    client_expect(fd, "+PONG\r\n");
}

/* Two clients have sent a part of their requests, and one of them waits. A pause of this process looks like a stall, so
 * that may take another client. */
static void crowd(int *reading, int *held)
{
    f.config.reserve = refuse_cb;
    start();
    *held = begin_request();
    for (unsigned i = 0; i == 0 || waiting() == 0; i++) {
        ck_assert_uint_lt(i, 6);
        *reading = *held;
        *held = begin_request();
    }
}

START_TEST(large_requests_take_turns_and_small_ones_pass)
{
    int reading, held;
    crowd(&reading, &held);
    const int small = client_new();
    client_send_text(small, "PING\r\n");
    client_expect(small, "+PONG\r\n");
    end_request(reading);
    end_request(held);
    ck_assert_uint_eq(waiting(), 0);
}
END_TEST

START_TEST(a_stalled_client_loses_its_turn)
{
    int reading, held;
    crowd(&reading, &held);
    end_request(held);
    end_request(reading);
}
END_TEST

START_TEST(a_closed_connection_leaves_the_queue)
{
    int reading, held;
    crowd(&reading, &held);
    conn_close(sessions[n_sessions - 1].conn, "killed");
    ck_assert_uint_eq(waiting(), 0);
    end_request(reading);
}
END_TEST

static void add(TCase *tcase, bool threaded)
{
    (void)threaded;
    tcase_add_test(tcase, large_requests_take_turns_and_small_ones_pass);
    tcase_add_test(tcase, a_stalled_client_loses_its_turn);
    tcase_add_test(tcase, a_closed_connection_leaves_the_queue);
}

int main(void)
{
    return run_server_tests("server_intake", add);
}
