/* Tracks connections while their transports perform the TLS handshake. A connection gets a session when its handshake
 * is complete. At most HANDSHAKE_MAX handshakes run at a time, each for at most HANDSHAKE_MS. */
#include "net/conn.h"

#define HANDSHAKE_MAX 256u
#define HANDSHAKE_MS 10000u

static struct conn *oldest(const struct server *server)
{
    return LIST_OWNER(server->handshaking.next, struct conn, handshaking);
}

void conn_handshake_begin(struct conn *conn)
{
    struct server *server = conn->server;
    if (server->n_handshake == HANDSHAKE_MAX) {
        conn_close(oldest(server), "too many TLS handshakes");
    }
    list_push(&server->handshaking, &conn->handshaking);
    server->n_handshake++;
    conn_sweep_start(server);
    conn_count(conn);
}

void conn_handshake_end(struct conn *conn)
{
    if (list_empty(&conn->handshaking)) {
        return;
    }
    list_remove(&conn->handshaking);
    conn->server->n_handshake--;
}

static void notify_owner(const struct conn *conn, const char *why)
{
    const struct server_config *config = &conn->server->config;
    if (config->tls_failed != NULL) {
        config->tls_failed(config->ctx, conn->peer_name, why);
    }
}

/* Refuse a client that does not speak TLS, with an error in plain text. */
void conn_refuse_plain(struct conn *conn)
{
    static const char text[] = "ERR this port speaks TLS, and you don't: connect with TLS, or to a port without it. "
                               "lockstep takes --cacert";
    if (conn->state != CONN_OPEN) {
        return;
    }
    notify_owner(conn, "the client does not speak TLS");
    conn_handshake_end(conn);
    conn->refused_request = true;
    resp_write_error(conn_output(conn), text, sizeof(text) - 1);
    conn_close_after_write(conn);
}

void conn_tls_failed(struct conn *conn, const char *why)
{
    if (conn->state == CONN_LINGERING) {
        return; /* the transport has been ended, and `why` is gone */
    }
    notify_owner(conn, why);
    if (list_empty(&conn->handshaking)) {
        conn_close(conn, "TLS failed");
        return;
    }
    /* A client may send its first requests before it learns that the handshake has failed. */
    conn_handshake_end(conn);
    conn->refused_request = true;
    conn->why = "TLS failed";
    conn_linger(conn);
}

void conn_handshake_sweep(struct server *server)
{
    const uint64_t now = uv_now(server->config.loop);
    while (!list_empty(&server->handshaking) && now - oldest(server)->created_ms >= HANDSHAKE_MS) {
        conn_tls_failed(oldest(server), "the handshake was not complete in time");
    }
}
