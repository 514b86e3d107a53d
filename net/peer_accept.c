/* Connections that peers opened to this node. This node receives frames on them, and sends only its hello, pongs and
 * refusals.
 *
 *   accept -> HANDSHAKE -- hello accepted ---> UP --- frames ---> ...
 *                |                             |
 *                +--- refused, bad frame, nothing arrives, end ---> CLOSING --- close callback ---> freed
 *
 * These answers are small. If a socket does not take one at once, the peer is not reading, and the connection is
 * closed. */
#include "net/peer_private.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <xxhash.h>

#define READ_BYTES_WANT (64u * 1024)
#define READ_BYTES_MAX (1024u * 1024)
/* Bytes read from one connection in one loop iteration. */
#define ITERATION_BYTES_MAX (4u * 1024 * 1024)
/* A partly received frame is reported to the owner from this size on, and then at this interval. */
#define LARGE_BYTES (64u * 1024)
#define ARRIVING_MS 10u
/* The most TLS handshake steps in one loop iteration. They are limited because they take much CPU time. */
#define ITERATION_HANDSHAKE_STEPS 8u

enum accepted_state { ACCEPTED_HANDSHAKE, ACCEPTED_UP, ACCEPTED_CLOSING };

struct accepted {
    uv_tcp_t tcp;
    struct peers *peers;
    struct list all;
    enum accepted_state state;
    bool no_memory;
    bool has_begun;  /* the first byte has arrived */
    bool has_waited; /* the last read was deferred, because the owner was busy */
    struct peer_tls tls;
    uint64_t id, connection;
    uint64_t heard_ms;
    uint64_t told_ms; /* when `arriving` was last called */
    uint64_t iteration;
    uint32_t iteration_bytes;
    struct frame_reader reader;
    char name[SOCKET_NAME_MAX];
};

static void accepted_closed_cb(uv_handle_t *handle)
{
    struct accepted *in = handle->data;
    struct peers *peers = in->peers;
    assert(in->state == ACCEPTED_CLOSING);
    list_remove(&in->all);
    peers->n_accepted--;
    peer_tls_fini(&in->tls);
    frame_reader_fini(&in->reader);
    free(in);
    peers_handle_closed(peers);
}

static void accepted_end(struct accepted *in, const char *why)
{
    if (in->state == ACCEPTED_CLOSING) {
        return;
    }
    if (in->state == ACCEPTED_UP) {
        peers_log(in->peers, PEER_LOG_INFO, "connection %llu from peer %llu (%s) ended: %s",
                  (unsigned long long)in->connection, (unsigned long long)in->id, in->name, why);
    }
    in->state = ACCEPTED_CLOSING;
    uv_close((uv_handle_t *)&in->tcp, accepted_closed_cb);
}

void accepted_close(struct peers *peers, uint64_t id)
{
    for (struct list *l = peers->accepted.next; l != &peers->accepted; l = l->next) {
        struct accepted *in = LIST_OWNER(l, struct accepted, all);
        if (id == 0 || in->id == id) {
            accepted_end(in, peers->closing ? "closing" : "peer removed");
        }
    }
}

/* Send a small frame, or close the connection. */
static void accepted_reply(struct accepted *in, enum frame_kind kind, const void *payload, size_t len)
{
    _Alignas(8) char frame[FRAME_HEADER_BYTES + PEER_HELLO_BYTES_MAX];
    const struct iovec piece = {(void *)(uintptr_t)payload, len};
    assert(len <= PEER_HELLO_BYTES_MAX);
    frame_write(frame, kind, &piece, 1, len);
    if (peer_tls_put(&in->tls, &in->tcp, frame, frame_wire_bytes(len)) != 0) {
        accepted_end(in, "does not read our answers");
    }
}

