/* Writing replies to a client.
 *
 * Replies of one loop iteration collect in `output`. At the end of the iteration the connection lends them to its
 * transport, which sends them with one system call if the socket takes them. The next replies collect in a new `output`
 * meanwhile, so no byte is copied. Empty buffers go back to the server, so a connection without output holds none. */
#include "net/conn.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "net/shared.h"

/* Above this size output is written before the iteration ends. */
#define FLUSH_EARLY_BYTES (256u * 1024)
#define SPARE_BYTES_MAX (16u * 1024)
/* Shorter shared output is copied, which is faster than sending it as a separate chunk. */
#define SHARED_BYTES_MIN 1024u

/* True if nothing more can be sent to the client: the output is shut down or lost, or the connection closes. */
static bool is_mute(const struct conn *conn)
{
    return conn->state == CONN_LINGERING || conn->state == CONN_CLOSING || conn->is_lost;
}

/* Where the owner writes its replies. */
static struct resp_buffer *replies_of(struct conn *conn)
{
    return conn->codec_state != NULL ? &conn->unencoded : &conn->output.bytes;
}

static void take_spare(struct server *server, struct resp_buffer *bytes)
{
    if (bytes->data == NULL && !bytes->failed && server->n_spare > 0) {
        *bytes = server->spare[--server->n_spare];
    }
}

static void give_spare(struct server *server, struct resp_buffer *bytes)
{
    if (bytes->data != NULL && bytes->capacity <= SPARE_BYTES_MAX && server->n_spare < SERVER_SPARE_OUTPUTS) {
        server->spare[server->n_spare++] = (struct resp_buffer){.data = bytes->data, .capacity = bytes->capacity};
        *bytes = (struct resp_buffer){0};
    }
}

/* Releases the output's share of the memory count. Shared bytes count once, however many connections queue them. */
static void shared_uncount(struct server *server, const struct outgoing *outgoing)
{
    for (size_t i = 0; i < outgoing_splices(outgoing); i++) {
        struct shared *shared = outgoing_shared(outgoing, i);
        if (--shared->queued == 0) {
            server->stats.memory -= shared->bytes.capacity;
        }
    }
}

static void outgoing_give_back(struct server *server, struct outgoing *outgoing)
{
    give_spare(server, &outgoing->bytes);
    if (outgoing->bytes.data != NULL || outgoing->splices.data != NULL) {
        shared_uncount(server, outgoing);
        outgoing_fini(outgoing);
    }
}

void conn_output_uncount(struct conn *conn)
{
    shared_uncount(conn->server, &conn->output);
    shared_uncount(conn->server, &conn->transport.lent);
}

void conn_output_fini(struct conn *conn)
{
    resp_buffer_fini(&conn->unencoded);
    outgoing_fini(&conn->output);
    outgoing_fini(&conn->transport.lent);
}

size_t conn_output_bytes(const struct conn *conn)
{
    if (conn->carrier != NULL) {
        return conn->carrier->output.len + conn->carrier->unsent_bytes;
    }
    if (conn->is_lost) {
        return 0;
    }
    return conn->unencoded.len + outgoing_len(&conn->output) +
           (conn->write_busy ? transport_unsent(&conn->transport) : 0);
}

/* Closes the connection and returns true if its output exceeds the limit, or could not be allocated. */
static bool output_limit_check(struct conn *conn)
{
    struct server *server = conn->server;
    const struct resp_buffer *bytes = conn->unencoded.failed ? &conn->unencoded : &conn->output.bytes;
    if (bytes->failed && !bytes->full) {
        conn_close(conn, "out of memory");
        return true;
    }
    if (!bytes->full && conn_output_bytes(conn) <= server->config.output_bytes_max) {
        return false;
    }
    server->stats.output_limit_closed++;
    conn_abort(conn, "output buffer limit reached");
    return true;
}

/* Takes back the output that was lent to the transport. Returns false if the transport is still sending it. */
static bool reclaim(struct conn *conn)
{
    if (conn->write_busy && transport_unsent(&conn->transport) == 0) {
        outgoing_give_back(conn->server, &conn->transport.lent);
        conn->write_busy = false;
    }
    return !conn->write_busy;
}

/* Hand the output to the transport for sending. May close the connection. */
static void lend(struct conn *conn)
{
    assert(!conn->write_busy);
    conn->server->stats.bytes_out += outgoing_len(&conn->output);
    conn->transport.lent = conn->output;
    conn->output = (struct outgoing){0};
    conn->write_busy = true;
    transport_send(&conn->transport);
}

/* Schedules a flush for the end of the loop iteration. Returns false if one was already scheduled. */
static bool mark_dirty(struct conn *conn)
{
    if (!list_empty(&conn->dirty)) {
        return false;
    }
    list_push(&conn->server->dirty, &conn->dirty);
    iteration_schedule(&conn->server->iteration);
    return true;
}

/* True if something waits for the write to complete. Usually nothing does, and then no thread is woken for it. */
static bool awaits_write(const struct conn *conn)
{
    return outgoing_len(&conn->output) > 0 || conn->state == CONN_DRAINING || conn->waits_output ||
           outgoing_len(&conn->transport.lent) > SPARE_BYTES_MAX;
}

/* Moves the complete replies of the owner through the codec into the output. */
static void encode(struct conn *conn)
{
    struct resp_buffer *resp = &conn->unencoded;
    size_t used = 0;
    if (is_mute(conn) || conn->held || resp->failed) {
        return;
    }
    take_spare(conn->server, &conn->output.bytes);
    const bool stays =
        conn->codec->encode(conn->codec_state, (struct iovec){resp->data, resp->len}, &used, &conn->output.bytes);
    resp->len -= used;
    if (resp->len == 0) {
        give_spare(conn->server, resp);
        resp_buffer_fini(resp);
    } else if (used > 0) {
        memmove(resp->data, resp->data + used, resp->len);
    }
    if (!stays && conn->state == CONN_OPEN) {
        conn_close_after_write(conn);
    }
}

