/* The server of net/ with clients that speak TLS, or should. */
#include <poll.h>

#include "net/tls/tls.h"
#include "tests/unit/server_fixture.h"
#include "tests/unit/tls_files.h"

static char dir[sizeof temp_dir + 8];
static struct files files;
static struct tls_keys *keys;
static char failure[200]; /* what the server's owner was last told */

/* A client, and what it has received. */
struct client {
    int fd;
    struct tls *tls;
    bool ready, ended, broken;
    char got[65536];
    size_t len;
    size_t skipped; /* bytes received beyond that */
};
static struct client clients[2];

static void failed_cb(void *ctx, const char *peer_name, const char *why)
{
    ck_assert_ptr_eq(ctx, &f);
    ck_assert_int_eq(strncmp(peer_name, "127.0.0.1:", 10), 0);
    snprintf(failure, sizeof failure, "%s", why);
}

static void begin(void)
{
    char error[AUTHORITY_ERROR_MAX];
    const char *why;

    temp_dir_make();
    snprintf(dir, sizeof dir, "%s/ca", temp_dir);
    ck_assert_msg(authority_init(dir, error), "%s", error);
    issue(dir, "node-1", 1);
    files = files_of(dir, "node-1");
    keys = keys_of(&files, true, TLS_AUTH_YES);
    memset(clients, 0, sizeof clients);
    failure[0] = '\0';
    f.config.tls_failed = failed_cb;
    f.server = server_new(&f.config);
    ck_assert_ptr_nonnull(f.server);
    ck_assert_int_eq(server_listen_tls(f.server, "127.0.0.1", 0, keys, &why), 0);
}

static void end(void)
{
    for (size_t i = 0; i < sizeof clients / sizeof clients[0]; i++) {
        tls_free(clients[i].tls);
    }
    if (f.server != NULL) {
        server_close(f.server, server_closed_cb, &f);
        f.server = NULL;
    }
    uv_run(&f.loop, UV_RUN_DEFAULT);
    tls_keys_free(keys);
    temp_dir_remove();
}

static void flush(struct client *c)
{
    const char *data;
    size_t len;

    while ((len = tls_output(c->tls, &data)) > 0) {
        const ssize_t n = send(c->fd, data, len, MSG_NOSIGNAL);
        if (n <= 0) {
            return;
        }
        tls_sent(c->tls, (size_t)n);
    }
}

/* Goes on with the handshake, and decrypts what has come. */
static void take(struct client *c)
{
    static char sink[65536];
    enum tls_status status = c->ready ? TLS_OK : tls_handshake(c->tls);

    c->ready = c->ready || status == TLS_OK;
    while (status == TLS_OK) {
        const bool full = c->len == sizeof c->got;
        size_t n = 0;
        status = tls_read(c->tls, full ? sink : c->got + c->len, full ? sizeof sink : sizeof c->got - c->len, &n);
        c->len += full ? 0 : n;
        c->skipped += full ? n : 0;
    }
    c->ended = c->ended || status == TLS_END;
    c->broken = c->broken || status == TLS_FAILED;
    flush(c);
}

/* One turn of the loop, and what the client does then. Reads at most `bytes`. */
static void turn(struct client *c, size_t bytes)
{
    char data[65536];

    turn_once();
    const ssize_t n = recv(c->fd, data, bytes < sizeof data ? bytes : sizeof data, 0);
    if (n > 0) {
        tls_feed(c->tls, data, (size_t)n);
        take(c);
    }
    c->ended = c->ended || n == 0;
}

static struct client *connect_client(unsigned i)
{
    struct client *c = &clients[i];

    c->fd = client_new();
    c->tls = tls_new(keys, TLS_CLIENT);
    take(c);
    while (!c->ready) {
        turn(c, SIZE_MAX);
        ck_assert(!c->broken);
    }
    return c;
}

static void say(struct client *c, const char *text, size_t len)
{
    ck_assert_int_eq(tls_write(c->tls, text, len), TLS_OK);
    flush(c);
}

static void hear(struct client *c, const char *expected)
{
    while (c->len < strlen(expected)) {
        ck_assert(!c->ended);
        turn(c, SIZE_MAX);
    }
    ck_assert_uint_eq(c->len, strlen(expected));
    ck_assert_mem_eq(c->got, expected, c->len);
    c->len = 0;
}

/* In TLS 1.2 the server has the last word, which the client waits for. */
START_TEST(a_connection_may_move_at_the_end_of_its_handshake)
{
    char error[TLS_ERROR_MAX];
    struct server_stats stats = {0};
    struct client *c = &clients[0];

    f.config.threads = 1;
    begin();
    tls_keys_set(keys, &(struct tls_settings){.cert_file = files.cert,
                                              .key_file = files.key,
                                              .ca_file = files.ca,
                                              .protocols = "TLSv1.2",
                                              .auth = TLS_AUTH_YES});
    ck_assert_msg(tls_keys_load(keys, error), "%s", error);
    c->fd = client_new();
    while (stats.accepted == 0) {
        turn_once();
        server_stats(f.server, &stats);
    }
    server_set_threads_always(f.server, !f.config.threads_always);
    c->tls = tls_new(keys, TLS_CLIENT);
    for (take(c); !c->ready;) {
        turn(c, SIZE_MAX);
    }
    say(c, "PING\r\n", 6);
    hear(c, "+PONG\r\n");
    end();
}
END_TEST

