/* Connections that have a carrier instead of a socket. */
#include "net/conn.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct conn *conn_new_carried(struct server *server, struct conn_carrier *carrier, const char *peer_name)
{
    struct conn *conn = aligned_alloc(_Alignof(struct conn), sizeof(*conn));
    if (conn == NULL) {
        return NULL;
    }
    memset(conn, 0, sizeof(*conn));
    conn->reader = resp_reader_new(&server->config.limits); /* the reader never gets input */
    if (conn->reader == NULL) {
        free(conn);
        return NULL;
    }
    conn->server = server;
    conn->carrier = carrier;
    conn->id = server->next_id++;
    conn->created_ms = uv_now(server->config.loop);
    (void)snprintf(conn->peer_name, sizeof(conn->peer_name), "%s", peer_name);
    return conn;
}

void conn_free_carried(struct conn *conn)
{
    conn->server->stats.memory -= conn->counted;
    resp_reader_free(conn->reader);
    free(conn);
}