void conn_flush(struct conn *conn)
{
    if (conn->codec != NULL && conn->unencoded.len > 0) {
        encode(conn);
    }
    if (is_mute(conn) || output_limit_check(conn) || conn->held) {
        return;
    }
    if (outgoing_len(&conn->output) == 0) {
        outgoing_give_back(conn->server, &conn->output);
    } else if (reclaim(conn)) {
        lend(conn);
    }
    if (conn->state == CONN_CLOSING) {
        return;
    }
    if (conn->write_busy && awaits_write(conn)) {
        transport_await_sent(&conn->transport);
    }
    if (!reclaim(conn)) {
        conn_read_on(conn); /* the session may wait for the client now */
    } else if (outgoing_len(&conn->output) > 0) {
        (void)mark_dirty(conn);
    } else if (conn->state == CONN_DRAINING) {
        conn_linger(conn);
    } else {
        conn_unblock(conn);
    }
}

void conn_sent(struct conn *conn)
{
    if (awaits_write(conn)) {
        (void)mark_dirty(conn);
    } else if (conn->write_busy && reclaim(conn)) {
        conn_count_early(conn, 0);
    }
}

static void cork_carried(struct conn *conn, bool held)
{
    conn->carrier->is_held = held;
    conn->carrier->output.max = held ? conn->server->config.output_bytes_max : 0;
    conn->carrier->wake(conn->carrier);
}

void conn_cork(struct conn *conn)
{
    if (conn->carrier != NULL) {
        cork_carried(conn, true);
        return;
    }
    conn->held = true;
    replies_of(conn)->max = conn->server->config.output_bytes_max;
    if (conn->state != CONN_CLOSING) {
        (void)mark_dirty(conn);
    }
}

void conn_uncork(struct conn *conn)
{
    if (conn->carrier != NULL) {
        cork_carried(conn, false);
        return;
    }
    conn->held = false;
    replies_of(conn)->max = 0;
    if (conn->state != CONN_CLOSING) {
        (void)mark_dirty(conn);
    }
}

/* While clients are being evicted, output stays with its connection: what a thread was lent can't be freed at once. */
static void flush_early(struct conn *conn)
{
    if (conn->codec != NULL && conn->unencoded.len > 0) {
        encode(conn);
    }
    if (conn->held || output_limit_check(conn) || outgoing_len(&conn->output) == 0 || !reclaim(conn) ||
        conn->server->released_iteration == conn->server->iteration.number) {
        return;
    }
    lend(conn);
    transports_pass_orders(conn->server->transports);
    if (conn->state != CONN_CLOSING) {
        (void)reclaim(conn);
    }
    take_spare(conn->server, &conn->output.bytes);
}

struct resp_buffer *conn_output(struct conn *conn)
{
    if (conn->carrier != NULL) {
        conn->carrier->wake(conn->carrier);
        return &conn->carrier->output;
    }
    struct resp_buffer *replies = replies_of(conn);
    if (is_mute(conn)) {
        resp_buffer_clear(replies); /* nobody will read it */
    } else if (mark_dirty(conn)) {
        take_spare(conn->server, replies);
    } else if (conn->output.bytes.len + conn->unencoded.len >= FLUSH_EARLY_BYTES) {
        flush_early(conn);
    }
    return replies;
}

void conn_write(struct conn *conn, const void *data, size_t len)
{
    resp_buffer_append(conn_output(conn), data, len);
}

void conn_write_bulk(struct conn *conn, struct iovec string)
{
    char head[RESP_HEAD_MAX];
    struct iovec pieces[] = {
        {head, (size_t)snprintf(head, sizeof head, "$%zu\r\n", string.iov_len)}, string, {"\r\n", 2}};
    const size_t len = pieces[0].iov_len + string.iov_len + 2;
    size_t sent = 0;
    if (conn->carrier == NULL && conn->codec == NULL && conn->state == CONN_OPEN && !conn->held && !conn->is_lost &&
        outgoing_len(&conn->output) == 0 && !conn->output.bytes.failed &&
        len <= conn->server->config.output_bytes_max && reclaim(conn)) {
        sent = transport_try_send(&conn->transport, pieces, 3, len);
        conn->server->stats.bytes_out += sent;
    }
    struct resp_buffer *output = conn_output(conn);
    for (unsigned i = 0; i < 3; i++) {
        const size_t skipped = sent < pieces[i].iov_len ? sent : pieces[i].iov_len;
        resp_buffer_append(output, (const char *)pieces[i].iov_base + skipped, pieces[i].iov_len - skipped);
        sent -= skipped;
    }
}

void conn_write_shared(struct conn *conn, struct shared *shared)
{
    struct server *server = conn->server;
    struct resp_buffer *output = conn_output(conn);
    assert(!shared->bytes.failed);
    if (is_mute(conn)) {
        return;
    }
    if (shared->bytes.len < SHARED_BYTES_MIN || conn->carrier != NULL || conn->codec != NULL) {
        resp_buffer_append(output, shared->bytes.data, shared->bytes.len);
        return;
    }
    if (!outgoing_add_shared(&conn->output, shared)) {
        conn_close(conn, "out of memory");
        return;
    }
    if (shared->queued++ > 0) {
        return;
    }
    server->stats.memory += shared->bytes.capacity;
    if (server->stats.memory > server->config.memory_bytes_max) {
        server->config.crowded(server->config.ctx);
    }
}