START_TEST(shared_bytes_are_encrypted_in_their_place)
{
    struct shared *shared = shared_of(40000);

    begin();
    struct client *c = connect_client(0);
    RUN_UNTIL(n_sessions == 1);
    for (unsigned i = 0; i < 100; i++) {
        conn_write(sessions[0].conn, "+", 1);
        conn_write_shared(sessions[0].conn, shared);
    }
    while (c->len + c->skipped < 100 * 40001u) {
        ck_assert(!c->ended);
        turn(c, SIZE_MAX);
    }
    ck_assert_mem_eq(c->got + 1, shared->bytes.data, 40000);
    ck_assert_int_eq(c->got[40001], '+');
    ck_assert_mem_eq(c->got + 40002, shared->bytes.data, sizeof c->got - 40002);
    shared_release(shared);
    c->len = 0;
    say(c, "PING\r\n", 6);
    hear(c, "+PONG\r\n");
    end();
}
END_TEST

START_TEST(requests_and_replies_are_encrypted)
{
    static const char many[] = "PING\r\nPING\r\nECHO hello\r\n";

    begin();
    struct client *c = connect_client(0);
    RUN_UNTIL(n_sessions == 1);
    say(c, many, sizeof many - 1);
    hear(c, "+PONG\r\n+PONG\r\n$5\r\nhello\r\n");
    struct server_stats stats;
    server_stats(f.server, &stats);
    ck_assert_uint_eq(stats.bytes_in, sizeof many - 1);
    ck_assert_uint_eq(stats.requests, 3);
    say(c, "QUIT\r\n", 6);
    hear(c, "+OK\r\n");
    while (!c->ended) {
        turn(c, SIZE_MAX);
    }
    ck_assert(!c->broken);
    end();
}
END_TEST

/* Each byte of the encrypted stream in a packet of its own. */
START_TEST(requests_may_be_cut_anywhere)
{
    const char *data;

    begin();
    struct client *c = connect_client(0);
    for (unsigned i = 0; i < 3; i++) {
        ck_assert_int_eq(tls_write(c->tls, "*2\r\n$4\r\nECHO\r\n$2\r\nab\r\n", 22), TLS_OK);
        while (tls_output(c->tls, &data) > 0) {
            client_send(c->fd, data, 1);
            tls_sent(c->tls, 1);
            turn_once();
        }
        hear(c, "$2\r\nab\r\n");
    }
    end();
}
END_TEST

START_TEST(large_requests_arrive_whole)
{
    const size_t len = 3 * 1024 * 1024 + 17;
    char *request = malloc(len + 64);
    const char *data;
    size_t left;

    begin();
    struct client *c = connect_client(0);
    const int head = snprintf(request, 64, "*2\r\n$4\r\nPING\r\n$%zu\r\n", len);
    memset(request + head, 'x', len);
    memcpy(request + head + len, "\r\n", 2);
    ck_assert_int_eq(tls_write(c->tls, request, (size_t)head + len + 2), TLS_OK);
    while ((left = tls_output(c->tls, &data)) > 0) {
        client_send(c->fd, data, left < 50000 ? left : 50000);
        tls_sent(c->tls, left < 50000 ? left : 50000);
        turn_once();
    }
    hear(c, "+PONG\r\n");
    free(request);
    end();
}
END_TEST

/* The client reads slowly. Its other requests wait, and only a part of the reply is encrypted in advance. */
START_TEST(a_slow_client_holds_little_memory)
{
    owner.big_bytes = 20 * 1024 * 1024;
    begin();
    struct client *c = connect_client(0);
    say(c, "BIG\r\n", 5);
    RUN_UNTIL(sessions[0].requests == 1);
    say(c, "PING\r\n", 6);
    for (unsigned i = 0; i < 100; i++) {
        turn_once();
    }
    struct server_stats stats;
    server_stats(f.server, &stats);
    ck_assert_uint_lt(stats.memory, 2 * owner.big_bytes);
    ck_assert_uint_ge(stats.memory, owner.big_bytes);
    ck_assert_uint_eq(sessions[0].requests, 1);
    ck_assert_uint_gt(conn_backlog(sessions[0].conn), owner.big_bytes / 2);
    while (c->len + c->skipped < owner.big_bytes + 13 + 7) {
        turn(c, SIZE_MAX);
        ck_assert(!c->ended);
    }
    ck_assert_uint_eq(sessions[0].requests, 2);
    server_stats(f.server, &stats);
    ck_assert_uint_lt(stats.memory, 100000);
    end();
}
END_TEST

