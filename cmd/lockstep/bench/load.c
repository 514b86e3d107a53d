/* One load thread of `lockstep bench`: sends requests on its connections and counts the replies.
 *
 * - Without --rate, a connection sends `depth` requests, and the next ones when all replies have arrived.
 * - With --rate, requests are due at fixed times. A request goes to a connection with fewer than `depth` unanswered
 *   ones. Its latency counts from the time at which it was due, so delays by a stalled server are counted in full.
 * - With --wait, a request counts as answered when the WAIT after it is answered.
 *
 * If a connection is lost, its unanswered requests count as errors. The thread tries to reconnect for up to
 * RECONNECT_NS, to the same server or, with --spare, to the next one. With --spare a connection also leaves a server
 * that answers -TRYAGAIN or -CLUSTERDOWN, which means that the server has not executed the command. With --rate such a
 * request is sent again, and its latency still counts from the time at which it was first due. */
#include <arpa/inet.h>
#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

#include "cmd/lockstep/client/connection.h"
#include "cmd/lockstep/client/request.h"
#include "cmd/lockstep/bench/bench.h"
#include "net/scan/resp_scan.h"
#include "net/tls/tls.h"

#define READ_BYTES (256u << 10)
#define EVENTS_MAX 256
#define ITERATION_MS 50
#define CONNECT_MS 5000
#define RECONNECT_EVERY_NS UINT64_C(50000000)
#define RECONNECT_NS UINT64_C(10000000000)
#define DRAIN_NS UINT64_C(2000000000)    /* how long to await replies after the end; their latency counts */
#define LAST_NS UINT64_C(100000000)      /* a final backlog this short still counts as keeping up with --rate */
#define SILENCE_NS UINT64_C(30000000000) /* with --requests: how long without any reply ends the run */
#define WAIT_BYTES_MAX 64
#define OP_WAIT UINT8_MAX
#define SERVERS_MAX (2 * BENCH_ADDRESSES_MAX)

/* A request that was sent, until its result is recorded. */
struct flight {
    uint64_t start_ns; /* when the request was sent or, at a fixed rate, due */
    uint8_t op;
    bool failed; /* the reply was an error, so the WAIT after it counts nothing for this request */
};

enum conn_state { CONN_CLOSED, CONN_CONNECTING, CONN_OPEN };

struct load_conn {
    int fd;
    struct tls *tls; /* NULL without TLS, or while disconnected */
    bool is_secured; /* the handshake is complete; until then requests wait in `out` */
    enum conn_state state;
    unsigned address;
    bool want_write; /* EPOLLOUT is armed */
    bool refused;    /* with spares: the server refuses commands */
    bool greets;     /* the next reply answers AUTH */
    uint64_t opened_ns;
    uint64_t retry_ns;
    struct resp_scan_stream reply;
    char *out;
    size_t out_len, out_sent, out_capacity;
    struct flight *ring;
    uint32_t recorded, answered, sent; /* positions in the ring, in this order; they are counted without wrapping */
};

struct bench_load {
    struct bench_worker *worker;
    const struct bench_options *options;
    const struct workload *workload;
    struct workload_source source;
    int epoll_fd, timer_fd;
    struct load_conn *conns;
    unsigned n_conns, n_open, cursor;
    uint32_t ring_mask;
    struct addrinfo *resolved[SERVERS_MAX];
    unsigned n_servers; /* the spares are the last ones */
    char wait_request[WAIT_BYTES_MAX];
    size_t wait_len, op_len_max;
    struct requests auth; /* the first request of each connection; empty without a password */
    uint64_t budget;      /* requests left to send in the measured phase */
    uint64_t paced;       /* fixed rate: requests given to a connection so far */
    uint64_t
        *again; /* fixed rate with spares: when the refused requests were due; has room for all requests in flight */
    size_t n_again;
    double period_ns;      /* fixed rate: time between two requests of this worker */
    uint64_t last_open_ns; /* when a connection was last open */
    uint64_t last_reply_ns;
    char *buffer;
    struct tls_keys *keys; /* NULL without TLS, as is `plain` */
    char *plain;           /* what was decrypted */
};

uint64_t bench_now_ns(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * UINT64_C(1000000000) + (uint64_t)now.tv_nsec;
}

/* Each counter has one writer, so it needs no atomic addition. */
static void counter_add(_Atomic uint64_t *counter, uint64_t n)
{
    atomic_store_explicit(counter, atomic_load_explicit(counter, memory_order_relaxed) + n, memory_order_relaxed);
}

