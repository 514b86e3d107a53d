/* Output that many connections share.
 *
 * A connection keeps a reference to the shared bytes, and the place in its `output` at which they belong: a splice.
 * The socket gets both from where they lie. Shared bytes are never given to uv_write, so a connection that closes can
 * let go of them at once. If the socket is full, uv_write gets a copy of the next few bytes, and its callback says when
 * there is room again. */
#include "net/conn.h"

#include <assert.h>
#include <string.h>

#include "net/shared.h"

/* Fewer bytes are copied: that is faster than to send them as a piece of their own. */
#define SHARED_BYTES_MIN 1024u
#define PIECES_MAX 64u                 /* of one system call ... */
#define WRITE_BYTES_MAX (1024u * 1024) /* ... and their bytes */
#define PROBE_BYTES 1024u
#define TLS_BYTES (64u * 1024)

struct splice {
    size_t at; /* in `output` */
    struct shared *shared;
};

static struct splice *splices_of(const struct conn *conn)
{
    return (struct splice *)(void *)conn->splices.list.data;
}

static size_t splices_end(const struct conn *conn)
{
    return conn->splices.list.len / sizeof(struct splice);
}

/* The first splice has been sent, or never will be. */
static void splice_drop(struct conn *conn)
{
    struct conn_splices *s = &conn->splices;
    struct shared *shared = splices_of(conn)[s->first++].shared;
    s->bytes -= shared->bytes.len - s->shared_sent;
    s->shared_sent = 0;
    if (--shared->queued == 0)
        conn->server->stats.memory -= shared->bytes.capacity;
    shared_release(shared);
}

void conn_shared_fini(struct conn *conn)
{
    while (conn->splices.first < splices_end(conn))
        splice_drop(conn);
    assert(conn->splices.bytes == 0);
    resp_buffer_fini(&conn->splices.list);
    conn->splices = (struct conn_splices){.first = 0};
}

void conn_write_shared(struct conn *conn, struct shared *shared)
{
    struct server *server = conn->server;
    struct resp_buffer *output = conn_output(conn);
    assert(!shared->bytes.failed);
    if (conn->state == CONN_CLOSING)
        return;
    if (shared->bytes.len < SHARED_BYTES_MIN) {
        resp_buffer_append(output, shared->bytes.data, shared->bytes.len);
        return;
    }
    const struct splice splice = {output->len, shared};
    resp_buffer_append(&conn->splices.list, &splice, sizeof(splice));
    if (conn->splices.list.failed) {
        conn_close(conn, "out of memory");
        return;
    }
    conn->splices.bytes += shared->bytes.len;
    shared->references++;
    if (shared->queued++ > 0)
        return;
    server->stats.memory += shared->bytes.capacity;
    if (server->stats.memory > server->config.memory_bytes_max)
        server->config.crowded(server->config.ctx);
}

/* The next pieces of the output, `*len` bytes at most; then `*len` is their size. Returns how many they are. */
static unsigned gather(const struct conn *conn, uv_buf_t pieces[PIECES_MAX], size_t *len)
{
    const struct splice *splice = splices_of(conn) + conn->splices.first, *end = splices_of(conn) + splices_end(conn);
    size_t at = conn->splices.output_sent, skip = conn->splices.shared_sent, left = *len;
    unsigned n = 0;
    while (n < PIECES_MAX && left > 0 && (splice < end || at < conn->output.len)) {
        const size_t until = splice < end ? splice->at : conn->output.len;
        struct iovec piece;
        if (at < until) {
            piece = (struct iovec){conn->output.data + at, until - at};
            at = until;
        } else {
            piece = (struct iovec){splice->shared->bytes.data + skip, splice->shared->bytes.len - skip};
            splice++;
            skip = 0;
        }
        pieces[n] = uv_buf_init(piece.iov_base, (unsigned)(piece.iov_len < left ? piece.iov_len : left));
        left -= pieces[n++].len;
    }
    *len -= left;
    return n;
}

/* Remove what has been sent from the output, and from the list of splices. */
static void compact(struct conn *conn)
{
    struct conn_splices *s = &conn->splices;
    struct splice *all = splices_of(conn);
    const size_t n = splices_end(conn) - s->first;
    for (size_t i = 0; i < n; i++)
        all[i] = (struct splice){all[s->first + i].at - s->output_sent, all[s->first + i].shared};
    s->list.len = n * sizeof(*all);
    s->first = 0;
    conn->output.len -= s->output_sent;
    if (conn->output.len > 0)
        memmove(conn->output.data, conn->output.data + s->output_sent, conn->output.len);
    s->output_sent = 0;
    if (n == 0)
        resp_buffer_fini(&s->list);
}

/* So many bytes of the output have been sent, or copied. */
static void consume(struct conn *conn, size_t len)
{
    struct conn_splices *s = &conn->splices;
    while (len > 0 && s->bytes > 0) {
        const struct splice *splice = &splices_of(conn)[s->first];
        const size_t own = splice->at - s->output_sent, rest = splice->shared->bytes.len - s->shared_sent;
        size_t step = own > 0 ? own : rest;
        step = step < len ? step : len;
        len -= step;
        if (own > 0) {
            s->output_sent += step;
        } else if (step == rest) {
            splice_drop(conn);
        } else {
            s->shared_sent += step;
            s->bytes -= step;
        }
    }
    s->output_sent += len;
    /* Only when that frees as much as it moves. */
    if (s->bytes == 0 || 2 * (s->output_sent + s->first * sizeof(struct splice)) >= conn->output.len + s->list.len)
        compact(conn);
}

/* Move the next bytes of the output to `writing`. False: the connection was closed. */
static bool copy_next(struct conn *conn, size_t len)
{
    uv_buf_t pieces[PIECES_MAX];
    const unsigned n = gather(conn, pieces, &len);
    assert(conn->writing.len == 0);
    for (unsigned i = 0; i < n; i++)
        resp_buffer_append(&conn->writing, pieces[i].base, pieces[i].len);
    if (conn->writing.failed) {
        conn_close(conn, "out of memory");
        return false;
    }
    consume(conn, len);
    return true;
}

void conn_shared_send(struct conn *conn)
{
    uv_buf_t pieces[PIECES_MAX];
    size_t len = WRITE_BYTES_MAX;
    assert(!conn->write_busy);
    assert(conn->splices.bytes > 0);
    if (conn->tls != NULL) {
        if (copy_next(conn, TLS_BYTES))
            conn_tls_send(conn);
        return;
    }
    const unsigned n = gather(conn, pieces, &len);
    size_t written;
    if (!conn_try_write(conn, pieces, n, &written))
        return;
    consume(conn, written);
    if (written < len && conn->splices.bytes > 0 && copy_next(conn, PROBE_BYTES))
        conn_writing_start(conn, 0);
}
