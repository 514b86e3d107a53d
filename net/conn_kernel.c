/* The kernel's buffers of connections, for an owner whose memory limit counts them (server_limit_sockets).
 *
 * Input arrives whether or not the process runs, so only the size of its buffers can bound it. A connection begins with
 * a size that falls with the number of connections before it. The buffer of a connection that sends much then grows,
 * up to an allowance.
 *
 * Output grows only by the server's own calls. The owner learns of them at checkpoints, measures, and closes the
 * connections that hold most. What a closed connection has not sent stays in the kernel, where nobody can free it. So
 * while the kernel holds too much, such connections linger, and are then reset. */
#include "net/conn.h"

#include "base/number.h"

/* A connection begins with 1/(SHARES * (n + EARLY_SOCKETS)) of the memory if there are n others. Those in a listener's
 * backlog are not counted yet, so the first ones must not get much more than later ones. */
#define SHARES 4u
#define EARLY_SOCKETS 128u
#define BUFFER_BYTES_MIN 4096u
/* A connection's buffer may grow to this part of what all have left unused. */
#define UNUSED_PART 32u
/* Above this size the kernel enlarges a buffer, and may go beyond the allowance. A smaller buffer must not be cut back:
 * its sender would wait for the larger window that it has once seen. */
#define TUNED_BYTES_MIN ((uint64_t)2 * SOCKET_USUAL_BYTES)
#define UNREPORTED_BYTES_MAX (128u * 1024)
#define PROBE_INTERVAL_NS ((uint64_t)10 * 1000 * 1000)

static unsigned first_bytes(const struct server *server)
{
    const uint64_t share = server->socket_memory_bytes / SHARES / (server->stats.sockets + EARLY_SOCKETS);

    return server->socket_memory_bytes != 0 ? (unsigned)min_u64(max_u64(share, BUFFER_BYTES_MIN), INT32_MAX) & ~1023u
                                            : 0;
}

static void size_ports(struct server *server)
{
    for (struct server_port *port = server->ports; port != NULL; port = port->next) {
        listener_limit_buffers(&port->listener, first_bytes(server));
    }
}

void server_limit_sockets(struct server *server, uint64_t bytes, uint64_t used_bytes)
{
    server->socket_memory_bytes = bytes;
    server->socket_used_bytes = bytes != 0 ? used_bytes : 0;
    size_ports(server);
}

/* --- Input ------------------------------------------------------------------------------------------------------ */

static void set_receive_bytes(struct conn *conn, unsigned bytes)
{
    conn->server->stats.receive_bytes += (uint64_t)bytes - conn->receive_bytes;
    conn->receive_bytes = bytes;
}

/* The output of a Unix socket waits in the client's queue, where not even a reset frees it. */
bool conn_kernel_refuses(const struct server *server, const struct server_port *port)
{
    return listener_is_unix(&port->listener) && server->socket_used_bytes > 2 * server->socket_memory_bytes;
}

void conn_kernel_begin(struct conn *conn, int fd)
{
    struct server *server = conn->server;

    if (server->socket_memory_bytes == 0) {
        return;
    }
    if (conn->tcp.type == UV_NAMED_PIPE) {
        socket_limit_send(fd, first_bytes(server));
    } else {
        socket_fix_receive(fd, true);
        set_receive_bytes(conn, socket_receive_bytes(fd));
    }
    size_ports(server);
}

static void resize(struct conn *conn, bool is_filled)
{
    const struct server *server = conn->server;
    const uint64_t unused = saturating_sub(server->socket_memory_bytes, server->stats.receive_bytes);
    const uint64_t allowance = min_u64(max_u64(unused / UNUSED_PART, conn->receive_bytes), INT32_MAX);
    const uint64_t bytes = socket_receive_bytes(conn_fd(conn));
    const uint64_t wanted = is_filled && bytes < TUNED_BYTES_MIN ? min_u64(4 * bytes, TUNED_BYTES_MIN) : bytes;

    if (min_u64(wanted, allowance) != bytes) {
        socket_set_receive_bytes(conn_fd(conn), (unsigned)min_u64(wanted, allowance));
    }
    socket_fix_receive(conn_fd(conn), wanted < TUNED_BYTES_MIN || wanted >= allowance);
    set_receive_bytes(conn, socket_receive_bytes(conn_fd(conn)));
}

void conn_kernel_input(struct conn *conn, size_t len)
{
    conn->unsized_bytes += (unsigned)len;
    if (conn->receive_bytes != 0 && conn->unsized_bytes >= conn->receive_bytes / 4 && conn->state == CONN_OPEN) {
        conn->unsized_bytes = 0;
        resize(conn, max_u64(len, resp_reader_buffered(conn->reader)) >= conn->receive_bytes / 8);
    }
}

/* --- Output ----------------------------------------------------------------------------------------------------- */

void conn_kernel_report(struct server *server)
{
    const uint64_t bytes = server->stats.bytes_in + server->stats.bytes_out - server->reported_bytes;

    if (bytes >= UNREPORTED_BYTES_MAX) {
        server->reported_bytes += bytes;
        server_checkpoint(server, bytes);
    }
}

void server_probe_sockets(struct server *server)
{
    if (server->socket_memory_bytes == 0 || uv_hrtime() < server->probe_due_ns) {
        return;
    }
    for (struct list *l = server->conns.next; l != &server->conns; l = l->next) {
        struct conn *conn = LIST_OWNER(l, struct conn, all);
        conn->kernel_bytes = conn->state != CONN_CLOSING ? socket_buffered(conn_fd(conn)) : 0;
    }
    server->probe_due_ns = uv_hrtime() + PROBE_INTERVAL_NS;
}

/* --- The end ---------------------------------------------------------------------------------------------------- */

bool conn_kernel_would_keep(const struct conn *conn)
{
    const struct server *server = conn->server;

    return server->socket_used_bytes > server->socket_memory_bytes && !server->closing &&
           socket_has_unsent(conn_fd(conn));
}

void conn_kernel_end(struct conn *conn)
{
    if (conn_kernel_would_keep(conn)) {
        socket_reset(conn_fd(conn));
    }
    conn->kernel_bytes = 0;
    set_receive_bytes(conn, 0);
}

void conn_abort(struct conn *conn, const char *why)
{
    if (conn->server->socket_memory_bytes != 0 && conn->carrier == NULL && conn->state != CONN_CLOSING) {
        socket_reset(conn_fd(conn));
    }
    conn_close(conn, why);
}
