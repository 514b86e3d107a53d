/* The kernel's buffers of connections, for an owner whose memory limit counts them (server_limit_sockets).
 *
 * Input arrives whether or not the process runs, so only the size of its buffers can bound it. A connection begins with
 * a size that falls with the number of connections before it. The buffer of a connection that sends much then grows,
 * from a pool that all share. It never shrinks: the client could still fill the window that it was offered, or would
 * wait for one as large.
 *
 * Output grows only by the server's own calls. The owner learns of them at checkpoints, measures, and closes the
 * connections that hold most. What a closed connection has not sent stays in the kernel, where nobody can free it. So
 * while the kernel holds too much, such connections linger, and are then reset. */
#include "net/conn.h"

#include <unistd.h>

#include "base/number.h"

/* A connection begins with 1/(SHARES * (n + EARLY_SOCKETS)) of the memory if there are n others. Those in a listener's
 * backlog are not counted yet, so the first ones must not get much more than later ones. */
#define SHARES 8u
#define EARLY_SOCKETS 128u
#define BUFFER_BYTES_MIN 4096u
/* All buffers may grow by this part of the memory for sockets, and each by a part of what the others have left. */
#define GROWTH_PART 2u
#define NEAR_PART 32u
#define FAR_PART 8u
/* A buffer grows if a quarter of its size arrives within this time. */
#define BURST_MS 50u
/* A client with a shorter round trip needs no larger buffer. */
#define FAR_US 2000u
#define NEAR_BYTES_MAX ((uint64_t)2 * SOCKET_USUAL_BYTES)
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

/* --- Input ------------------------------------------------------------------------------------------------------ */

static bool is_unix(const struct conn *conn)
{
    return conn->tcp.type == UV_NAMED_PIPE;
}

/* A buffer may be charged a page too much. */
static uint64_t charge_of(const struct conn *conn)
{
    return conn->buffer_bytes + (conn->buffer_bytes != 0 && !is_unix(conn) ? (uint64_t)getpagesize() : 0);
}

static void set_buffer_bytes(struct conn *conn, unsigned bytes)
{
    const uint64_t before = charge_of(conn);

    conn->buffer_bytes = bytes;
    conn->server->stats.promised_bytes += charge_of(conn) - before;
    conn->server->unix_bytes += is_unix(conn) ? charge_of(conn) - before : 0;
}

/* The output of a Unix socket waits in the client's queue, where not even a reset frees it. */
bool conn_kernel_refuses(const struct server *server, const struct server_port *port)
{
    return listener_is_unix(&port->listener) && server->socket_memory_bytes != 0 &&
           server->socket_used_bytes + server->unix_bytes > 2 * server->socket_memory_bytes;
}

static void fix_buffer(struct conn *conn, int fd)
{
    if (is_unix(conn)) {
        socket_limit_send(fd, first_bytes(conn->server));
        /* The last write may go beyond the size. */
        set_buffer_bytes(conn, 2 * (unsigned)min_u64(first_bytes(conn->server), SOCKET_USUAL_BYTES));
    } else {
        socket_fix_receive(fd);
        set_buffer_bytes(conn, socket_receive_bytes(fd));
    }
}

void conn_kernel_begin(struct conn *conn, int fd)
{
    if (conn->server->socket_memory_bytes != 0) {
        fix_buffer(conn, fd);
        size_ports(conn->server);
    }
}

/* Connections that are older than the limit count with a usual buffer. A few tuned ones could exceed the whole memory,
 * so they do shrink. What their clients then send in excess is dropped, and sent again. */
static void begin_limit(struct server *server)
{
    server->tuned_bytes_max = socket_tuned_bytes_max();
    for (struct list *l = server->conns.next; l != &server->conns; l = l->next) {
        struct conn *conn = LIST_OWNER(l, struct conn, all);
        if (conn->buffer_bytes == 0 && conn->state != CONN_CLOSING && conn_fd(conn) >= 0) {
            if (!is_unix(conn) && socket_receive_bytes(conn_fd(conn)) > SOCKET_USUAL_BYTES) {
                socket_set_receive_bytes(conn_fd(conn), SOCKET_USUAL_BYTES);
            }
            fix_buffer(conn, conn_fd(conn));
        }
    }
}