/* True unless this host was recently refused for this reason. A peer that keeps retrying must not fill the log. */
static bool refusal_is_new(struct peers *peers, const char *name, const char *why)
{
    const char *port = strrchr(name, ':');
    const size_t host_len = port != NULL ? (size_t)(port - name) : strlen(name);
    const uint64_t hash = XXH3_64bits_withSeed(why, strlen(why), XXH3_64bits(name, host_len));
    for (unsigned i = 0; i < PEER_REFUSALS_KEPT; i++) {
        if (peers->refusals[i] == hash) {
            return false;
        }
    }
    peers->refusals[peers->next_refusal] = hash;
    peers->next_refusal = (peers->next_refusal + 1) % PEER_REFUSALS_KEPT;
    return true;
}

static void accepted_refuse(struct accepted *in, const char *why)
{
    if (refusal_is_new(in->peers, in->name, why)) {
        peers_log(in->peers, PEER_LOG_WARNING, "connection from %s refused: %s", in->name, why);
    }
}

/* The peer has connected again: close its older connection, whose frames must not arrive after those of the new one. */
static void accepted_supersede(struct accepted *in)
{
    struct list *accepted = &in->peers->accepted;
    for (struct list *l = accepted->next; l != accepted; l = l->next) {
        struct accepted *other = LIST_OWNER(l, struct accepted, all);
        if (other != in && other->state == ACCEPTED_UP && other->id == in->id) {
            accepted_end(other, "the peer connected again");
        }
    }
}

/* True if another connection fits. If not, closes the oldest one without a hello, to free a slot for the next. */
static bool accepted_capacity(struct peers *peers)
{
    const unsigned further = peers->n_links > PEER_LINKS_MAX ? peers->n_links - PEER_LINKS_MAX : 0;
    if (peers->n_accepted < PEER_ACCEPTED_MAX + further) {
        return true;
    }
    for (struct list *l = peers->accepted.next; l != &peers->accepted; l = l->next) {
        struct accepted *in = LIST_OWNER(l, struct accepted, all);
        if (in->state == ACCEPTED_CLOSING) {
            return false;
        }
        if (in->state == ACCEPTED_HANDSHAKE) {
            accepted_refuse(in, "too many connections, and no hello on this one");
            accepted_end(in, "too many connections");
            return false;
        }
    }
    return false;
}

/* Pass the connection to the `struct peers` that its hello is meant for, if several share this port. */
static void accepted_hand_over(struct accepted *in, const void *hello, size_t len)
{
    struct peers *from = in->peers;
    struct peers *to = from->config.owner != NULL ? from->config.owner(from->config.ctx, hello, len) : NULL;
    if (to == NULL || to == from || to->closing || !accepted_capacity(to)) {
        return;
    }
    list_remove(&in->all);
    from->n_accepted--;
    in->peers = to;
    list_push(&to->accepted, &in->all);
    to->n_accepted++;
    to->handles++;
    peers_handle_closed(from);
}

/* Refuse the peer, tell it why, and close the connection. */
static void accepted_send_refusal(struct accepted *in, const char *why)
{
    const size_t len = strlen(why) < PEER_REASON_MAX ? strlen(why) : PEER_REASON_MAX;
    accepted_refuse(in, why);
    accepted_reply(in, FRAME_REFUSAL, why, len);
    accepted_end(in, why);
}

/* If the first frame is a query (peers_config.query), answers it, closes the connection and returns true. */
static bool accepted_answer(struct accepted *in, const void *frame, size_t len)
{
    const struct peers_config *config = &in->peers->config;
    char answer[PEER_HELLO_BYTES_MAX];
    const size_t answer_len = config->query != NULL ? config->query(config->ctx, frame, len, in->tls.tls, answer) : 0;
    if (answer_len == 0) {
        return false;
    }
    accepted_reply(in, FRAME_HELLO, answer, answer_len);
    accepted_end(in, "answered");
    return true;
}

