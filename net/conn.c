/* Accepts and closes client connections. conn_input.c handles their requests, and conn_output.c their replies. */
#include "net/conn.h"

#include <assert.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

/* Closing connections that hold more than this are released before the loop iteration ends. */
#define DEPARTING_BYTES_MAX ((size_t)1024 * 1024)

/* --- Accept ----------------------------------------------------------------------------------------------------- */

/* Initialise `handle` as a TCP or pipe handle, to match the port. It is large enough for either. */
static int handle_init(uv_loop_t *loop, const struct server_port *port, void *handle)
{
    return listener_is_unix(&port->listener) ? uv_pipe_init(loop, handle, 0) : uv_tcp_init(loop, handle);
}

static int handle_open(const struct server_port *port, void *handle, int fd)
{
    return listener_is_unix(&port->listener) ? uv_pipe_open(handle, fd) : uv_tcp_open(handle, fd);
}

static void conn_refuse(struct server *server, const struct server_port *port, int fd)
{
    const char *text = port->codec != NULL ? port->codec->full : "-" SERVER_ERROR_FULL "\r\n";
    server->stats.rejected++;
    if (port->takes_plain) { /* if the socket does not take the text at once, the client is not told */
        (void)send(fd, text, strlen(text), MSG_NOSIGNAL);
    }
    (void)close(fd);
}

static void free_output(struct conn *conn)
{
    resp_buffer_fini(&conn->unencoded);
    outgoing_fini(&conn->output);
    if (transport_has_stopped(&conn->transport)) {
        outgoing_fini(&conn->transport.lent);
    }
}

/* Ends the session and frees the buffers. The connection itself stays until its transport has left. */
static void conn_depart(struct conn *conn)
{
    struct server *server = conn->server;
    list_remove(&conn->ready);
    server->departing_bytes = list_empty(&server->departing) ? 0 : server->departing_bytes;
    if (conn->session != NULL) {
        if (conn->codec_state != NULL) {
            conn->codec->close(conn->codec_state);
            conn->codec_state = NULL;
        }
        server->config.closed(conn->session, conn, conn->why);
        conn->session = NULL;
    }
    resp_reader_free(conn->reader);
    conn->reader = NULL;
    free_output(conn);
}

void server_release_departing(struct server *server)
{
    while (server->departing_bytes > DEPARTING_BYTES_MAX) {
        server->released_iteration = server->iteration.number;
        conn_depart(LIST_OWNER(server->departing.next, struct conn, ready));
    }
}

void server_free_lost_output(struct server *server)
{
    for (struct list *l = server->departing.next; l != &server->departing; l = l->next) {
        struct conn *conn = LIST_OWNER(l, struct conn, ready);
        server->released_iteration = server->iteration.number;
        server->departing_bytes = DEPARTING_BYTES_MAX + 1; /* the sessions may hold more than they have counted */
        if (!conn->held) {
            free_output(conn);
            conn->unencoded.failed = conn->output.bytes.failed = true; /* the owner may be in the middle of a reply */
        }
    }
}

static void conn_closed_cb(uv_handle_t *handle)
{
    struct conn *conn = handle->data;
    struct server *server = conn->server;
    assert(conn->state == CONN_CLOSING);
    if (handle == (uv_handle_t *)&conn->farewell) {
        conn_depart(conn);
    }
    if (++conn->closed_handles < 2) {
        return;
    }
    list_remove(&conn->all);
    server->stats.sockets--;
    transport_fini(&conn->transport);
    conn_output_fini(conn);
    free(conn);
    server_handle_closed(server);
}

void conn_begin(struct conn *conn)
{
    conn->session = conn->server->config.accepted(conn->server->config.ctx, conn);
    if (conn->session != NULL && conn->codec != NULL) {
        conn->codec_state = conn->codec->open(conn->session);
        conn->unencoded = conn->output.bytes; /* the owner may have refused the client already */
        conn->output.bytes = (struct resp_buffer){0};
    }
    if (conn->session == NULL || (conn->codec != NULL && conn->codec_state == NULL)) {
        conn_close(conn, "refused");
    }
}

/* Allocates a connection on this port. Returns NULL if memory is exhausted. */
static struct conn *conn_new(struct server *server, struct server_port *port)
{
    struct conn *conn = aligned_alloc(_Alignof(struct conn), sizeof(*conn));
    if (conn == NULL) {
        return NULL;
    }
    memset(conn, 0, sizeof(*conn));
    conn->reader = resp_reader_new(&server->config.limits);
    if (conn->reader == NULL) {
        goto err_after_alloc;
    }
    if (!transport_init(&conn->transport, server->transports, port->keys, port->takes_plain)) {
        goto err_after_reader;
    }
    if (handle_init(server->config.loop, port, &conn->tcp) != 0) {
        goto err_after_transport;
    }
    conn->tcp.data = conn;
    conn->server = server;
    conn->codec = port->codec;
    list_init(&conn->ready);
    list_init(&conn->dirty);
    list_init(&conn->handshaking);
    list_init(&conn->intake);
    list_init(&conn->yielding);
    list_push(&server->conns, &conn->all);
    server->stats.sockets++;
    server->handles++;
    conn->id = server->next_id++;
    conn->created_ms = uv_now(server->config.loop);
    return conn;

err_after_transport:
    transport_fini(&conn->transport);
err_after_reader:
    resp_reader_free(conn->reader);
err_after_alloc:
    free(conn);
    return NULL;
}