START_TEST(a_client_without_tls_is_told)
{
    begin();
    const int fd = client_new();
    client_send_text(fd, "*1\r\n$4\r\nPING\r\n");
    client_expect(fd, "-ERR this port speaks TLS, and you don't");
    ck_assert_uint_eq(n_sessions, 0);
    ck_assert_str_eq(failure, "the client does not speak TLS");
    end();
}
END_TEST

START_TEST(a_client_that_trusts_nobody_is_named)
{
    static struct files other;
    char error[AUTHORITY_ERROR_MAX], other_dir[sizeof temp_dir + 8];

    begin();
    snprintf(other_dir, sizeof other_dir, "%s/other", temp_dir);
    ck_assert_msg(authority_init(other_dir, error), "%s", error);
    issue(other_dir, "node-1", 1);
    other = files_of(other_dir, "node-1");
    struct tls_keys *other_keys = keys_of(&other, true, TLS_AUTH_YES);
    struct client *c = &clients[0];
    c->fd = client_new();
    c->tls = tls_new(other_keys, TLS_CLIENT);
    take(c);
    while (failure[0] == '\0') {
        turn(c, SIZE_MAX);
    }
    ck_assert_str_eq(failure, "the other side does not trust the CA of this certificate");
    ck_assert_uint_eq(n_sessions, 0);
    tls_free(c->tls);
    c->tls = NULL;
    end();
    tls_keys_free(other_keys);
}
END_TEST

/* In TLS 1.3, a client learns that its certificate is refused when it already sends requests. */
START_TEST(a_refused_client_hears_why_while_it_sends)
{
    static struct files other;
    char error[AUTHORITY_ERROR_MAX], other_dir[sizeof temp_dir + 8];

    begin();
    snprintf(other_dir, sizeof other_dir, "%s/other", temp_dir);
    ck_assert_msg(authority_init(other_dir, error), "%s", error);
    issue(other_dir, "node-1", 1);
    other = files_of(other_dir, "node-1");
    snprintf(other.ca, sizeof other.ca, "%s", files.ca);
    struct tls_keys *other_keys = keys_of(&other, true, TLS_AUTH_YES);
    struct client *c = &clients[0];
    c->fd = client_new();
    c->tls = tls_new(other_keys, TLS_CLIENT);
    take(c);
    while (failure[0] == '\0') {
        turn_once();
        char data[4096];
        const ssize_t n = c->ready ? 0 : recv(c->fd, data, sizeof data, 0);
        if (n > 0) {
            tls_feed(c->tls, data, (size_t)n);
            take(c);
        }
    }
    ck_assert_int_eq(strncmp(failure, "the other side's certificate is refused", 39), 0);
    for (unsigned i = 0; i < 3; i++) {
        ck_assert_int_eq(send(c->fd, "request", 7, MSG_NOSIGNAL), 7);
        turn_once();
    }
    while (!c->broken) {
        turn(c, SIZE_MAX);
        ck_assert(!c->ended || c->broken);
    }
    ck_assert_str_eq(tls_error(c->tls), "the other side does not trust the CA of this certificate");
    ck_assert_uint_eq(n_sessions, 0);
    tls_free(c->tls);
    c->tls = NULL;
    end();
    tls_keys_free(other_keys);
}
END_TEST

/* More than 256 connections that say nothing: the oldest ones make room, and a client still gets in. */
START_TEST(silent_strangers_make_room)
{
    enum { STRANGERS = 300 };
    int fds[STRANGERS];
    struct server_stats stats;

    begin();
    for (unsigned i = 0; i < STRANGERS; i++) {
        f.n_fds = 0; /* the fixture has few places */
        fds[i] = client_new();
        turn_once();
    }
    f.n_fds = 0;
    struct client *c = connect_client(0);
    say(c, "PING\r\n", 6);
    hear(c, "+PONG\r\n");
    server_stats(f.server, &stats);
    ck_assert_uint_le(stats.current, 257);
    ck_assert_uint_eq(n_sessions, 1);
    for (unsigned i = 0; i < STRANGERS; i++) {
        close(fds[i]);
    }
    end();
}
END_TEST

static void add(TCase *tcase, bool threaded)
{
    tcase_add_test(tcase, requests_and_replies_are_encrypted);
    tcase_add_test(tcase, shared_bytes_are_encrypted_in_their_place);
    tcase_add_test(tcase, a_connection_may_move_at_the_end_of_its_handshake);
    tcase_add_test(tcase, requests_may_be_cut_anywhere);
    tcase_add_test(tcase, large_requests_arrive_whole);
    tcase_add_test(tcase, a_slow_client_holds_little_memory);
    tcase_add_test(tcase, a_client_without_tls_is_told);
    tcase_add_test(tcase, a_client_that_trusts_nobody_is_named);
    tcase_add_test(tcase, a_refused_client_hears_why_while_it_sends);
    tcase_add_test(tcase, silent_strangers_make_room);
    (void)threaded;
}

int main(void)
{
    return run_server_tests("server with TLS", add);
}