static void accepted_handshake(struct accepted *in, const void *hello, size_t len)
{
    accepted_hand_over(in, hello, len);
    struct peers *peers = in->peers;
    char answer[PEER_HELLO_BYTES_MAX];
    const char *why = in->tls.tls != NULL ? peers->config.certified(peers->config.ctx, hello, len, in->tls.tls) : NULL;
    if (why != NULL) {
        accepted_send_refusal(in, why);
        return;
    }
    why = "hello not accepted";
    const uint64_t id = peers->config.judge(peers->config.ctx, 0, hello, len, &why);
    if (in->state != ACCEPTED_HANDSHAKE) {
        return;
    }
    if (id == 0) {
        accepted_send_refusal(in, why);
        return;
    }
    const size_t answer_len = peers->config.hello(peers->config.ctx, id, answer, sizeof(answer));
    assert(answer_len <= sizeof(answer));
    in->id = id;
    accepted_supersede(in);
    in->state = ACCEPTED_UP;
    in->connection = ++peers->connection;
    in->reader.bytes_max = peers->config.frame_bytes_max;
    peers_log(peers, PEER_LOG_INFO, "connection %llu from peer %llu (%s)", (unsigned long long)in->connection,
              (unsigned long long)id, in->name);
    accepted_reply(in, FRAME_HELLO, answer, answer_len);
    struct link *link = link_find(peers, id);
    if (link != NULL) {
        link_poke(link);
    }
}

static void accepted_frame(struct accepted *in, enum frame_kind kind, const void *payload, size_t len)
{
    struct peers *peers = in->peers;
    if (in->state == ACCEPTED_HANDSHAKE && kind == FRAME_HELLO) {
        if (accepted_answer(in, payload, len)) {
            return;
        }
        if (peers->config.judge != NULL) {
            accepted_handshake(in, payload, len);
        } else {
            accepted_end(in, "no query");
        }
    } else if (in->state == ACCEPTED_UP && kind == FRAME_DATA) {
        if (!peers->config.frame(peers->config.ctx, in->id, in->connection, payload, len)) {
            accepted_end(in, "malformed frame");
        }
    } else if (in->state == ACCEPTED_UP && kind == FRAME_PING && len == 0) {
        accepted_reply(in, FRAME_PONG, NULL, 0);
    } else {
        accepted_end(in, "frame out of place");
    }
}

static bool accepted_may_skip(const struct accepted *in, enum frame_kind kind, const void *head, size_t len)
{
    const struct peers_config *c = &in->peers->config;
    return in->state == ACCEPTED_UP && kind == FRAME_DATA && c->skipped != NULL &&
           c->skipped(c->ctx, in->id, head, len);
}

static void accepted_frames(struct accepted *in)
{
    enum frame_status status = FRAME_OK;
    while (in->state != ACCEPTED_CLOSING) {
        enum frame_kind kind;
        const void *payload;
        size_t len;
        status = frame_reader_next(&in->reader, &kind, &payload, &len);
        if (status == FRAME_SKIPPED && accepted_may_skip(in, kind, payload, len)) {
            continue;
        }
        if (status != FRAME_OK) {
            break;
        }
        accepted_frame(in, kind, payload, len);
    }
    if (in->state == ACCEPTED_CLOSING || status == FRAME_AGAIN) {
        return;
    }
    if (in->state == ACCEPTED_HANDSHAKE) {
        accepted_refuse(in, frame_strerror(status));
    } else {
        peers_log(in->peers, PEER_LOG_WARNING, "bad frame from peer %llu (%s): %s", (unsigned long long)in->id,
                  in->name, frame_strerror(status));
    }
    accepted_end(in, frame_strerror(status));
}

/* True if one more TLS handshake step may be made in this iteration. */
static bool accepted_may_handshake(struct peers *peers)
{
    if (peers->handshake_iteration != peers->iteration.number) {
        peers->handshake_iteration = peers->iteration.number;
        peers->handshake_iteration_steps = 0;
    }
    return peers->handshake_iteration_steps++ < ITERATION_HANDSHAKE_STEPS;
}

