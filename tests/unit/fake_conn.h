/* A connection that keeps its bytes. Only one source file per executable may include it, because its definitions
 * replace those of the library. */
#ifndef LOCKSTEP_TESTS_UNIT_FAKE_CONN_H
#define LOCKSTEP_TESTS_UNIT_FAKE_CONN_H

#include "net/resp.h"
#include "net/server.h"
#include "net/shared.h"

struct conn {
    struct resp_buffer out;
    uint64_t id;
    unsigned resumed;
    bool closing, closed;
};

struct resp_buffer *conn_output(struct conn *conn)
{
    return &conn->out;
}
void conn_write(struct conn *conn, const void *data, size_t len)
{
    resp_buffer_append(&conn->out, data, len);
}
void conn_write_bulk(struct conn *conn, struct iovec string)
{
    resp_write_bulk(conn_output(conn), string.iov_base, string.iov_len);
}
void conn_write_shared(struct conn *conn, struct shared *shared)
{
    conn_write(conn, shared->bytes.data, shared->bytes.len);
}
void conn_count(struct conn *conn)
{
    (void)conn;
}
void server_check_memory(struct server *server)
{
    (void)server;
}
void server_release_departing(struct server *server)
{
    (void)server;
}
void server_free_lost_output(struct server *server)
{
    (void)server;
}
void conn_cork(struct conn *conn)
{
    (void)conn;
}
void conn_uncork(struct conn *conn)
{
    (void)conn;
}
void conn_resume(struct conn *conn)
{
    conn->resumed++;
}
void conn_close_after_write(struct conn *conn)
{
    conn->closing = true;
}
void conn_close(struct conn *conn, const char *why)
{
    (void)why;
    conn->closed = true;
}
void conn_abort(struct conn *conn, const char *why)
{
    conn_close(conn, why);
}
uint64_t server_probe_sockets(struct server *server)
{
    (void)server;
    return 0;
}
bool conn_is_closing(const struct conn *conn)
{
    return conn->closed;
}
void conn_set_strict(struct conn *conn, bool strict)
{
    (void)conn, (void)strict;
}
bool conn_is_candidate(const struct conn *conn)
{
    (void)conn;
    return false;
}
void conn_grant_reserved(struct conn *conn)
{
    (void)conn;
}
uint64_t conn_id(const struct conn *conn)
{
    return conn->id;
}
const char *conn_peer_name(const struct conn *conn)
{
    return conn->id == 1 ? "127.0.0.1:1001" : conn->id < 100 ? "127.0.0.1:1002" : "10.0.0.1:1003";
}
const char *conn_local_name(const struct conn *conn)
{
    (void)conn;
    return "127.0.0.1:7379";
}
bool conn_has_hung_up(const struct conn *conn)
{
    (void)conn;
    return false; /* the end of its input says so */
}
void conn_yield(struct conn *conn)
{
    (void)conn;
}
bool conn_is_broken(const struct conn *conn)
{
    (void)conn;
    return false;
}
int conn_fd(const struct conn *conn)
{
    return (int)conn->id + 7;
}
size_t conn_query_bytes(const struct conn *conn)
{
    (void)conn;
    return 0;
}
size_t conn_output_bytes(const struct conn *conn)
{
    return conn->out.len;
}
size_t conn_backlog(const struct conn *conn)
{
    return conn->out.len;
}
size_t conn_memory(const struct conn *conn)
{
    return conn->out.capacity;
}
size_t conn_counted(const struct conn *conn)
{
    return conn->closed ? 0 : conn->out.capacity;
}
uint64_t conn_created_ms(const struct conn *conn)
{
    (void)conn;
    return 0;
}
void server_stats(const struct server *server, struct server_stats *stats)
{
    (void)server;
    *stats = (struct server_stats){.current = 1};
}

#endif
