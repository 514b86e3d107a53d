/* For unit tests of net/server.h: a server with an owner that understands a few commands, and clients. Include it in
 * one file per test program. */
#ifndef LOCKSTEP_TESTS_UNIT_SERVER_FIXTURE_H
#define LOCKSTEP_TESTS_UNIT_SERVER_FIXTURE_H

#include "net/server.h"
#include "net/shared.h"
#include "tests/unit/suite.h"

#include <arpa/inet.h>
#include <check.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define CLIENTS_MAX 16u

/* A server on a real loop, in the same thread as its clients, which are plain non-blocking sockets. */
static struct fixture {
    uv_loop_t loop;
    struct server *server;
    struct server_config config;
    bool closed; /* the server */
    int fds[CLIENTS_MAX];
    unsigned n_fds;
} f;

/* What the server's owner keeps per connection, and how it behaves. */
static struct session {
    struct conn *conn;
    unsigned requests;
    unsigned closed;
    char why[64];
} sessions[CLIENTS_MAX];
static unsigned n_sessions;
static struct {
    char log[1024]; /* one byte per request: the first of its first argument */
    size_t log_len;
    unsigned in_request; /* depth, to see that nothing re-enters */
    bool keep_after_eof;
    unsigned eofs;
    unsigned pauses;
    size_t big_bytes;
} owner;

static inline void *accepted_cb(void *ctx, struct conn *conn)
{
    ck_assert_ptr_eq(ctx, &f);
    if (n_sessions == CLIENTS_MAX)
        return NULL;
    struct session *session = &sessions[n_sessions++];
    session->conn = conn;
    return session;
}

static inline bool is_command(const struct iovec *arg, const char *name)
{
    return arg->iov_len == strlen(name) && memcmp(arg->iov_base, name, arg->iov_len) == 0;
}

static inline bool request_cb(void *data, struct conn *conn, const struct iovec *argv, unsigned argc)
{
    struct session *session = data;
    bool more = true;
    ck_assert_ptr_eq(session->conn, conn);
    ck_assert_uint_ge(argc, 1);
    ck_assert_uint_eq(session->closed, 0);
    ck_assert_uint_eq(owner.in_request++, 0);
    session->requests++;
    if (owner.log_len < sizeof(owner.log))
        owner.log[owner.log_len++] = *(const char *)argv[0].iov_base;
    if (is_command(&argv[0], "PING")) {
        resp_write_status(conn_output(conn), "PONG");
    } else if (is_command(&argv[0], "ECHO") && argc == 2) {
        resp_write_bulk(conn_output(conn), argv[1].iov_base, argv[1].iov_len);
    } else if (is_command(&argv[0], "QUIT")) {
        conn_write(conn, "+OK\r\n", 5);
        conn_close_after_write(conn);
    } else if (is_command(&argv[0], "KILL")) {
        conn_close(conn, "killed");
        conn_write(conn, "+never\r\n", 8);
        ck_assert_uint_eq(session->closed, 0); /* fires later, never inside */
    } else if (is_command(&argv[0], "WAIT")) {
        more = false;
    } else if (is_command(&argv[0], "BOUNCE")) {
        conn_resume(conn);
        resp_write_status(conn_output(conn), "BOUNCED");
        more = false;
    } else if (is_command(&argv[0], "BIG")) {
        char *big = malloc(owner.big_bytes);
        memset(big, 'b', owner.big_bytes);
        resp_write_bulk(conn_output(conn), big, owner.big_bytes);
        free(big);
    } else if (is_command(&argv[0], "SHUTDOWN")) {
        server_close(f.server, NULL, NULL);
        f.server = NULL;
        f.closed = true;
    }
    owner.in_request--;
    return more;
}

static inline void closed_cb(void *data, struct conn *conn, const char *why)
{
    struct session *session = data;
    ck_assert_ptr_eq(session->conn, conn);
    ck_assert_uint_eq(owner.in_request, 0);
    session->closed++;
    snprintf(session->why, sizeof(session->why), "%s", why);
}

static inline bool eof_cb(void *data, struct conn *conn)
{
    (void)data;
    (void)conn;
    owner.eofs++;
    return owner.keep_after_eof;
}

static inline void setup(void)
{
    memset(&f, 0, sizeof(f));
    memset(sessions, 0, sizeof(sessions));
    memset(&owner, 0, sizeof(owner));
    n_sessions = 0;
    ck_assert_int_eq(uv_loop_init(&f.loop), 0);
    f.config = (struct server_config){
        .loop = &f.loop, .ctx = &f, .accepted = accepted_cb, .request = request_cb, .closed = closed_cb};
}

static inline void setup_threads(void)
{
    setup();
    f.config.threads = 2;
    f.config.threads_always = true;
}

