/* The kernel's buffers of connections, for an owner whose memory limit counts them (server_limit_sockets).
 *
 * Input arrives whether or not the process runs, so only the size of its buffers can bound it. Each connection gets a
 * size that falls with the number of connections before it, so that the sum hardly grows with that number.
 *
 * Output grows only by the server's own calls. The owner learns of them at checkpoints, measures, and closes the
 * connections that hold most. */
#include "net/conn.h"

#include "base/number.h"

/* A connection gets 1/(SHARES * (n + EARLY_SOCKETS)) of the memory if there are n others. Those in a listener's backlog
 * are not counted yet, so the first ones must not get much more than later ones. */
#define SHARES 8u
#define EARLY_SOCKETS 128u
#define BUFFER_BYTES_MIN 4096u
/* Linux may allow no fixed size from here on, so such buffers grow as it likes. The owner's measurements bound them. */
#define BUFFER_BYTES_MAX (512u * 1024)
#define UNREPORTED_BYTES_MAX (128u * 1024)
#define PROBE_INTERVAL_NS ((uint64_t)10 * 1000 * 1000)

static void size_ports(struct server *server)
{
    const uint64_t share = server->socket_memory_bytes / SHARES / (server->stats.sockets + EARLY_SOCKETS);
    const bool is_fixed = server->socket_memory_bytes != 0 && share < BUFFER_BYTES_MAX;
    const unsigned bytes =
        is_fixed ? (unsigned)max_u64(share, BUFFER_BYTES_MIN) / BUFFER_BYTES_MIN * BUFFER_BYTES_MIN : 0;

    for (struct server_port *port = server->ports; port != NULL; port = port->next) {
        listener_limit_buffers(&port->listener, bytes);
    }
}

void server_limit_sockets(struct server *server, uint64_t bytes)
{
    server->socket_memory_bytes = bytes;
    size_ports(server);
}

void conn_kernel_begin(struct conn *conn, int fd)
{
    if (conn->server->socket_memory_bytes != 0) {
        conn->receive_bytes = socket_receive_bytes(fd);
        conn->server->stats.receive_bytes += conn->receive_bytes;
        size_ports(conn->server);
    }
}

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

void conn_abort(struct conn *conn, const char *why)
{
    if (conn->server->socket_memory_bytes != 0 && conn->carrier == NULL && conn->state != CONN_CLOSING) {
        socket_reset(conn_fd(conn));
    }
    conn_close(conn, why);
}