__attribute__((format(printf, 2, 3))) static void worker_fail(struct bench_worker *worker, const char *format, ...)
{
    if (worker->failure[0] == '\0') {
        va_list args;
        va_start(args, format);
        vsnprintf(worker->failure, sizeof(worker->failure), format, args);
        va_end(args);
    }
}

static void load_count_error(struct bench_load *load, const struct flight *flight, const char *text)
{
    struct bench_worker *worker = load->worker;
    if (worker->error_text[0] == '\0') {
        snprintf(worker->error_text, sizeof(worker->error_text), "%s", text);
    }
    if (flight->start_ns >= worker->bench->measure_ns) {
        counter_add(&worker->counters.errors, 1);
    }
}

/* --- connections ------------------------------------------------------------------------------------------------- */

static uint32_t conn_outstanding(const struct load_conn *conn)
{
    return conn->sent - conn->recorded;
}

static int conn_watch(struct bench_load *load, struct load_conn *conn, int operation, bool want_write)
{
    struct epoll_event event = {.events = EPOLLIN | (want_write ? EPOLLOUT : 0u), .data.ptr = conn};
    conn->want_write = want_write;
    return epoll_ctl(load->epoll_fd, operation, conn->fd, &event);
}

/* Begins to connect. Returns false and sets errno if that fails at once. */
static bool conn_begin(struct bench_load *load, struct load_conn *conn)
{
    const struct addrinfo *to = load->resolved[conn->address];
    conn->fd = socket(to->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (conn->fd < 0) {
        return false;
    }
    int on = 1;
    setsockopt(conn->fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
    int error = connect(conn->fd, to->ai_addr, to->ai_addrlen) == 0 ? 0 : errno;
    if ((error != 0 && error != EINPROGRESS) || conn_watch(load, conn, EPOLL_CTL_ADD, true) != 0) {
        error = error != 0 && error != EINPROGRESS ? error : errno;
        close(conn->fd);
        conn->fd = -1;
        errno = error;
        return false;
    }
    conn->state = CONN_CONNECTING;
    return true;
}

static int conn_socket_error(const struct load_conn *conn)
{
    int error = 0;
    socklen_t len = sizeof(error);
    return getsockopt(conn->fd, SOL_SOCKET, SO_ERROR, &error, &len) == 0 ? error : errno;
}

/* Advances the TLS handshake. Returns false if the connection was closed. */
static bool conn_secure(struct bench_load *load, struct load_conn *conn);
static void conn_flush(struct bench_load *load, struct load_conn *conn);

static void conn_opened(struct bench_load *load, struct load_conn *conn)
{
    conn->tls = load->keys != NULL ? tls_new(load->keys, TLS_CLIENT) : NULL;
    conn->is_secured = false;
    conn->state = CONN_OPEN;
    conn->refused = false;
    conn->opened_ns = bench_now_ns();
    conn_watch(load, conn, EPOLL_CTL_MOD, false);
    resp_scan_init(&conn->reply);
    conn->out_len = conn->out_sent = 0;
    if (load->auth.len > 0) {
        memcpy(conn->out, load->auth.data, load->auth.len);
        conn->out_len = load->auth.len;
    }
    conn->greets = load->auth.len > 0;
    conn->recorded = conn->answered = conn->sent = 0;
    load->n_open++;
    if (load->keys != NULL) {
        (void)conn_secure(load, conn);
    } else {
        conn_flush(load, conn); /* with a fixed rate, a connection with unsent bytes gets no request */
    }
}

static void conn_retry_later(const struct bench_load *load, struct load_conn *conn)
{
    conn->retry_ns = bench_now_ns() + RECONNECT_EVERY_NS;
    if (load->options->n_spares > 0) {
        conn->address = (conn->address + 1) % load->n_servers;
    }
}

/* Closes the connection and counts its unanswered requests as failed. It is opened again later. */
static void conn_lost(struct bench_load *load, struct load_conn *conn, const char *why)
{
    if (conn->state == CONN_OPEN) {
        load->n_open--;
        load->worker->disconnects++;
        for (; conn->recorded != conn->sent; conn->recorded++) {
            const struct flight *flight = &conn->ring[conn->recorded & load->ring_mask];
            if (flight->op != OP_WAIT && !flight->failed) {
                load_count_error(load, flight, why);
            }
        }
    }
    if (conn->fd >= 0) {
        close(conn->fd);
    }
    tls_free(conn->tls);
    conn->tls = NULL;
    conn->fd = -1;
    conn->state = CONN_CLOSED;
    conn->recorded = conn->answered = conn->sent = 0;
    conn_retry_later(load, conn);
}

/* The next bytes for the socket. With TLS all requests that wait are encrypted first. */
static size_t conn_output(struct load_conn *conn, const char **data)
{
    if (conn->tls == NULL) {
        *data = conn->out + conn->out_sent;
        return conn->out_len - conn->out_sent;
    }
    if (conn->is_secured && conn->out_len > 0) {
        if (tls_write(conn->tls, conn->out, conn->out_len) != TLS_OK) {
            return 0; /* the next tls_read fails, too, and ends the connection */
        }
        conn->out_len = 0;
    }
    return tls_output(conn->tls, data);
}

static void conn_flush(struct bench_load *load, struct load_conn *conn)
{
    const char *data;
    size_t len;
    while ((len = conn_output(conn, &data)) > 0) {
        ssize_t n = send(conn->fd, data, len, MSG_NOSIGNAL);
        if (n < 0 && errno == EINTR) {
            continue;
        }
        if (n < 0 && errno != EAGAIN && errno != EWOULDBLOCK) {
            conn_lost(load, conn, "connection lost");
            return;
        }
        if (n < 0) {
            break;
        }
        if (conn->tls != NULL) {
            tls_sent(conn->tls, (size_t)n);
        } else {
            conn->out_sent += (size_t)n;
        }
    }
    bool blocked = len > 0;
    if (!blocked && conn->tls == NULL) {
        conn->out_len = conn->out_sent = 0;
    }
    if (blocked != conn->want_write) {
        conn_watch(load, conn, EPOLL_CTL_MOD, blocked);
    }
}

/* --- sending ----------------------------------------------------------------------------------------------------- */

static void flight_push(const struct bench_load *load, struct load_conn *conn, uint8_t op, uint64_t start_ns)
{
    assert(conn_outstanding(conn) <= load->ring_mask);
    conn->ring[conn->sent++ & load->ring_mask] = (struct flight){.start_ns = start_ns, .op = op};
}

static void conn_append_request(struct bench_load *load, struct load_conn *conn, uint64_t start_ns)
{
    unsigned op = workload_choose(load->workload, &load->source);
    size_t len = load->workload->ops[op].len;
    assert(conn->out_len + len <= conn->out_capacity);
    workload_render(load->workload, &load->source, op, conn->out + conn->out_len);
    conn->out_len += len;
    flight_push(load, conn, (uint8_t)op, start_ns);
}

static void conn_append_wait(struct bench_load *load, struct load_conn *conn, uint64_t start_ns)
{
    assert(conn->out_len + load->wait_len <= conn->out_capacity);
    memcpy(conn->out + conn->out_len, load->wait_request, load->wait_len);
    conn->out_len += load->wait_len;
    flight_push(load, conn, OP_WAIT, start_ns);
}

/* True if requests may be sent now. Reduces *n to what --requests allows. */
static bool load_may_send(struct bench_load *load, uint64_t now_ns, uint64_t *n)
{
    const struct bench *bench = load->worker->bench;
    if (now_ns >= bench->end_ns || atomic_load_explicit(&bench->stop, memory_order_relaxed)) {
        return false;
    }
    if (load->options->requests > 0 && now_ns >= bench->measure_ns) {
        *n = *n < load->budget ? *n : load->budget;
        load->budget -= *n;
    }
    return *n > 0;
}

/* Without a fixed rate: sends `depth` requests on an idle connection. */
static void conn_send_pipeline(struct bench_load *load, struct load_conn *conn)
{
    uint64_t now_ns = bench_now_ns();
    uint64_t n = load->options->depth;
    if (!load_may_send(load, now_ns, &n)) {
        return;
    }
    for (uint64_t i = 0; i < n; i++) {
        conn_append_request(load, conn, now_ns);
    }
    if (load->wait_len > 0) {
        conn_append_wait(load, conn, now_ns);
    }
    conn_flush(load, conn);
}

/* --- receiving --------------------------------------------------------------------------------------------------- */

static void load_record(struct bench_load *load, const struct flight *flight, uint64_t now_ns)
{
    struct bench_worker *worker = load->worker;
    const struct bench *bench = worker->bench;
    if (flight->failed || flight->start_ns < bench->measure_ns) {
        return;
    }
    uint64_t latency_ns = now_ns - flight->start_ns;
    histogram_record(&worker->histograms[flight->op], latency_ns);
    if (now_ns > bench->end_ns) {
        return; /* it came after the end: its latency counts, but not for the throughput */
    }
    counter_add(&worker->counters.completed, 1);
    counter_add(&worker->counters.latency_us, latency_ns / 1000);
    if (worker->last_ns != 0 && now_ns - worker->last_ns > worker->longest_gap_ns) {
        worker->longest_gap_ns = now_ns - worker->last_ns;
    }
    worker->last_ns = now_ns;
}

static void load_answer_wait(struct bench_load *load, struct load_conn *conn, uint64_t now_ns)
{
    const struct resp_scan_stream *reply = &conn->reply;
    bool enough = reply->type == ':' && reply->integer >= (int64_t)load->options->wait;
    const char *why = reply->type == '-' ? reply->text : "WAIT: too few replicas have it";
    for (; conn->recorded != conn->answered; conn->recorded++) {
        const struct flight *flight = &conn->ring[conn->recorded & load->ring_mask];
        if (flight->op == OP_WAIT || flight->failed) {
            continue;
        }
        if (enough) {
            load_record(load, flight, now_ns);
        } else {
            load_count_error(load, flight, why);
        }
    }
}

/* True if the server did not execute the command and another server may: this one is stopping, was removed, or knows no
 * leader. */
static bool is_refusal(const struct resp_scan_stream *reply)
{
    return reply->type == '-' && (strncmp(reply->text, "CLUSTERDOWN", 11) == 0 ||
                                  strncmp(reply->text, "TRYAGAIN", 8) == 0 || strncmp(reply->text, "SKIPPED", 7) == 0);
}

/* Queues a refused request for a retry. `again` can't overflow, since refused requests are sent before new ones. */
static void load_repeat(struct bench_load *load, const struct flight *flight)
{
    assert(load->n_again < (size_t)load->n_conns * load->options->depth);
    load->again[load->n_again++] = flight->start_ns;
    load->worker->retries++;
    if (load->options->requests > 0 && flight->start_ns >= load->worker->bench->measure_ns) {
        load->budget++;
    }
}

static void load_answer(struct bench_load *load, struct load_conn *conn, uint64_t now_ns)
{
    const struct resp_scan_stream *reply = &conn->reply;
    struct flight *flight = &conn->ring[conn->answered & load->ring_mask];
    conn->answered++;
    load->last_reply_ns = now_ns;
    if (flight->op == OP_WAIT) {
        load_answer_wait(load, conn, now_ns);
        return;
    }
    conn->refused = conn->refused || (load->options->n_spares > 0 && is_refusal(reply));
    if (load->again != NULL && is_refusal(reply)) {
        flight->failed = true;
        load_repeat(load, flight);
    } else if (reply->type == '-' || reply->type == '!') {
        flight->failed = true;
        load_count_error(load, flight, reply->text);
    } else if (reply->is_null && flight->start_ns >= load->worker->bench->measure_ns) {
        load->worker->misses++;
    }
    if (load->wait_len == 0) {
        load_record(load, flight, now_ns);
        conn->recorded++;
    }
}

/* Handles the bytes that were read. Returns false if the connection was closed. */
static bool conn_take(struct bench_load *load, struct load_conn *conn, const char *data, size_t len)
{
    uint64_t now_ns = bench_now_ns();
    while (len > 0) {
        enum resp_scan_result event;
        size_t taken = resp_scan_feed(&conn->reply, data, len, &event);
        data += taken;
        len -= taken;
        if (event == RESP_SCAN_DONE && conn->greets && conn->reply.type != '-') {
            conn->greets = false;
            continue;
        }
        if (event == RESP_SCAN_DONE && conn->greets) {
            char why[CONNECTION_ERROR_MAX];
            connection_login_failure(conn->reply.text, strlen(conn->reply.text), why);
            worker_fail(load->worker, "%s", why);
            conn_lost(load, conn, load->worker->failure);
            return false;
        }
        if (event == RESP_SCAN_BAD || (event == RESP_SCAN_DONE && conn->answered == conn->sent)) {
            worker_fail(load->worker, "%s",
                        event == RESP_SCAN_BAD ? "the server's reply is not RESP"
                                               : "the server sent more replies than requests");
            conn_lost(load, conn, load->worker->failure);
            return false;
        }
        if (event == RESP_SCAN_DONE) {
            load_answer(load, conn, now_ns);
        }
    }
    return true;
}

static bool conn_secure(struct bench_load *load, struct load_conn *conn)
{
    const struct bench_options *options = load->options;
    const enum tls_status status = conn->tls != NULL ? tls_handshake(conn->tls) : TLS_FAILED;
    if (status == TLS_OK || status == TLS_AGAIN) {
        const struct address *address = conn->address < options->n_addresses
                                            ? &options->addresses[conn->address]
                                            : &options->spares[conn->address - options->n_addresses];
        conn->is_secured = status == TLS_OK;
        if (status == TLS_AGAIN || tls_peer_is(conn->tls, address->host)) {
            conn_flush(load, conn);
            return conn->state == CONN_OPEN;
        }
        worker_fail(load->worker, "TLS failed: the server's certificate is not for %.100s", address->host);
    } else {
        worker_fail(load->worker, "TLS failed: %s", conn->tls != NULL ? tls_error(conn->tls) : "not enough memory");
    }
    conn_lost(load, conn, load->worker->failure);
    return false;
}

/* Handles the encrypted bytes that were read. Returns false if the connection was closed. */
static bool conn_decrypt(struct bench_load *load, struct load_conn *conn, const char *data, size_t len)
{
    tls_feed(conn->tls, data, len);
    if (!conn->is_secured && !conn_secure(load, conn)) {
        return false;
    }
    while (conn->is_secured) {
        size_t n = 0;
        const enum tls_status status = tls_read(conn->tls, load->plain, READ_BYTES, &n);
        if (status == TLS_AGAIN) {
            break;
        }
        if (status == TLS_FAILED) {
            worker_fail(load->worker, "TLS failed: %s", tls_error(conn->tls));
        }
        if (status != TLS_OK) {
            conn_lost(load, conn, "connection closed by the server");
            return false;
        }
        if (!conn_take(load, conn, load->plain, n)) {
            return false;
        }
    }
    return true;
}

static void conn_readable(struct bench_load *load, struct load_conn *conn)
{
    for (;;) {
        ssize_t n = recv(conn->fd, load->buffer, READ_BYTES, 0);
        if (n < 0 && errno == EINTR) {
            continue;
        }
        if (n < 0 && (errno == EAGAIN || errno == EWOULDBLOCK)) {
            return;
        }
        if (n <= 0) {
            conn_lost(load, conn, n == 0 ? "connection closed by the server" : "connection lost");
            return;
        }
        if (conn->tls != NULL ? !conn_decrypt(load, conn, load->buffer, (size_t)n)
                              : !conn_take(load, conn, load->buffer, (size_t)n)) {
            return;
        }
        if ((size_t)n < READ_BYTES) {
            break;
        }
    }
    if (conn->refused && conn_outstanding(conn) == 0) {
        const bool was_served = bench_now_ns() > conn->opened_ns + 2 * RECONNECT_EVERY_NS;
        conn_lost(load, conn, "refused");
        conn->retry_ns = was_served ? 0 : conn->retry_ns; /* don't ask again and again at once if all servers refuse */
        return;
    }
    if (load->options->rate <= 0 && conn_outstanding(conn) == 0) {
        conn_send_pipeline(load, conn);
    }
}

static void conn_event(struct bench_load *load, struct load_conn *conn, uint32_t events)
{
    if (conn->state == CONN_CONNECTING) {
        if (conn_socket_error(conn) != 0) {
            conn_lost(load, conn, "cannot connect");
            return;
        }
        conn_opened(load, conn);
        if (load->options->rate <= 0 && conn->state == CONN_OPEN) {
            conn_send_pipeline(load, conn);
        }
        return;
    }
    if (conn->state == CONN_OPEN && (events & EPOLLOUT) != 0) {
        conn_flush(load, conn);
    }
    if (conn->state == CONN_OPEN && (events & (EPOLLIN | EPOLLERR | EPOLLHUP)) != 0) {
        conn_readable(load, conn);
    }
}

/* --- open loop --------------------------------------------------------------------------------------------------- */

static uint64_t load_due_ns(const struct bench_load *load, uint64_t number)
{
    return load->worker->bench->start_ns + (uint64_t)((double)number * load->period_ns);
}

/* Returns the next connection that can take a request, round-robin, or NULL if none can. */
static struct load_conn *load_conn_with_capacity(struct bench_load *load)
{
    uint32_t room_below = load->options->depth;
    for (unsigned i = 0; i < load->n_conns; i++) {
        struct load_conn *conn = &load->conns[load->cursor];
        load->cursor = load->cursor + 1 == load->n_conns ? 0 : load->cursor + 1;
        /* If there are unsent bytes, the socket is full, and the buffer must not grow. */
        bool room = load->wait_len > 0 ? conn_outstanding(conn) == 0 : conn_outstanding(conn) < room_below;
        if (conn->state == CONN_OPEN && room && conn->out_len == 0 && !conn->refused) {
            return conn;
        }
    }
    return NULL;
}

/* Sends all requests that are due, as far as connections can take them, and sets the timer for the next one. */
static void load_send_due(struct bench_load *load)
{
    uint64_t now_ns = bench_now_ns();
    while (load->n_again > 0 || load_due_ns(load, load->paced) <= now_ns) {
        uint64_t n = 1;
        struct load_conn *conn = load_conn_with_capacity(load);
        if (conn == NULL || !load_may_send(load, now_ns, &n)) {
            return; /* the next reply calls this function again */
        }
        uint64_t due_ns = load->n_again > 0 ? load->again[--load->n_again] : load_due_ns(load, load->paced++);
        conn_append_request(load, conn, due_ns);
        if (load->wait_len > 0) {
            conn_append_wait(load, conn, due_ns);
        }
        conn_flush(load, conn);
    }
    uint64_t next_ns = load_due_ns(load, load->paced);
    struct itimerspec at = {.it_value = {.tv_sec = (time_t)(next_ns / UINT64_C(1000000000)),
                                         .tv_nsec = (long)(next_ns % UINT64_C(1000000000))}};
    timerfd_settime(load->timer_fd, TFD_TIMER_ABSTIME, &at, NULL);
}

/* --- the thread -------------------------------------------------------------------------------------------------- */

static bool load_idle(const struct bench_load *load)
{
    for (unsigned i = 0; i < load->n_conns; i++) {
        if (conn_outstanding(&load->conns[i]) > 0) {
            return false;
        }
    }
    return true;
}

static void load_reconnect(struct bench_load *load, uint64_t now_ns)
{
    if (load->n_open > 0) {
        load->last_open_ns = now_ns;
    } else if (now_ns > load->last_open_ns + RECONNECT_NS) {
        worker_fail(load->worker, "every connection was lost, and none could be opened again for 10 s");
    }
    for (unsigned i = 0; load->n_open < load->n_conns && i < load->n_conns; i++) {
        struct load_conn *conn = &load->conns[i];
        if (conn->state == CONN_CLOSED && now_ns >= conn->retry_ns && !conn_begin(load, conn)) {
            conn_retry_later(load, conn);
        }
    }
}

/* True if nothing more is sent, and each request is answered or given up. */
static bool load_finished(const struct bench_load *load, uint64_t now_ns)
{
    const struct bench *bench = load->worker->bench;
    bool ended = now_ns >= bench->end_ns || atomic_load_explicit(&bench->stop, memory_order_relaxed);
    if (load->options->requests > 0 && now_ns >= bench->measure_ns && load->budget == 0 && load_idle(load)) {
        return true;
    }
    if (!ended) {
        return false;
    }
    return load_idle(load) || bench->end_ns == UINT64_MAX || now_ns > bench->end_ns + DRAIN_NS;
}

static void load_finish(struct bench_load *load)
{
    struct bench_worker *worker = load->worker;
    for (unsigned i = 0; i < load->n_conns; i++) {
        const struct load_conn *conn = &load->conns[i];
        for (uint32_t at = conn->recorded; at != conn->sent; at++) {
            const struct flight *flight = &conn->ring[at & load->ring_mask];
            worker->unanswered += flight->op != OP_WAIT && flight->start_ns >= worker->bench->measure_ns ? 1 : 0;
        }
    }
    if (load->options->rate > 0 && load->options->requests == 0) {
        uint64_t now_ns = bench_now_ns();
        uint64_t end_ns = now_ns < worker->bench->end_ns ? now_ns : worker->bench->end_ns;
        const double run_ns = (double)(end_ns - worker->bench->start_ns);
        const uint64_t due = (uint64_t)(run_ns / load->period_ns);
        const bool keeps_up = (double)load->paced * load->period_ns + LAST_NS >= run_ns;
        worker->unsent = keeps_up ? 0 : due - load->paced;
    }
    atomic_fetch_sub(&worker->bench->running, 1);
}

void bench_load_run(struct bench_load *load)
{
    struct epoll_event events[EVENTS_MAX];
    load->last_open_ns = load->last_reply_ns = bench_now_ns();
    for (unsigned i = 0; load->options->rate <= 0 && i < load->n_conns; i++) {
        conn_send_pipeline(load, &load->conns[i]);
    }
    for (;;) {
        if (load->options->rate > 0) {
            load_send_due(load);
        }
        int n = epoll_wait(load->epoll_fd, events, EVENTS_MAX, ITERATION_MS);
        for (int i = 0; i < n; i++) {
            if (events[i].data.ptr == NULL) {
                uint64_t expirations;
                (void)!read(load->timer_fd, &expirations, sizeof(expirations));
            } else {
                conn_event(load, events[i].data.ptr, events[i].events);
            }
        }
        uint64_t now_ns = bench_now_ns();
        load_reconnect(load, now_ns);
        if (load->options->requests > 0 && now_ns > load->last_reply_ns + SILENCE_NS) {
            worker_fail(load->worker, "the server stopped answering: no reply for 30 s");
        }
        if (load->worker->failure[0] != '\0' || load_finished(load, now_ns)) {
            break;
        }
    }
    load_finish(load);
}

/* --- open and close ---------------------------------------------------------------------------------------------- */

static bool load_resolve(struct bench_load *load)
{
    const struct bench_options *options = load->options;
    load->n_servers = options->n_addresses + options->n_spares;
    for (unsigned i = 0; i < load->n_servers; i++) {
        const struct address *address =
            i < options->n_addresses ? &options->addresses[i] : &options->spares[i - options->n_addresses];
        struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
        char port[16];
        snprintf(port, sizeof(port), "%u", address->port);
        int error = getaddrinfo(address->host, port, &hints, &load->resolved[i]);
        if (error != 0) {
            worker_fail(load->worker, "cannot resolve %.100s: %s", address->host, gai_strerror(error));
            return false;
        }
    }
    return true;
}

/* Completes the TLS handshake before the clock starts, so that it doesn't count as latency. */
static bool conn_await_handshake(struct bench_load *load, struct load_conn *conn)
{
    while (conn->state == CONN_OPEN && !conn->is_secured) {
        struct pollfd poll_fd = {.fd = conn->fd, .events = POLLIN};
        const ssize_t n = poll(&poll_fd, 1, CONNECT_MS) == 1 ? recv(conn->fd, load->buffer, READ_BYTES, 0) : 0;
        if (n <= 0 || !conn_decrypt(load, conn, load->buffer, (size_t)n)) {
            break;
        }
    }
    if (conn->state != CONN_OPEN || !conn->is_secured) {
        worker_fail(load->worker, "TLS failed: the server did not complete the handshake. Is this its tls-port?");
    }
    return load->worker->failure[0] == '\0';
}

static bool conn_open(struct bench_load *load, struct load_conn *conn)
{
    int error = 0;
    if (!conn_begin(load, conn)) {
        error = errno;
    } else {
        struct pollfd poll_fd = {.fd = conn->fd, .events = POLLOUT};
        error = poll(&poll_fd, 1, CONNECT_MS) == 1 ? conn_socket_error(conn) : ETIMEDOUT;
    }
    if (error != 0) {
        const struct address *address = &load->options->addresses[conn->address];
        worker_fail(load->worker, "cannot connect to %.100s:%u: %s", address->host, address->port, strerror(error));
        return false;
    }
    conn_opened(load, conn);
    return load->keys == NULL || conn_await_handshake(load, conn);
}

static bool load_open_conns(struct bench_load *load)
{
    const struct bench_options *options = load->options;
    uint32_t ring = 1;
    /* With a fixed rate there is one WAIT per request, otherwise one per group of requests. */
    while (ring < 2 * options->depth + 2) {
        ring *= 2;
    }
    load->ring_mask = ring - 1;
    for (unsigned i = 0; i < load->n_conns; i++) {
        struct load_conn *conn = &load->conns[i];
        conn->address = (load->worker->index + i * options->threads) % options->n_addresses;
        conn->out_capacity = options->depth * load->op_len_max + load->wait_len + load->auth.len;
        conn->out = malloc(conn->out_capacity);
        conn->ring = calloc(ring, sizeof(*conn->ring));
        if (conn->out == NULL || conn->ring == NULL) {
            worker_fail(load->worker, "not enough memory for %u connections of depth %" PRIu32, options->connections,
                        options->depth);
            return false;
        }
        if (!conn_open(load, conn)) {
            return false;
        }
    }
    return true;
}

static void load_divide(struct bench_load *load)
{
    const struct bench_options *options = load->options;
    const struct workload *workload = load->workload;
    unsigned index = load->worker->index;
    load->n_conns = options->connections / options->threads + (index < options->connections % options->threads ? 1 : 0);
    load->budget = options->requests / options->threads + (index < options->requests % options->threads ? 1 : 0);
    load->period_ns = options->rate > 0 ? 1e9 * options->threads / options->rate : 0;
    workload_source_init(&load->source, index, options->threads, options->seed);
    for (unsigned i = 0; i < workload->n_ops; i++) {
        load->op_len_max = workload->ops[i].len > load->op_len_max ? workload->ops[i].len : load->op_len_max;
    }
    if (options->wait > 0) {
        char count[16];
        int digits = snprintf(count, sizeof(count), "%" PRIu32, options->wait);
        load->wait_len = (size_t)snprintf(load->wait_request, sizeof(load->wait_request),
                                          "*3\r\n$4\r\nWAIT\r\n$%d\r\n%s\r\n$1\r\n0\r\n", digits, count);
    }
    const char *password = getenv(CONNECTION_PASSWORD_VARIABLE);
    if (password != NULL && password[0] != '\0') {
        const struct iovec words[] = {request_arg("AUTH"), request_arg(connection_user()), request_arg(password)};
        if (!requests_add(&load->auth, words, 3)) {
            worker_fail(load->worker, "not enough memory");
        }
    }
}

/* Sets up TLS. On failure, prints why and returns false. */
static bool load_prepare_tls(struct bench_load *load)
{
    char error[TLS_ERROR_MAX];
    if (!connection_uses_tls()) {
        return true;
    }
    load->keys = connection_tls_keys(error);
    load->plain = malloc(READ_BYTES);
    if (load->keys == NULL || load->plain == NULL) {
        worker_fail(load->worker, "TLS failed: %.200s", load->keys == NULL ? error : "not enough memory");
        return false;
    }
    return true;
}

struct bench_load *bench_load_open(struct bench_worker *worker)
{
    struct bench_load *load = calloc(1, sizeof(*load));
    if (load == NULL) {
        worker_fail(worker, "not enough memory");
        return NULL;
    }
    load->worker = worker;
    load->options = &worker->bench->options;
    load->workload = &worker->bench->workload;
    load_divide(load);
    for (unsigned i = 0; i < WORKLOAD_OPS_MAX; i++) {
        histogram_init(&worker->histograms[i]);
    }
    load->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    load->timer_fd = timerfd_create(CLOCK_MONOTONIC, TFD_NONBLOCK | TFD_CLOEXEC);
    load->conns = calloc(load->n_conns, sizeof(*load->conns));
    const bool repeats = load->options->n_spares > 0 && load->options->rate > 0;
    load->again = repeats ? calloc((size_t)load->n_conns * load->options->depth, sizeof(*load->again)) : NULL;
    load->buffer = malloc(READ_BYTES);
    for (unsigned i = 0; load->conns != NULL && i < load->n_conns; i++) {
        load->conns[i].fd = -1;
    }
    struct epoll_event timer = {.events = EPOLLIN, .data.ptr = NULL};
    if (load->epoll_fd < 0 || load->timer_fd < 0 || load->conns == NULL || load->buffer == NULL ||
        (repeats && load->again == NULL) || epoll_ctl(load->epoll_fd, EPOLL_CTL_ADD, load->timer_fd, &timer) != 0) {
        worker_fail(worker, "cannot set up a load thread: %s", strerror(errno));
    } else if (load_prepare_tls(load) && load_resolve(load) && load_open_conns(load)) {
        return load;
    }
    bench_load_close(load);
    return NULL;
}

void bench_load_close(struct bench_load *load)
{
    for (unsigned i = 0; load->conns != NULL && i < load->n_conns; i++) {
        if (load->conns[i].fd >= 0) {
            close(load->conns[i].fd);
        }
        tls_free(load->conns[i].tls);
        free(load->conns[i].out);
        free(load->conns[i].ring);
    }
    for (unsigned i = 0; i < load->n_servers; i++) {
        if (load->resolved[i] != NULL) {
            freeaddrinfo(load->resolved[i]);
        }
    }
    if (load->epoll_fd >= 0) {
        close(load->epoll_fd);
    }
    if (load->timer_fd >= 0) {
        close(load->timer_fd);
    }
    free(load->conns);
    free(load->buffer);
    free(load->plain);
    tls_keys_free(load->keys);
    free(load->auth.data);
    free(load->again);
    free(load);
}