static inline void start(void)
{
    const char *error;
    f.server = server_new(&f.config);
    ck_assert_ptr_nonnull(f.server);
    ck_assert_int_eq(server_listen(f.server, "127.0.0.1", 0, &error), 0);
    ck_assert_uint_ne(server_port(f.server), 0);
}

static inline void server_closed_cb(void *ctx)
{
    ck_assert_ptr_eq(ctx, &f);
    f.closed = true;
}

static inline void turn_once(void)
{
    uv_run(&f.loop, UV_RUN_NOWAIT);
}

/* Everything is gone from the loop: nothing leaked, nothing closes twice. */
static inline void teardown(void)
{
    if (f.server != NULL)
        server_close(f.server, server_closed_cb, &f);
    uv_run(&f.loop, UV_RUN_DEFAULT);
    ck_assert(f.closed);
    for (unsigned i = 0; i < n_sessions; i++)
        ck_assert_uint_eq(sessions[i].closed, 1);
    for (unsigned i = 0; i < f.n_fds; i++) {
        if (f.fds[i] >= 0)
            close(f.fds[i]);
    }
    ck_assert_int_eq(uv_loop_close(&f.loop), 0);
}

/* Runs the loop until the condition holds; the test's time-out bounds it. */
#define RUN_UNTIL(condition)                                                                                           \
    do {                                                                                                               \
        while (!(condition))                                                                                           \
            uv_run(&f.loop, UV_RUN_NOWAIT);                                                                            \
    } while (0)

static inline int client_new(void)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons((uint16_t)server_port(f.server))};
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    int small = 32 * 1024;
    ck_assert_int_ge(fd, 0);
    /* Small, so that output backs up soon. */
    setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &small, sizeof(small));
    inet_pton(AF_INET, "127.0.0.1", &address.sin_addr);
    ck_assert_int_eq(connect(fd, (struct sockaddr *)&address, sizeof(address)), 0);
    fcntl(fd, F_SETFL, O_NONBLOCK);
    f.fds[f.n_fds++] = fd;
    return fd;
}

/* Sends all of it, running the loop when the socket is full. */
static inline void client_send(int fd, const char *data, size_t len)
{
    while (len > 0) {
        ssize_t n = send(fd, data, len, MSG_NOSIGNAL);
        if (n < 0) {
            ck_assert_int_eq(errno, EAGAIN);
            turn_once();
            continue;
        }
        data += n;
        len -= (size_t)n;
    }
}

static inline void client_send_text(int fd, const char *text)
{
    client_send(fd, text, strlen(text));
}

/* Reads exactly what is expected. */
static inline void client_expect(int fd, const char *expected)
{
    char got[65536];
    const size_t len = strlen(expected);
    size_t at = 0;
    ck_assert_uint_lt(len, sizeof(got));
    while (at < len) {
        turn_once();
        ssize_t n = recv(fd, got + at, len - at, 0);
        ck_assert(n > 0 || (n < 0 && errno == EAGAIN));
        at += n > 0 ? (size_t)n : 0;
    }
    ck_assert_mem_eq(got, expected, len);
}

static inline void client_expect_end(int fd)
{
    char byte;
    ssize_t n;
    do {
        turn_once();
        n = recv(fd, &byte, 1, 0);
    } while (n < 0 && errno == EAGAIN);
    ck_assert(n == 0 || (n < 0 && errno == ECONNRESET));
}

/* Reads and discards `len` bytes. */
static inline void client_skip(int fd, size_t len)
{
    static char sink[65536];
    while (len > 0) {
        turn_once();
        ssize_t n = recv(fd, sink, len < sizeof(sink) ? len : sizeof(sink), 0);
        ck_assert(n > 0 || (n < 0 && errno == EAGAIN));
        len -= n > 0 ? (size_t)n : 0;
    }
}

/* So many bytes without a short period. The caller releases them. */
static inline struct shared *shared_of(size_t len)
{
    struct shared *shared = shared_new();
    char *to = resp_buffer_reserve(&shared->bytes, len);
    for (size_t i = 0; i < len; i++)
        to[i] = (char)(i * 7 + i / 251 + len);
    shared->bytes.len = len;
    return shared;
}

/* Runs the tests that `add` puts into the case: without I/O threads, and with them. Tests that count the turns of the
 * loop make no sense with threads. */
static inline int run_server_tests(const char *name, void (*add)(TCase *tcase, bool threaded))
{
    Suite *suite = suite_create(name);
    for (int threaded = 0; threaded < 2; threaded++) {
        TCase *tcase = tcase_create(threaded ? "threads" : "alone");
        tcase_set_timeout(tcase, 60);
        tcase_add_checked_fixture(tcase, threaded ? setup_threads : setup, teardown);
        add(tcase, threaded);
        suite_add_tcase(suite, tcase);
    }
    return suite_run(suite);
}

#endif
