/* Writing replies to a client.
 *
 * Replies of one loop turn gather in `output`, and one system call writes them at the end of the turn. If the socket
 * does not take all of them, the buffer becomes `writing`, and uv_write sends the rest. The next replies gather in a
 * new `output`, so no byte is copied. Empty buffers go back to the server, so a connection without output holds
 * none. */
#include "net/conn.h"

#include <assert.h>
#include <string.h>

/* Above this size output is written before the turn ends. */
#define FLUSH_EARLY_BYTES (256u * 1024)
#define SPARE_BYTES_MAX (16u * 1024)

static void output_take_spare(struct conn *conn)
{
    struct server *server = conn->server;
    if (conn->output.data != NULL || server->n_spare == 0)
        return;
    conn->output = server->spare[--server->n_spare];
}

static void buffer_give_back(struct server *server, struct resp_buffer *buffer)
{
    if (buffer->data == NULL || buffer->capacity > SPARE_BYTES_MAX || server->n_spare == SERVER_SPARE_OUTPUTS) {
        resp_buffer_fini(buffer);
        return;
    }
    resp_buffer_clear(buffer);
    server->spare[server->n_spare++] = *buffer;
    resp_buffer_init(buffer);
}

void conn_output_fini(struct conn *conn)
{
    resp_buffer_fini(&conn->output);
    resp_buffer_fini(&conn->writing);
}

void conn_writing_done(struct conn *conn)
{
    buffer_give_back(conn->server, &conn->writing);
}

size_t conn_output_bytes(const struct conn *conn)
{
    return conn->output.len - conn->splices.output_sent + conn->splices.bytes + conn_tls_unsealed(conn) +
           conn->tcp.write_queue_size;
}

bool conn_try_write(struct conn *conn, const uv_buf_t *pieces, unsigned n, size_t *written)
{
    const int status = uv_try_write((uv_stream_t *)&conn->tcp, pieces, n);
    if (status < 0 && status != UV_EAGAIN) {
        conn_close(conn, uv_strerror(status));
        return false;
    }
    *written = status > 0 ? (size_t)status : 0;
    conn->server->stats.bytes_out += *written;
    return true;
}

void conn_writing_start(struct conn *conn, size_t offset)
{
    assert(!conn->write_busy);
    conn->server->stats.bytes_out += conn->writing.len - offset;
    uv_buf_t buf = uv_buf_init(conn->writing.data + offset, (unsigned)(conn->writing.len - offset));
    int status = uv_write(&conn->write, (uv_stream_t *)&conn->tcp, &buf, 1, conn_write_cb);
    if (status != 0) {
        conn_close(conn, uv_strerror(status));
        return;
    }
    conn->write_busy = true;
}

/* True if the connection was closed. */
static bool output_limit_check(struct conn *conn)
{
    struct server *server = conn->server;
    if (conn->output.failed && !conn->output.full) {
        conn_close(conn, "out of memory");
        return true;
    }
    if (!conn->output.full && conn_output_bytes(conn) <= server->config.output_bytes_max)
        return false;
    server->stats.output_limit_closed++;
    conn_close(conn, "output buffer limit reached");
    return true;
}

/* Write what the socket takes now, and have uv_write send the rest. */
static void output_write(struct conn *conn)
{
    struct resp_buffer *output = &conn->output;
    assert(!conn->write_busy);
    if (conn->tls != NULL) {
        conn->writing = *output;
        resp_buffer_init(output);
        conn_tls_send(conn);
        return;
    }
    const size_t len = output->len < CONN_WRITE_BYTES_MAX ? output->len : CONN_WRITE_BYTES_MAX;
    uv_buf_t buf = uv_buf_init(output->data, (unsigned)len);
    size_t written;
    if (!conn_try_write(conn, &buf, 1, &written))
        return;
    if (written == output->len) {
        buffer_give_back(conn->server, output);
        return;
    }
    if (output->len - written > conn->server->config.output_bytes_max) {
        output_limit_check(conn);
        return;
    }
    conn->writing = *output;
    resp_buffer_init(output);
    conn_writing_start(conn, written);
}

/* Have the output looked at when the turn ends. False: it will be, anyway. */
static bool mark_dirty(struct conn *conn)
{
    if (!list_empty(&conn->dirty))
        return false;
    list_push(&conn->server->dirty, &conn->dirty);
    turn_wake(&conn->server->turn);
    return true;
}

void conn_flush(struct conn *conn)
{
    if (conn->state == CONN_CLOSING || output_limit_check(conn) || conn->held)
        return;
    if (!conn->write_busy && conn->splices.bytes > 0)
        conn_shared_send(conn);
    else if (!conn->write_busy && conn->output.len > 0)
        output_write(conn);
    else if (!conn->write_busy)
        buffer_give_back(conn->server, &conn->output);
    if (conn->write_busy)
        conn_read_on(conn); /* the session may wait for the client now */
    if (conn->state == CONN_CLOSING || conn->write_busy)
        return;
    if (conn->splices.bytes > 0 || conn->output.len > 0 || conn->output.data != NULL)
        (void)mark_dirty(conn); /* the rest behind shared bytes, or a buffer to give back */
    else if (conn->state == CONN_DRAINING)
        conn_linger(conn);
    else
        conn_unblock(conn);
}

void conn_write_cb(uv_write_t *req, int status)
{
    struct conn *conn = LIST_OWNER(req, struct conn, write);
    conn->write_busy = false;
    if (conn->tls == NULL)
        conn_writing_done(conn);
    if (conn->state == CONN_CLOSING)
        return;
    if (status != 0) {
        conn_close(conn, uv_strerror(status));
        return;
    }
    if (conn->tls != NULL)
        conn_tls_send(conn);
    if (conn->splices.bytes > 0 && conn->state != CONN_CLOSING)
        (void)mark_dirty(conn); /* many sockets may have room at once, and the end of the turn has a bound */
    else
        conn_flush(conn);
    conn_count(conn);
}

void conn_hold(struct conn *conn)
{
    conn->held = true;
    conn->output.max = conn->server->config.output_bytes_max;
    if (conn->state != CONN_CLOSING)
        (void)mark_dirty(conn);
}

void conn_let_go(struct conn *conn)
{
    conn->held = false;
    conn->output.max = 0;
    if (conn->state != CONN_CLOSING)
        (void)mark_dirty(conn);
}

struct resp_buffer *conn_output(struct conn *conn)
{
    if (conn->state == CONN_CLOSING) {
        resp_buffer_clear(&conn->output); /* nobody will read it */
        return &conn->output;
    }
    if (mark_dirty(conn)) {
        output_take_spare(conn);
        return &conn->output;
    }
    if (conn->output.len >= FLUSH_EARLY_BYTES && !conn->held && !output_limit_check(conn) && !conn->write_busy &&
        conn->splices.bytes == 0) {
        output_write(conn);
        output_take_spare(conn);
    }
    return &conn->output;
}

void conn_write(struct conn *conn, const void *data, size_t len)
{
    resp_buffer_append(conn_output(conn), data, len);
}
