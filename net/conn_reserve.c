/* Reserved connections: a few above clients_max, so that an administrator can reach a full server. The server can't
 * tell who connects, so each newcomer gets one as a *candidate*. The owner then grants it (conn_grant_reserved), or
 * closes it. Nobody can hold the reserve: a new candidate displaces the oldest candidate, and a new grant the oldest
 * grant. */
#include "net/conn.h"

#include <assert.h>

#define CANDIDATES_MAX 8u
#define GRANTS_MAX 8u
static_assert(CANDIDATES_MAX + GRANTS_MAX < SERVER_RESERVED_MAX, "displaced candidates need time to get their error");

/* The oldest reserved connection of this kind, if there are `max` of them; otherwise NULL. */
static struct conn *oldest_if_full(const struct server *server, enum conn_admission kind, unsigned max)
{
    struct conn *oldest = NULL;
    unsigned n = 0;
    for (struct list *l = server->reserved.next; l != &server->reserved; l = l->next) {
        struct conn *conn = LIST_OWNER(l, struct conn, reserved);
        if (conn->admission == kind && n++ == 0) {
            oldest = conn;
        }
    }
    return n >= max ? oldest : NULL;
}

bool conn_reserve_has_space(const struct server *server)
{
    return server->config.has_reserve && server->n_reserved < SERVER_RESERVED_MAX;
}

void conn_reserve_enter(struct conn *conn)
{
    struct server *server = conn->server;
    struct conn *displaced = oldest_if_full(server, CONN_CANDIDATE, CANDIDATES_MAX);
    if (displaced != NULL && displaced->session == NULL) { /* its TLS handshake has not ended */
        conn_close(displaced, SERVER_ERROR_FULL);
    } else if (displaced != NULL) {
        resp_write_error(conn_output(displaced), SERVER_ERROR_FULL, sizeof(SERVER_ERROR_FULL) - 1);
        conn_close_after_write(displaced);
    }
    conn->admission = CONN_CANDIDATE;
    list_push(&server->reserved, &conn->reserved);
    server->n_reserved++;
}

void conn_reserve_reject(struct conn *conn)
{
    if (conn->admission == CONN_CANDIDATE) {
        conn->admission = CONN_REJECTED;
        conn->server->stats.rejected++;
    }
}

void conn_reserve_leave(struct conn *conn)
{
    conn_reserve_reject(conn);
    list_remove(&conn->reserved);
    conn->server->n_reserved--;
    conn->server->stats.current -= conn->admission == CONN_GRANTED;
}

bool conn_is_candidate(const struct conn *conn)
{
    return conn->admission == CONN_CANDIDATE || conn->admission == CONN_REJECTED;
}

void conn_grant_reserved(struct conn *conn)
{
    struct server *server = conn->server;
    if (conn->admission != CONN_CANDIDATE) {
        return;
    }
    struct conn *displaced = oldest_if_full(server, CONN_GRANTED, GRANTS_MAX);
    if (displaced != NULL) {
        conn_close(displaced, "another administrator needs its reserved connection");
    }
    conn->admission = CONN_GRANTED;
    server->stats.accepted++;
    server->stats.current++;
}
