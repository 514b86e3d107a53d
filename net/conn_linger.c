/* The end of a connection whose client may still be sending.
 *
 * If a socket is closed while bytes lie unread, the system resets the connection, and the client may never see the last
 * reply: for instance why its request was refused. So a connection that closes after its last reply continues reading,
 * and discards what comes. When all output is written it tells the client that no more will follow, and closes when the
 * client has closed, or has sent nothing for IDLE_MS. A connection also lingers while closing would discard its output
 * (conn_kernel.c). */
#include "net/conn.h"

#include <sys/ioctl.h>

#define SWEEP_MS 250u
#define IDLE_MS 1000u
#define LINGER_MS_MAX 20000u

static bool has_unread(const struct conn *conn)
{
    int bytes = 0;
    return ioctl(conn_fd(conn), FIONREAD, &bytes) == 0 && bytes > 0;
}

static void sweep_cb(uv_timer_t *timer)
{
    struct server *server = timer->data;
    const uint64_t now = uv_now(server->config.loop);
    for (struct list *l = server->lingering.next, *next; l != &server->lingering; l = next) {
        struct conn *conn = LIST_OWNER(l, struct conn, ready);
        next = l->next;
        if ((now - conn->heard_ms >= IDLE_MS && !conn_kernel_would_keep(conn)) ||
            now - conn->linger_ms >= LINGER_MS_MAX) {
            conn_close(conn, conn->why);
        }
    }
    conn_handshake_sweep(server);
    conn_intake_advance(server);
    transports_receive(server->transports);
    if (list_empty(&server->lingering) && list_empty(&server->handshaking) && list_empty(&server->intake) &&
        (server->config.threads == 0 || list_empty(&server->conns))) {
        uv_timer_stop(timer);
    }
}

void conn_sweep_start(struct server *server)
{
    if (!uv_is_active((uv_handle_t *)&server->sweep)) {
        uv_timer_start(&server->sweep, sweep_cb, SWEEP_MS, SWEEP_MS);
    }
}

void conn_linger(struct conn *conn)
{
    struct server *server = conn->server;
    if (conn->state == CONN_LINGERING) {
        return;
    }
    transport_end(&conn->transport);
    /* Reserved connections are too few to linger. */
    const bool may_send = !conn->eof && (conn->refused_request || has_unread(conn));
    if (conn_is_candidate(conn) || (!may_send && !conn_kernel_would_keep(conn))) {
        conn_close(conn, conn->why);
        return;
    }
    conn->state = CONN_LINGERING;
    conn->linger_ms = conn->heard_ms = uv_now(server->config.loop);
    conn_sweep_start(server);
    list_push(&server->lingering, &conn->ready);
    conn_read_on(conn);
}
