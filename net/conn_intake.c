/* Backpressure for large input. A connection that has buffered CONN_LARGE_BYTES joins a queue, and is read further only
 * as far as memory was granted to it. Meanwhile TCP holds its client back.
 *
 * Half-read requests can't deadlock: the head of the queue needs no grant, but may have to wait for requests that the
 * owner has. A connection whose client is slow loses its place and its grant, and joins the end when it sends again.
 * The memory that these two rules let in is bounded by the owner's `crowded` callback. */
#include "net/conn.h"

/* Limit of one grant of memory, since a client can announce any length at no cost. */
#define GRANT_BYTES_MAX ((size_t)16 * 1024 * 1024)
/* A client counts as slow if it takes STRIDE_MS to send STRIDE_BYTES of input. */
#define STRIDE_MS 500u
#define STRIDE_BYTES ((size_t)4 * 1024 * 1024)

static size_t unused_grant(const struct conn *conn)
{
    const size_t buffered = resp_reader_buffered(conn->reader);
    return conn->granted > buffered ? conn->granted - buffered : 0;
}

/* Input takes at most half of the clients' memory, so that replies don't push them above the limit. */
static bool has_memory(const struct server *server, size_t bytes)
{
    const struct server_config *config = &server->config;
    const uint64_t all = server->granted_bytes + bytes;
    return server->stats.memory + all <= config->memory_bytes_max / 2 &&
           (config->reserve == NULL || config->reserve(config->flushed_ctx, all));
}

/* Try to grant memory for the rest of a long argument, or for as many bytes again as are buffered. */
static bool grant(struct conn *conn)
{
    struct server *server = conn->server;
    const size_t buffered = resp_reader_buffered(conn->reader), missing = resp_reader_missing(conn->reader);
    const size_t wanted = missing > 0 ? missing + CONN_LARGE_BYTES : buffered;
    const size_t bytes = wanted < GRANT_BYTES_MAX ? wanted : GRANT_BYTES_MAX;
    const bool is_exempt = server->intake.next == &conn->intake &&
                           (server->config.is_over_budget == NULL || !server->config.is_over_budget(conn->session));
    if (!is_exempt && !has_memory(server, bytes)) {
        return false;
    }
    conn->granted = buffered + bytes;
    server->granted_bytes += bytes;
    return true;
}

static void set_waiting(struct conn *conn, bool waits)
{
    conn->server->stats.waiting = conn->server->stats.waiting - conn->waits_memory + waits;
    conn->waits_memory = waits;
}

bool conn_intake_allows(struct conn *conn)
{
    struct server *server = conn->server;
    const size_t buffered = resp_reader_buffered(conn->reader);
    if (list_empty(&conn->intake) || conn->waits_memory || buffered >= conn->stride_end) {
        conn->stride_ms = uv_now(server->config.loop);
        conn->stride_end = buffered + STRIDE_BYTES;
    }
    if (list_empty(&conn->intake)) {
        server->granted_bytes = list_empty(&server->intake) ? 0 : server->granted_bytes;
        list_push(&server->intake, &conn->intake);
        conn_sweep_start(server);
    }
    set_waiting(conn, unused_grant(conn) == 0 && !grant(conn));
    return !conn->waits_memory;
}

void conn_intake_leave(struct conn *conn)
{
    if (list_empty(&conn->intake)) {
        return;
    }
    list_remove(&conn->intake);
    set_waiting(conn, false);
    conn->granted = 0;
    iteration_schedule(&conn->server->iteration);
}

static void drop_finished(struct server *server)
{
    const uint64_t now = uv_now(server->config.loop);
    server->granted_bytes = 0;
    for (struct list *l = server->intake.next, *next; l != &server->intake; l = next) {
        struct conn *conn = LIST_OWNER(l, struct conn, intake);
        next = l->next;
        if (conn->state != CONN_OPEN || resp_reader_buffered(conn->reader) < CONN_LARGE_BYTES ||
            (!conn->waits_memory && now - conn->stride_ms >= STRIDE_MS)) {
            conn_intake_leave(conn);
        }
        server->granted_bytes += unused_grant(conn);
    }
}

void conn_intake_advance(struct server *server)
{
    drop_finished(server);
    for (struct list *l = server->intake.next; l != &server->intake; l = l->next) {
        struct conn *conn = LIST_OWNER(l, struct conn, intake);
        if (!conn->waits_memory) {
            continue;
        }
        if (!conn_intake_allows(conn)) {
            return;
        }
        conn_make_ready(conn); /* reading continues in the next iteration */
    }
}
