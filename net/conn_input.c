/* The requests of a connection, on their way from its transport to the owner.
 *
 * Requests are given to the owner from where the transport has read and parsed them. Remaining bytes, such as half a
 * request or requests for the next iteration, then move to memory of the connection. So an idle connection holds no
 * buffer, and a busy one allocates nothing. A connection that has enough requests waiting gives its transport no more
 * credit.
 *
 * Clients that write before they read. Many clients send a whole pipeline, and only then read the first reply. So a
 * connection is still read while its replies are unread. Its requests wait in memory, where they take less room
 * than their replies would. If more than output_bytes_max bytes of requests wait, the client probably reads no reply
 * before it has sent its whole pipeline. The owner then gets them in spite of the unread replies. */
#include "net/conn.h"

#include <string.h>

/* A connection that waits for its session still reads this many bytes, since only a read detects a disconnect. */
#define READ_AHEAD_BYTES (32u * 1024)

static void iteration_begin(struct conn *conn)
{
    if (conn->iteration == conn->server->iteration.number) {
        return;
    }
    conn->iteration = conn->server->iteration.number;
    conn->iteration_requests = conn->server->config.requests_per_iteration;
}

/* True if the client has sent so much that it probably won't read a reply before it has sent everything. */
static bool client_writes_before_reading(const struct conn *conn)
{
    return resp_reader_buffered(conn->reader) >= conn->server->config.output_bytes_max;
}

size_t conn_backlog(const struct conn *conn)
{
    return client_writes_before_reading(conn) ? 0 : conn_output_bytes(conn);
}

/* True if reading should pause. It never does while the session waits for the client to read replies. */
static bool read_ahead_full(const struct conn *conn)
{
    return conn->waits_session && resp_reader_buffered(conn->reader) >= READ_AHEAD_BYTES &&
           conn_backlog(conn) <= conn->server->config.output_bytes_pause;
}

void conn_read_on(struct conn *conn)
{
    if (conn->credit_owed < TRANSPORT_CREDIT_BYTES / 4 || conn->state == CONN_CLOSING) {
        return;
    }
    if (conn->state == CONN_OPEN && (read_ahead_full(conn) || !list_empty(&conn->ready))) {
        return;
    }
    if (conn->state == CONN_OPEN && resp_reader_buffered(conn->reader) >= CONN_LARGE_BYTES &&
        !conn_intake_allows(conn)) {
        return;
    }
    transport_give_credit(&conn->transport, conn->credit_owed);
    conn->credit_owed = 0;
}

void conn_make_ready(struct conn *conn)
{
    if (conn->state != CONN_OPEN || !list_empty(&conn->ready)) {
        return;
    }
    list_push(&conn->server->ready, &conn->ready);
    iteration_schedule(&conn->server->iteration);
}

/* --- Requests --------------------------------------------------------------------------------------------------- */

struct previews {
    unsigned n;
    struct server_preview all[SERVER_PREVIEWS_MAX];
    struct iovec guessed[SERVER_PREVIEWS_MAX][2]; /* the arguments of previews that come from a codec */
};

static void previews_add(struct previews *previews, const struct conn *conn, const struct resp_batch *batch)
{
    for (unsigned at = 0; at < batch->n_cells && previews->n < SERVER_PREVIEWS_MAX;) {
        const unsigned argc = (unsigned)batch->cells[at].iov_len;
        previews->all[previews->n++] = (struct server_preview){conn->session, &batch->cells[at + 1], argc};
        at += 1 + argc;
    }
}

static void previews_guess(struct previews *previews, const struct conn *conn, struct transport_report *report)
{
    if (previews->n < SERVER_PREVIEWS_MAX) {
        struct iovec *argv = previews->guessed[previews->n];
        argv[0] = (struct iovec){report->bytes, 0};
        argv[1] = conn->codec->guess_key((struct iovec){report->bytes, report->len});
        previews->all[previews->n++] = (struct server_preview){conn->session, argv, 2};
        __builtin_prefetch(conn->codec_state);
    }
}

/* Let the owner prefetch for the next requests. That pays only for several, whose cache misses then overlap. */
static void previews_show(const struct server *server, const struct previews *previews)
{
    if (previews->n > 1 && server->config.preview != NULL) {
        server->config.preview(server->config.ctx, previews->all, previews->n);
    }
}