/* True if this connection must wait for a later iteration, because its owner is busy. None waits twice in a row:
 * otherwise a busy connection that is always read first would starve the others. */
static bool accepted_waits(struct accepted *in)
{
    const struct peers_config *c = &in->peers->config;
    in->has_waited = !in->has_waited && in->state == ACCEPTED_UP && c->busy != NULL && c->busy(c->ctx);
    return in->has_waited;
}

/* True if this connection uses TLS, as its first bytes show. */
static bool accepted_is_sealed(const struct accepted *in)
{
    return in->peers->sealed != NULL && (in->tls.tls != NULL || !in->has_begun);
}

static void accepted_alloc_cb(uv_handle_t *handle, size_t suggested, uv_buf_t *buf)
{
    struct accepted *in = handle->data;
    char *space;
    size_t len;
    (void)suggested;
    *buf = uv_buf_init(NULL, 0);
    if (in->iteration != in->peers->iteration.number) {
        in->iteration = in->peers->iteration.number;
        in->iteration_bytes = ITERATION_BYTES_MAX;
    }
    const bool had_waited = in->has_waited;
    if (in->iteration_bytes == 0 || accepted_waits(in)) {
        return; /* libuv skips this read; the next iteration continues */
    }
    if (accepted_is_sealed(in)) {
        if (in->tls.ready || accepted_may_handshake(in->peers)) {
            *buf = uv_buf_init(in->peers->sealed, PEER_SEALED_BYTES);
        }
        return;
    }
    const size_t want = in->state == ACCEPTED_UP ? READ_BYTES_WANT : frame_wire_bytes(PEER_HELLO_BYTES_MAX);
    if (frame_reader_space(&in->reader, want, &space, &len) != FRAME_OK) {
        in->no_memory = true; /* closing is not allowed here, so the read callback does it */
        return;
    }
    const size_t most = had_waited ? READ_BYTES_WANT : READ_BYTES_MAX;
    *buf = uv_buf_init(space, (unsigned)(len < most ? len : most));
}

/* Copy to the frame reader bytes that were read into the TLS buffer but turned out to be plain. */
static bool accepted_move(struct accepted *in, const char *bytes, size_t len)
{
    while (len > 0) {
        char *space;
        size_t room;
        if (frame_reader_space(&in->reader, len, &space, &room) != FRAME_OK) {
            accepted_end(in, "out of memory");
            return false;
        }
        room = room < len ? room : len;
        memcpy(space, bytes, room);
        frame_reader_fed(&in->reader, room);
        bytes += room;
        len -= room;
    }
    return true;
}

/* Decides by the connection's first byte whether it uses TLS. Returns false if the connection was closed. */
static bool accepted_begin(struct accepted *in, char first)
{
    struct peers *peers = in->peers;
    in->has_begun = true;
    if (tls_begins(first) && peers->config.keys == NULL) {
        accepted_send_refusal(in, "it speaks TLS, and this node has no certificate");
        return false;
    }
    if (!tls_begins(first) && peers->config.keys != NULL && !peers->config.plain_too) {
        accepted_send_refusal(in, "it does not speak TLS, and this node wants a certificate");
        return false;
    }
    if (tls_begins(first) && (in->tls.tls = tls_new(peers->config.keys, TLS_SERVER)) == NULL) {
        accepted_end(in, "out of memory");
        return false;
    }
    return true;
}

/* Passes received bytes to the frame reader, decrypting them if needed. Returns false if the connection was closed. */
static bool accepted_receive(struct accepted *in, const char *bytes, size_t len)
{
    if (!in->has_begun && !accepted_begin(in, bytes[0])) {
        return false;
    }
    if (in->tls.tls == NULL && bytes == in->peers->sealed) {
        return accepted_move(in, bytes, len);
    }
    if (in->tls.tls == NULL) {
        frame_reader_fed(&in->reader, len);
        return true;
    }
    const char *why = peer_tls_receive(&in->tls, &in->tcp, &in->reader, bytes, len);
    if (why == NULL) {
        return true;
    }
    if (in->state == ACCEPTED_HANDSHAKE) {
        accepted_refuse(in, why);
    }
    accepted_end(in, why);
    return false;
}