void conn_yield(struct conn *conn)
{
    if (conn->carrier == NULL && conn->state == CONN_OPEN && conn->admission == CONN_REGULAR &&
        list_empty(&conn->yielding)) {
        list_push(&conn->server->yielding, &conn->yielding);
    }
}

void conn_accept(struct server *server, struct server_port *port, int fd)
{
    if (server->n_regular >= server->config.clients_max && !list_empty(&server->yielding)) {
        conn_close(LIST_OWNER(server->yielding.next, struct conn, yielding), "client closed connection");
    }
    const bool is_regular = server->n_regular < server->config.clients_max;
    const bool has_space = (is_regular || conn_reserve_has_space(server)) && !conn_kernel_refuses(server, port);
    struct conn *conn = has_space ? conn_new(server, port) : NULL;
    if (conn == NULL) {
        conn_refuse(server, port, fd);
        return;
    }
    if (is_regular) {
        server->n_regular++;
        server->stats.current++;
    } else {
        conn_reserve_enter(conn);
    }
    if (handle_open(port, &conn->tcp, fd) != 0) {
        (void)close(fd);
        conn_close(conn, "accept failed");
        return;
    }
    server->stats.accepted += is_regular;
    conn_kernel_begin(conn, fd);
    if (!listener_is_unix(&port->listener)) {
        socket_options(&conn->tcp, server->config.tcp_keepalive_s);
        socket_peer_name(&conn->tcp, conn->peer_name);
        socket_local_name(&conn->tcp, conn->local_name);
    }
    if (server->config.threads > 0) {
        conn_sweep_start(server);
    }
    transport_open(&conn->transport, conn_fd(conn));
    if (conn->state == CONN_OPEN && port->takes_plain) {
        conn_begin(conn);
    } else if (conn->state == CONN_OPEN) {
        conn_handshake_begin(conn);
    }
    conn_count(conn);
}

/* --- Close ------------------------------------------------------------------------------------------------------ */

static void close_carried(struct conn *conn)
{
    conn->carrier->is_closed = true;
    conn->carrier->wake(conn->carrier);
}

void conn_close(struct conn *conn, const char *why)
{
    if (conn->carrier != NULL) {
        close_carried(conn);
        return;
    }
    if (conn->state == CONN_CLOSING) {
        return;
    }
    conn->state = CONN_CLOSING;
    conn->why = why;
    conn_kernel_end(conn);
    if (conn->admission == CONN_REGULAR) {
        conn->server->n_regular--;
        conn->server->stats.current--;
    } else {
        conn_reserve_leave(conn);
    }
    list_move(&conn->server->departing, &conn->ready);
    conn->server->departing_bytes += conn->counted;
    list_remove(&conn->dirty);
    list_remove(&conn->yielding);
    conn_handshake_end(conn);
    conn_intake_leave(conn);
    conn_output_uncount(conn);
    conn_count(conn);
    uv_idle_init(conn->server->config.loop, &conn->farewell);
    conn->farewell.data = conn;
    uv_close((uv_handle_t *)&conn->farewell, conn_closed_cb);
    transport_close(&conn->transport);
}

bool conn_is_closing(const struct conn *conn)
{
    return conn->carrier != NULL ? conn->carrier->is_closed : conn->state == CONN_CLOSING;
}

void conn_close_socket(struct conn *conn)
{
    assert(conn->state == CONN_CLOSING);
    uv_close((uv_handle_t *)&conn->tcp, conn_closed_cb);
}

void conn_close_after_write(struct conn *conn)
{
    if (conn->carrier != NULL) {
        close_carried(conn);
        return;
    }
    if (conn->state != CONN_OPEN) {
        return;
    }
    if (conn->is_lost) {
        conn_close(conn, "client closed connection");
        return;
    }
    conn->state = CONN_DRAINING;
    conn->why = "closed after the last reply";
    conn_reserve_reject(conn);
    list_remove(&conn->ready);
    conn_read_on(conn);      /* to discard further input */
    (void)conn_output(conn); /* schedules conn_flush, which closes the connection when all is written */
}

/* --- Metrics ---------------------------------------------------------------------------------------------------- */

uint64_t conn_id(const struct conn *conn)
{
    return conn->id;
}

const char *conn_peer_name(const struct conn *conn)
{
    return conn->tcp.type != UV_NAMED_PIPE ? conn->peer_name : conn->server->unix_name;
}

const char *conn_local_name(const struct conn *conn)
{
    return conn->tcp.type != UV_NAMED_PIPE ? conn->local_name : conn->server->unix_name;
}

int conn_fd(const struct conn *conn)
{
    uv_os_fd_t fd = -1;
    if (conn->carrier != NULL || uv_fileno((const uv_handle_t *)&conn->tcp, &fd) != 0) {
        return -1;
    }
    return fd;
}

bool conn_has_hung_up(const struct conn *conn)
{
    struct pollfd socket = {.fd = conn_fd(conn), .events = POLLRDHUP};
    if (conn->carrier != NULL) {
        return conn->carrier->is_closed;
    }
    return conn->state == CONN_CLOSING || poll(&socket, 1, 0) > 0;
}

bool conn_is_broken(const struct conn *conn)
{
    struct pollfd socket = {.fd = conn_fd(conn)};

    return socket.fd >= 0 && conn->state == CONN_OPEN && poll(&socket, 1, 0) > 0;
}

size_t conn_query_bytes(const struct conn *conn)
{
    return resp_reader_buffered(conn->reader);
}

uint64_t conn_created_ms(const struct conn *conn)
{
    return conn->created_ms;
}