/* Parse the next batch of a long pipeline, which the transport has not parsed. */
__attribute__((noinline)) static void parse_ahead(struct conn *conn)
{
    struct previews previews;
    if (!resp_reader_parse_ahead(conn->reader, &conn->server->batch)) {
        return;
    }
    previews.n = 0;
    previews_add(&previews, conn, &conn->server->batch);
    previews_show(conn->server, &previews);
}

static void conn_protocol_error(struct conn *conn)
{
    const char *error = resp_reader_error(conn->reader);
    const struct server_config *config = &conn->server->config;
    conn->server->stats.protocol_errors++;
    conn->refused_request = true;
    if (resp_reader_met_tls(conn->reader) && config->tls_failed != NULL) {
        config->tls_failed(config->ctx, conn->peer_name, "it connected to a port without TLS: use tls-port");
    }
    if (config->malformed != NULL) {
        conn->waits_session = true; /* read no further */
        config->malformed(conn->session, conn, error);
        return;
    }
    resp_write_error(conn_output(conn), error, strlen(error));
    conn_close_after_write(conn);
    if (conn->state == CONN_DRAINING) {
        conn->why = "protocol error";
    }
}

static void conn_ended(struct conn *conn)
{
    const struct server_config *config = &conn->server->config;
    if (config->eof != NULL && config->eof(conn->session, conn)) {
        return;
    }
    if (conn->state != CONN_OPEN) {
        return;
    }
    if (conn->waits_session) {
        conn_close(conn, "client closed connection");
        return;
    }
    conn_close_after_write(conn);
    if (conn->state == CONN_DRAINING) {
        conn->why = "client closed connection";
    }
}

static void conn_request(struct conn *conn, const struct iovec *argv, unsigned argc)
{
    struct server *server = conn->server;
    server->stats.requests++;
    conn->resumed = false;
    if (!server->config.request(conn->session, conn, argv, argc) && !conn->resumed) {
        conn->waits_session = true;
    }
}

/* Has the codec decode the next request. Returns false if it needs more input. */
static bool conn_decode(struct conn *conn)
{
    const struct iovec input = resp_reader_peek(conn->reader);
    size_t used = 0;
    const enum codec_step step =
        input.iov_len > 0 ? conn->codec->decode(conn->codec_state, input, &used) : CODEC_NEEDS_INPUT;
    resp_reader_skip(conn->reader, used);
    conn->waits_session = step == CODEC_WAIT;
    conn->iteration_requests -= step != CODEC_NEEDS_INPUT;
    conn->server->stats.requests += step != CODEC_NEEDS_INPUT;
    return step != CODEC_NEEDS_INPUT;
}

/* Gives requests to the owner. Returns true if all that were read have been given, or false if the rest must wait. */
static bool requests_hand_out(struct conn *conn)
{
    const uint64_t pause = conn->server->config.output_bytes_pause;
    const struct iovec *argv;
    unsigned argc;
    for (unsigned n = 0; conn->state == CONN_OPEN && !conn->waits_session && conn->iteration_requests > 0; n++) {
        if (conn_backlog(conn) > pause) {
            conn->waits_output = true;
            return false;
        }
        if (conn->codec_state != NULL) {
            if (!conn_decode(conn)) {
                return true;
            }
            continue;
        }
        if (n == 1) { /* only after the first request: if each one blocks, the rest would be parsed repeatedly */
            parse_ahead(conn);
        }
        switch (resp_reader_next(conn->reader, &argv, &argc)) {
        case RESP_OK:
            conn->iteration_requests--;
            if (argc > 0) {
                conn_request(conn, argv, argc);
            }
            break;
        case RESP_AGAIN:
            return true;
        case RESP_ERROR:
            conn_protocol_error(conn);
            return false;
        case RESP_NO_MEMORY:
            conn_close(conn, "out of memory");
            return false;
        }
    }
    return false;
}

void conn_process(struct conn *conn)
{
    iteration_begin(conn);
    conn->waits_output = false;
    const bool drained = requests_hand_out(conn);
    if (resp_reader_end_borrow(conn->reader) != RESP_OK) {
        conn_close(conn, "out of memory");
    }
    if (conn->state != CONN_OPEN) {
        return;
    }
    if (conn->eof && !conn->waits_output && (drained || conn->waits_session)) {
        conn_ended(conn);
        return;
    }
    if (!drained && !conn->waits_output && !conn->waits_session &&
        (resp_reader_buffered(conn->reader) > 0 || conn->eof)) {
        conn_make_ready(conn);
    }
    conn_read_on(conn);
}