void server_limit_sockets(struct server *server, uint64_t bytes, uint64_t used_bytes)
{
    const bool begins = bytes != 0 && server->socket_memory_bytes == 0;

    server->socket_memory_bytes = bytes;
    server->socket_used_bytes = bytes != 0 ? used_bytes : 0;
    if (begins) {
        begin_limit(server);
    }
    size_ports(server);
}

static void count_growth(struct conn *conn, unsigned bytes)
{
    const unsigned more = (unsigned)saturating_sub(bytes, conn->buffer_bytes);

    conn->grown_bytes += more;
    conn->server->grown_bytes += more;
    set_buffer_bytes(conn, bytes);
}

/* Only the kernel can make a buffer very large, and then it can't be stopped. So the buffer counts with the largest
 * size from then on. The kernel does not enlarge one that is much smaller than usual. */
static void hand_over(struct conn *conn, uint64_t spare_bytes)
{
    const unsigned most = conn->buffer_bytes >= SOCKET_USUAL_BYTES ? conn->server->tuned_bytes_max : 0;

    if (most > conn->buffer_bytes && most <= spare_bytes && socket_unfix_receive(conn_fd(conn))) {
        conn->is_tuned = true;
        count_growth(conn, most);
    }
}

static void grow(struct conn *conn)
{
    const uint64_t pool = conn->server->socket_memory_bytes / GROWTH_PART;
    const uint64_t unused = saturating_sub(pool, conn->server->grown_bytes);
    const bool is_far = socket_round_trip_us(conn_fd(conn)) >= FAR_US;
    const uint64_t most = is_far ? min_u64(unused / FAR_PART, INT32_MAX) : min_u64(unused / NEAR_PART, NEAR_BYTES_MAX);
    const uint64_t bytes = min_u64((uint64_t)4 * conn->buffer_bytes, most);

    if (bytes > conn->buffer_bytes) {
        socket_set_receive_bytes(conn_fd(conn), (unsigned)bytes);
        count_growth(conn, socket_receive_bytes(conn_fd(conn)));
    }
    if (is_far && unused > pool / 2) {
        hand_over(conn, unused - pool / 2);
    }
}

void conn_kernel_input(struct conn *conn, size_t len)
{
    const unsigned now_ms = (unsigned)uv_now(conn->server->config.loop);

    if (conn->buffer_bytes == 0 || conn->is_tuned || is_unix(conn) || conn->state != CONN_OPEN) {
        return;
    }
    if (now_ms - conn->burst_ms > BURST_MS) {
        conn->burst_ms = now_ms;
        conn->burst_bytes = 0;
    }
    conn->burst_bytes += (unsigned)len;
    if (conn->burst_bytes >= conn->buffer_bytes / 4) {
        conn->burst_bytes = 0;
        grow(conn);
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

uint64_t server_probe_sockets(struct server *server)
{
    if (server->socket_memory_bytes == 0 || uv_hrtime() < server->probe_due_ns) {
        return server->probed_bytes;
    }
    server->probed_bytes = 0;
    for (struct list *l = server->conns.next; l != &server->conns; l = l->next) {
        struct conn *conn = LIST_OWNER(l, struct conn, all);
        const struct socket_queues held =
            conn->state != CONN_CLOSING ? socket_buffered(conn_fd(conn)) : (struct socket_queues){0};
        conn->kernel_bytes = held.input + held.output;
        server->probed_bytes += min_u64(is_unix(conn) ? held.output : held.input, charge_of(conn));
    }
    server->probe_due_ns = uv_hrtime() + PROBE_INTERVAL_NS;
    return server->probed_bytes;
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
    conn->server->grown_bytes -= conn->grown_bytes;
    conn->kernel_bytes = conn->grown_bytes = 0;
    set_buffer_bytes(conn, 0);
}

void conn_abort(struct conn *conn, const char *why)
{
    if (conn->server->socket_memory_bytes != 0 && conn->carrier == NULL && conn->state != CONN_CLOSING) {
        socket_reset(conn_fd(conn));
    }
    conn_close(conn, why);
}