static void accepted_report_arriving(struct accepted *in)
{
    const struct peers_config *config = &in->peers->config;
    if (in->state != ACCEPTED_UP || !frame_reader_has_part(&in->reader, LARGE_BYTES) || config->arriving == NULL ||
        in->heard_ms < in->told_ms + ARRIVING_MS) {
        return;
    }
    in->told_ms = in->heard_ms;
    config->arriving(config->ctx, in->id);
}

static void accepted_read_cb(uv_stream_t *stream, ssize_t nread, const uv_buf_t *buf)
{
    struct accepted *in = stream->data;
    if (in->state == ACCEPTED_CLOSING || (nread == UV_ENOBUFS && !in->no_memory) || nread == 0) {
        return;
    }
    if (nread < 0) {
        accepted_end(in, in->no_memory ? "out of memory" : uv_strerror((int)nread));
        return;
    }
    in->heard_ms = uv_now(in->peers->config.loop);
    in->iteration_bytes -= (uint32_t)nread < in->iteration_bytes ? (uint32_t)nread : in->iteration_bytes;
    if (!accepted_receive(in, buf->base, (size_t)nread)) {
        return;
    }
    accepted_frames(in);
    while (in->tls.has_more && in->state != ACCEPTED_CLOSING) {
        const char *why = peer_tls_resume(&in->tls, &in->reader);
        if (why != NULL) {
            accepted_end(in, why);
            return;
        }
        accepted_frames(in);
    }
    accepted_report_arriving(in);
}

void accepted_connection_cb(struct listener *listener, int fd)
{
    struct peers *peers = listener->data;
    struct accepted *in = accepted_capacity(peers) ? calloc(1, sizeof(*in)) : NULL;
    if (in == NULL || uv_tcp_init(peers->config.loop, &in->tcp) != 0) {
        free(in);
        (void)close(fd);
        return;
    }
    in->tcp.data = in;
    in->peers = peers;
    in->heard_ms = uv_now(peers->config.loop);
    frame_reader_init(&in->reader, PEER_HELLO_BYTES_MAX);
    list_push(&peers->accepted, &in->all);
    peers->n_accepted++;
    peers->handles++;
    const bool is_open = uv_tcp_open(&in->tcp, fd) == 0;
    if (!is_open) {
        (void)close(fd);
    }
    if (!is_open || uv_read_start((uv_stream_t *)&in->tcp, accepted_alloc_cb, accepted_read_cb) != 0) {
        accepted_end(in, "accept failed");
        return;
    }
    socket_options(&in->tcp, PEER_KEEPALIVE_S);
    socket_peer_name(&in->tcp, in->name);
}

void accepted_sweep_cb(uv_timer_t *timer)
{
    struct peers *peers = timer->data;
    const uint64_t now = uv_now(peers->config.loop);
    const bool stalled = now - peers->swept_ms > peers->config.idle_ms / 2;
    peers->swept_ms = now;
    if (stalled) {
        return; /* this process was stopped for a while: first read what the peers have sent meanwhile */
    }
    for (struct list *l = peers->accepted.next; l != &peers->accepted; l = l->next) {
        struct accepted *in = LIST_OWNER(l, struct accepted, all);
        if (in->state == ACCEPTED_CLOSING || now - in->heard_ms < peers->config.idle_ms) {
            continue;
        }
        if (in->state == ACCEPTED_HANDSHAKE) {
            accepted_refuse(in, "no hello in time");
        }
        accepted_end(in, "silent for too long");
    }
}