void conn_unblock(struct conn *conn)
{
    if (conn->state == CONN_OPEN && conn->waits_output) {
        conn_make_ready(conn);
    }
}

void conn_set_strict(struct conn *conn, bool strict)
{
    resp_reader_set_strict(conn->reader, strict);
}

void conn_resume(struct conn *conn)
{
    if (conn->carrier != NULL) {
        conn->carrier->wake(conn->carrier);
    }
    conn->resumed = true;
    if (!conn->waits_session) {
        return;
    }
    conn->waits_session = false;
    conn_make_ready(conn);
}

/* --- Reports of the transport ------------------------------------------------------------------------------------- */

static void input_arrived(struct conn *conn, struct transport_report *report)
{
    conn->credit_owed += report->len;
    if (conn->state != CONN_OPEN) { /* discard the input */
        conn->heard_ms = uv_now(conn->server->config.loop);
        conn_read_on(conn);
        return;
    }
    conn->server->stats.bytes_in += report->len;
    if (resp_reader_lend(conn->reader, report->bytes, report->len, transport_report_batch(report)) != RESP_OK) {
        conn_close(conn, "out of memory");
        return;
    }
    const size_t input_bytes = resp_reader_buffered(conn->reader);
    conn_process(conn);
    conn_count_early(conn, input_bytes);
    if (conn->server->socket_memory_bytes != 0) {
        conn_kernel_input(conn, report->len);
        conn_kernel_report(conn->server);
    }
    if (conn->server->departing_bytes != 0) {
        server_release_departing(conn->server);
    }
}

static void input_ended(struct conn *conn)
{
    conn->eof = true;
    if (conn->state == CONN_LINGERING && !conn_kernel_would_keep(conn)) {
        conn_close(conn, conn->why);
    } else if (conn->state == CONN_OPEN && conn->session == NULL) {
        conn_close(conn, "client closed connection");
    } else if (conn->state == CONN_OPEN) {
        conn_process(conn);
    }
}

static void socket_failed(struct conn *conn, const char *why)
{
    const struct server_config *config = &conn->server->config;

    if (conn->state != CONN_OPEN || conn->session == NULL || config->outlives_socket == NULL ||
        !config->outlives_socket(conn->session, conn)) {
        conn_close(conn, conn->state == CONN_LINGERING ? conn->why : why);
        return;
    }
    conn->is_lost = conn->eof = true;
    conn_make_ready(conn); /* close it later, since a send may fail in the middle of a request */
}

static void report_handle(struct conn *conn, struct transport_report *report)
{
    if (conn->state == CONN_CLOSING && report->event != TRANSPORT_LEFT) {
        return;
    }
    switch (report->event) {
    case TRANSPORT_INPUT:
        input_arrived(conn, report);
        break;
    case TRANSPORT_INPUT_ENDED:
        input_ended(conn);
        break;
    case TRANSPORT_SENT:
        conn_sent(conn);
        break;
    case TRANSPORT_HANDSHAKE_DONE:
        conn_handshake_end(conn);
        if (conn->state == CONN_OPEN && conn->session == NULL) { /* handshake done, on a port that requires TLS */
            conn_begin(conn);
        }
        break;
    case TRANSPORT_NOT_TLS:
        conn_refuse_plain(conn);
        break;
    case TRANSPORT_TLS_FAILED:
        conn_tls_failed(conn, report->why);
        break;
    case TRANSPORT_FAILED:
        socket_failed(conn, report->why);
        break;
    case TRANSPORT_LEFT:
        conn_close_socket(conn);
        break;
    }
}

static struct conn *conn_of(const struct transport_report *report)
{
    return LIST_OWNER(report->transport, struct conn, transport);
}

void conn_receive(void *ctx, struct transport_report *const *reports, unsigned n)
{
    struct server *server = ctx;
    struct previews previews;
    previews.n = 0;
    for (unsigned i = 0; i < n; i++) {
        const struct conn *conn = conn_of(reports[i]);
        if (reports[i]->event != TRANSPORT_INPUT || conn->state != CONN_OPEN || conn->session == NULL) {
            continue;
        }
        if (conn->codec_state != NULL) {
            previews_guess(&previews, conn, reports[i]);
        } else {
            previews_add(&previews, conn, transport_report_batch(reports[i]));
        }
    }
    previews_show(server, &previews);
    for (unsigned i = 0; i < n; i++) {
        report_handle(conn_of(reports[i]), reports[i]);
    }
}
