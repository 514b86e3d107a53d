/* Links: the connections that this node opens, and on which it sends frames.
 *
 *                  timer            address            connected            hello accepted
 *      WAITING ----------> RESOLVING ------> CONNECTING ---------> HANDSHAKE ----------------> UP
 *         ^                    |                 |                    |                         |
 *         |                    |                 +--- failure, time-out, refusal, no answer ----+
 *         |                    v                                      v
 *         +-----------------(failed)<--------- close callback ----- CLOSING
 *
 * One timer serves all states that wait (link_timer_cb). Most attempts to connect end when the next one is due,
 * after backoff_max_ms at most. A removed link ends in CLOSING. It is freed when its timer, its socket
 * and its name look-up have all closed.
 *
 * A large frame on an idle link is written at once. Other frames are copied once, into chunks. At the end of a loop
 * iteration, one system call writes all frames of that iteration. If the socket does not take all of them, uv_write
 * sends the rest. It does so in pieces of WRITE_BYTES_MAX, so that the memory of sent chunks is freed early. */
#include "base/number.h"
#include "base/swappable.h"
#include "net/peer_private.h"
#include "net/tls_stream.h"

#include <assert.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#define CHUNK_BYTES (64u * 1024)
#define CHUNK_HEADER_BYTES 32u
#define WRITE_CHUNKS_MAX 64u
#define WRITE_BYTES_MAX (1024u * 1024)
/* Bytes of frames that are encrypted at a time. */
#define SEAL_BYTES (256u * 1024)

/* One in this many attempts to connect has a long timeout, in case the round trip is long. The others time out soon,
 * since a new attempt is faster than TCP's retransmissions. */
#define PATIENT_EVERY 4u

/* A buffer of frames in their wire format. */
struct chunk {
    struct list queued;
    uint32_t len, capacity;
    uint32_t sent;
    uint32_t unused;
    char data[];
};
static_assert(sizeof(struct chunk) == CHUNK_HEADER_BYTES, "chunks are sized in whole pages");

enum link_state { LINK_WAITING, LINK_RESOLVING, LINK_CONNECTING, LINK_HANDSHAKE, LINK_UP, LINK_CLOSING };

struct link {
    struct peers *peers;
    struct list all;
    uint64_t id;
    unsigned port;
    enum link_state state;
    bool removed;
    bool was_up;  /* the owner was told that the link is up */
    bool refused; /* the peer refused the last attempt, so the next one comes after backoff_max_ms */
    bool no_memory;
    bool was_poked; /* since the link was last up, link_poke has ended a handshake or the wait after a refusal */
    bool plain;     /* the next attempt is made without TLS, if that is allowed: the last one with TLS has failed */
    struct sockaddr_in6 tried; /* the address of `host` that was dialled last, of either family */
    bool tried_in_vain;
    struct peer_tls tls;
    char *rest; /* encrypted bytes that uv_write is sending */
    uv_timer_t timer;
    uv_tcp_t tcp;
    uv_connect_t connect;
    uv_getaddrinfo_t resolve;
    uv_write_t write;
    unsigned pending;  /* how many of timer, tcp and resolve are on the loop: the link is freed after the last one */
    unsigned failures; /* failed attempts since the link was last up for a while */
    bool write_busy;
    uint64_t dialled_ms, up_ms, pinged_ms;
    uint64_t heard_ms;      /* when the peer last answered, or took data */
    size_t unwritten_bytes; /* unsent bytes at the last timer check; a decrease shows that the peer is reading */
    uint64_t timer_due_ms;
    struct frame_reader reader;
    struct list chunks;  /* chunks that wait to be sent */
    struct list writing; /* uv_write is sending these */
    struct chunk *spare;
    uint64_t queue_bytes; /* the bytes in `chunks` and `writing` */
    char host[PEER_HOST_MAX + 1];
    char reason[PEER_REASON_MAX]; /* why there is no link, as last logged */
};

static void link_timer_cb(uv_timer_t *timer);

struct link *link_of(struct list *element)
{
    return LIST_OWNER(element, struct link, all);
}

struct link *link_find(const struct peers *peers, uint64_t id)
{
    for (struct list *l = peers->links.next; l != &peers->links; l = l->next) {
        if (link_of(l)->id == id) {
            return link_of(l);
        }
    }
    return NULL;
}

static uint64_t link_now(const struct link *link)
{
    return uv_now(link->peers->config.loop);
}

static void link_timer_set(struct link *link, uint64_t at_ms)
{
    const uint64_t now = link_now(link);
    if (link->removed) {
        return;
    }
    link->timer_due_ms = at_ms > now ? at_ms : now;
    uv_timer_start(&link->timer, link_timer_cb, link->timer_due_ms - now, 0);
}

/* --- Queue ------------------------------------------------------------------------------------------------------ */

static void chunk_free(struct link *link, struct chunk *chunk)
{
    list_remove(&chunk->queued);
    link->queue_bytes -= chunk->len - chunk->sent;
    if (link->spare == NULL && chunk->capacity == CHUNK_BYTES - CHUNK_HEADER_BYTES) {
        link->spare = chunk;
    } else {
        free(chunk);
    }
}

static void chunks_free(struct link *link, struct list *chunks)
{
    while (!list_empty(chunks)) { /* the analyzer can't see that chunk_free takes the chunk off the list */
        chunk_free(link, LIST_OWNER(chunks->next, struct chunk, queued)); /* NOLINT(clang-analyzer-unix.Malloc) */
    }
}

/* A chunk with space for a whole frame of `bytes`: the last one, or a new one. */
static struct chunk *chunk_space(struct link *link, size_t bytes)
{
    struct chunk *chunk = NULL;
    if (!list_empty(&link->chunks)) {
        chunk = LIST_OWNER(link->chunks.prev, struct chunk, queued);
        if (chunk->capacity - chunk->len >= bytes) {
            return chunk;
        }
    }
    size_t capacity = CHUNK_BYTES - CHUNK_HEADER_BYTES;
    if (bytes <= capacity && link->spare != NULL) {
        chunk = link->spare;
        link->spare = NULL;
    } else {
        capacity = bytes > capacity ? bytes : capacity;
        chunk = swappable_malloc(sizeof(*chunk) + capacity);
        if (chunk == NULL) {
            return NULL;
        }
        chunk->capacity = (uint32_t)capacity;
    }
    chunk->len = 0;
    chunk->sent = 0;
    list_push(&link->chunks, &chunk->queued);
    return chunk;
}

static bool frame_queue(struct link *link, enum frame_kind kind, const struct iovec *pieces, unsigned n, size_t len)
{
    const size_t bytes = frame_wire_bytes(len);
    struct chunk *chunk = chunk_space(link, bytes);
    if (chunk == NULL) {
        return false;
    }
    frame_write(chunk->data + chunk->len, kind, pieces, n, len);
    chunk->len += (uint32_t)bytes;
    link->queue_bytes += bytes;
    iteration_schedule(&link->peers->iteration);
    return true;
}

/* Writes the frame from the caller's memory, and copies only what the socket does not take. The chunk is reserved
 * first, since half a frame can't be taken back. A write error is left to link_flush, which will get it again. */
static bool frame_send_now(struct link *link, const struct iovec *pieces, unsigned n, size_t len)
{
    unsigned char header[FRAME_HEADER_BYTES];
    struct iovec wire[WRITE_CHUNKS_MAX];
    memcpy(wire + 1, pieces, n * sizeof *pieces);
    struct chunk *chunk = frame_wrap(header, wire, n, len) ? chunk_space(link, frame_wire_bytes(len)) : NULL;
    if (chunk == NULL) {
        return false;
    }
    const int written = uv_try_write((uv_stream_t *)&link->tcp, (const uv_buf_t *)wire, n + 2);
    size_t skip = written > 0 ? (size_t)written : 0;
    for (unsigned i = 0; i < n + 2; i++) {
        if (skip < wire[i].iov_len) {
            memcpy(chunk->data + chunk->len, (const char *)wire[i].iov_base + skip, wire[i].iov_len - skip);
            chunk->len += (uint32_t)(wire[i].iov_len - skip);
        }
        skip -= skip < wire[i].iov_len ? skip : wire[i].iov_len;
    }
    link->queue_bytes += chunk->len;
    if (chunk->len == 0) {
        chunk_free(link, chunk);
    } else {
        iteration_schedule(&link->peers->iteration);
    }
    return true;
}

bool link_send(struct link *link, const struct iovec *pieces, unsigned n)
{
    const struct peers_config *config = &link->peers->config;
    size_t len = 0;
    for (unsigned i = 0; i < n; i++) {
        if (pieces[i].iov_len > config->frame_bytes_max - len) {
            return false;
        }
        len += pieces[i].iov_len;
    }
    /* A single frame may exceed the bound, or it could never be sent. */
    const size_t queued = link->queue_bytes, bytes = frame_wire_bytes(len);
    if (link->state != LINK_UP || (queued > 0 && queued + bytes > config->queue_bytes_max) ||
        (len < SWAPPABLE_BYTES_MIN && !refusable_admits(queued, bytes))) {
        return false;
    }
    if (len >= CHUNK_BYTES && link->queue_bytes == 0 && link->tls.tls == NULL && n + 2 <= WRITE_CHUNKS_MAX) {
        return frame_send_now(link, pieces, n, len);
    }
    return frame_queue(link, FRAME_DATA, pieces, n, len);
}

uint64_t link_queue_bytes(const struct link *link)
{
    return link->queue_bytes + (link->tls.tls != NULL ? link->tcp.write_queue_size : 0);
}

bool link_connected(const struct link *link)
{
    return link->state == LINK_UP;
}

/* --- End of a connection ---------------------------------------------------------------------------------------- */

/* One of `pending` has closed. Frees a removed link after the last one. */
static void link_part_closed(struct link *link)
{
    struct peers *peers = link->peers;
    assert(link->pending > 0);
    if (--link->pending > 0) {
        return;
    }
    assert(link->removed);
    assert(!link->write_busy);
    chunks_free(link, &link->chunks);
    chunks_free(link, &link->writing);
    free(link->spare); /* NOLINT(clang-analyzer-unix.Malloc) */
    frame_reader_fini(&link->reader);
    free(link);
    peers_handle_closed(peers);
}

/* Set the timer for the next attempt. The time since the last one doubles with each failure, and varies at random. */
static void link_schedule(struct link *link)
{
    const struct peers_config *config = &link->peers->config;
    uint64_t delay = config->backoff_min_ms;
    for (unsigned i = 1; i < link->failures && delay < config->backoff_max_ms; i++) {
        delay *= 2;
    }
    if (delay > config->backoff_max_ms || link->refused) {
        delay = config->backoff_max_ms;
    }
    if (delay > 1) {
        delay -= config->random(config->ctx) % (delay / 2 + 1);
    }
    link->state = LINK_WAITING;
    link_timer_set(link, link->dialled_ms + delay);
}

static void link_closed_cb(uv_handle_t *handle)
{
    struct link *link = handle->data;
    const struct peers_config *config = &link->peers->config;
    assert(link->state == LINK_CLOSING);
    chunks_free(link, &link->chunks);
    chunks_free(link, &link->writing);
    frame_reader_fini(&link->reader);
    peer_tls_fini(&link->tls);
    if (!link->removed) {
        const bool was_up = link->was_up;
        link->was_up = false;
        link_schedule(link);
        if (was_up && config->state != NULL) {
            config->state(config->ctx, link->id, false);
        }
    }
    link_part_closed(link);
}

/* Log why there is no link; each reason only once until the link is up. */
static void link_complain(struct link *link, const char *why)
{
    const struct peers_config *config = &link->peers->config;
    if (!link->removed && config->failed != NULL) {
        config->failed(config->ctx, link->id, why,
                       link->refused || (link->tls.tls != NULL && tls_error(link->tls.tls)[0] != '\0'));
    }
    if (link->removed || strncmp(link->reason, why, sizeof(link->reason) - 1) == 0) {
        return;
    }
    snprintf(link->reason, sizeof(link->reason), "%s", why);
    peers_log(link->peers, link->refused ? PEER_LOG_WARNING : PEER_LOG_INFO, "link to peer %llu (%s:%u) %s: %s",
              (unsigned long long)link->id, link->host, link->port, link->was_up ? "lost" : "not up", why);
}

/* Close the connection, or give up the attempt. The close callback schedules the next attempt. */
static void link_drop(struct link *link, const char *why)
{
    assert(link->state == LINK_CONNECTING || link->state == LINK_HANDSHAKE || link->state == LINK_UP ||
           link->state == LINK_CLOSING);
    if (link->state == LINK_CLOSING) {
        return;
    }
    /* A link that was up only shortly counts as a failure. Otherwise a peer that is in trouble would get one connection
     * after the other. */
    if (link->state == LINK_UP && link_now(link) - link->up_ms >= link->peers->config.backoff_max_ms) {
        link->failures = 0;
    }
    link->failures++;
    link->tried_in_vain = link->state != LINK_UP;
    link_complain(link, why);
    if (link->state == LINK_HANDSHAKE && link->peers->config.plain_too) {
        link->plain = !link->plain;
    }
    link->state = LINK_CLOSING;
    uv_timer_stop(&link->timer);
    uv_close((uv_handle_t *)&link->tcp, link_closed_cb);
}

/* --- Sending ---------------------------------------------------------------------------------------------------- */

static void link_write_cb(uv_write_t *req, int status);

static unsigned buffers_collect(struct list *chunks, uv_buf_t *bufs, size_t bytes_max)
{
    unsigned n = 0;
    size_t bytes = 0;
    for (struct list *l = chunks->next; l != chunks && n < WRITE_CHUNKS_MAX; l = l->next) {
        struct chunk *chunk = LIST_OWNER(l, struct chunk, queued);
        const uint32_t left = chunk->len - chunk->sent;
        if (n > 0 && bytes + left > bytes_max) {
            break;
        }
        bufs[n++] = uv_buf_init(chunk->data + chunk->sent, left);
        bytes += left;
    }
    return n;
}

static void chunks_sent(struct link *link, size_t bytes)
{
    while (bytes > 0) {
        struct chunk *chunk = LIST_OWNER(link->chunks.next, struct chunk, queued);
        const uint32_t left = chunk->len - chunk->sent; /* NOLINT(clang-analyzer-unix.Malloc) */
        if (bytes < left) {
            chunk->sent += (uint32_t)bytes;
            link->queue_bytes -= bytes;
            return;
        }
        bytes -= left;
        chunk_free(link, chunk);
    }
}

/* The socket takes nothing more now: have uv_write send some chunks. */
static void link_write_rest(struct link *link)
{
    uv_buf_t bufs[WRITE_CHUNKS_MAX];
    unsigned n = buffers_collect(&link->chunks, bufs, WRITE_BYTES_MAX);
    assert(list_empty(&link->writing));
    for (unsigned i = 0; i < n; i++) {
        struct list *first = link->chunks.next;
        list_remove(first);
        list_push(&link->writing, first);
    }
    int status = uv_write(&link->write, (uv_stream_t *)&link->tcp, bufs, n, link_write_cb);
    if (status != 0) {
        link_drop(link, uv_strerror(status));
        return;
    }
    link->write_busy = true;
    link->unwritten_bytes = link->tcp.write_queue_size;
}

/* Encrypts the next frames. Returns false if the link was dropped. */
static bool link_seal(struct link *link)
{
    for (size_t sealed = 0; sealed < SEAL_BYTES && !list_empty(&link->chunks);) {
        const struct chunk *chunk = LIST_OWNER(link->chunks.next, struct chunk, queued);
        const size_t left = chunk->len - chunk->sent, len = left < SEAL_BYTES ? left : SEAL_BYTES;
        if (tls_write(link->tls.tls, chunk->data + chunk->sent, len) != TLS_OK) {
            link_drop(link, tls_error(link->tls.tls));
            return false;
        }
        sealed += len;
        chunks_sent(link, len);
    }
    return true;
}

static void link_flush_sealed(struct link *link)
{
    while (link->state == LINK_UP && !link->write_busy && !list_empty(&link->chunks)) {
        if (!link_seal(link)) {
            return;
        }
        const int status =
            tls_stream_send(link->tls.tls, (uv_stream_t *)&link->tcp, &link->write, &link->rest, link_write_cb);
        if (status < 0) {
            link_drop(link, uv_strerror(status));
            return;
        }
        link->write_busy = status > 0;
        link->unwritten_bytes = link->tcp.write_queue_size;
    }
}

void link_flush(struct link *link)
{
    uv_buf_t bufs[WRITE_CHUNKS_MAX];
    if (link->tls.tls != NULL) {
        link_flush_sealed(link);
        return;
    }
    while (link->state == LINK_UP && !link->write_busy && !list_empty(&link->chunks)) {
        size_t bytes = 0;
        unsigned n = buffers_collect(&link->chunks, bufs, SIZE_MAX / 2);
        for (unsigned i = 0; i < n; i++) {
            bytes += bufs[i].len;
        }
        int written = uv_try_write((uv_stream_t *)&link->tcp, bufs, n);
        if (written < 0 && written != UV_EAGAIN) {
            link_drop(link, uv_strerror(written));
            return;
        }
        if (written > 0) {
            chunks_sent(link, (size_t)written);
        }
        if (written < 0 || (size_t)written < bytes) {
            link_write_rest(link);
        }
    }
}

static void link_write_cb(uv_write_t *req, int status)
{
    struct link *link = LIST_OWNER(req, struct link, write);
    link->write_busy = false;
    free(link->rest);
    link->rest = NULL;
    chunks_free(link, &link->writing);
    if (link->state != LINK_UP) {
        return;
    }
    if (status != 0) {
        link_drop(link, uv_strerror(status));
        return;
    }
    link->heard_ms = link_now(link);
    link_flush(link);
}

/* --- Up --------------------------------------------------------------------------------------------------------- */

static void link_ping_schedule(struct link *link)
{
    const uint64_t silence = link->heard_ms + link->peers->config.idle_ms;
    const uint64_t ping = link->pinged_ms + link->peers->config.idle_ms / 3 + 1;
    link_timer_set(link, ping < silence ? ping : silence);
}

static void link_hello_received(struct link *link, const void *hello, size_t len)
{
    const struct peers_config *config = &link->peers->config;
    const char *why = link->tls.tls != NULL ? config->certified(config->ctx, hello, len, link->tls.tls) : NULL;
    if (why != NULL) {
        link->refused = true;
        link_drop(link, why);
        return;
    }
    why = "hello not accepted";
    const uint64_t id = config->judge(config->ctx, link->id, hello, len, &why);
    if (link->state != LINK_HANDSHAKE) {
        return;
    }
    if (id != link->id) {
        link->refused = true;
        link_drop(link, id == 0 ? why : "another node answers at this address");
        return;
    }
    link->state = LINK_UP;
    link->was_up = true;
    link->was_poked = false;
    link->refused = false;
    link->reason[0] = '\0';
    link->up_ms = link_now(link);
    link->pinged_ms = link->up_ms;
    link_ping_schedule(link);
    peers_log(link->peers, PEER_LOG_INFO, "link to peer %llu (%s:%u) up", (unsigned long long)link->id, link->host,
              link->port);
    if (config->state != NULL) {
        config->state(config->ctx, link->id, true);
    }
}

static void link_refused(struct link *link, const void *text, size_t len)
{
    char clean[PEER_REASON_MAX];
    char why[PEER_REASON_MAX + sizeof("the peer refuses us: ")];
    peers_text_clean(clean, sizeof(clean), text, len);
    snprintf(why, sizeof(why), "the peer refuses us: %s", clean);
    link->refused = true;
    link_drop(link, why);
    if (link->peers->config.refused != NULL) {
        link->peers->config.refused(link->peers->config.ctx, link->id, clean);
    }
}

static void link_frames(struct link *link)
{
    while (link->state == LINK_HANDSHAKE || link->state == LINK_UP) {
        enum frame_kind kind;
        const void *payload;
        size_t len;
        const enum frame_status status = frame_reader_next(&link->reader, &kind, &payload, &len);
        if (status == FRAME_AGAIN) {
            return;
        }
        if (status != FRAME_OK) {
            link_drop(link, frame_strerror(status));
        } else if (link->state == LINK_HANDSHAKE && kind == FRAME_HELLO) {
            link_hello_received(link, payload, len);
        } else if (link->state == LINK_HANDSHAKE && kind == FRAME_REFUSAL) {
            link_refused(link, payload, len);
        } else if (link->state != LINK_UP || kind != FRAME_PONG) {
            link_drop(link, "frame out of place");
        }
    }
}

static void link_alloc_cb(uv_handle_t *handle, size_t suggested, uv_buf_t *buf)
{
    struct link *link = handle->data;
    char *space;
    size_t len;
    (void)suggested;
    *buf = uv_buf_init(NULL, 0);
    if (link->tls.tls != NULL) {
        *buf = uv_buf_init(link->peers->sealed, PEER_SEALED_BYTES);
    } else if (frame_reader_space(&link->reader, frame_wire_bytes(PEER_HELLO_BYTES_MAX), &space, &len) == FRAME_OK) {
        *buf = uv_buf_init(space, (unsigned)len);
    } else {
        link->no_memory = true;
    }
}

static int link_hello(struct link *link);

/* Decrypts received bytes, and sends the hello after the TLS handshake. Returns false if the link was dropped. */
static bool link_decrypt(struct link *link, const char *bytes, size_t len)
{
    const bool was_ready = link->tls.ready;
    const char *why = peer_tls_receive(&link->tls, &link->tcp, &link->reader, bytes, len);
    const int status = why == NULL && link->tls.ready && !was_ready ? link_hello(link) : 0;
    if (why == NULL && status == 0) {
        return true;
    }
    link_drop(link, why != NULL ? why : uv_strerror(status));
    return false;
}

static void link_read_cb(uv_stream_t *stream, ssize_t nread, const uv_buf_t *buf)
{
    struct link *link = stream->data;
    if (link->state == LINK_CLOSING || nread == 0) {
        return;
    }
    if (nread < 0) {
        const char *why = nread == UV_EOF ? "closed by the peer" : uv_strerror((int)nread);
        link_drop(link, link->no_memory ? "out of memory" : why);
        return;
    }
    link->heard_ms = link_now(link);
    if (link->tls.tls == NULL) {
        frame_reader_fed(&link->reader, (size_t)nread);
    } else if (!link_decrypt(link, buf->base, (size_t)nread)) {
        return;
    }
    link_frames(link);
}

/* --- Dialling --------------------------------------------------------------------------------------------------- */

/* Send this node's hello. Nothing was sent on this connection before, so the socket takes the hello at once. */
static int link_hello(struct link *link)
{
    const struct peers_config *config = &link->peers->config;
    char hello[PEER_HELLO_BYTES_MAX];
    _Alignas(8) char frame[FRAME_HEADER_BYTES + PEER_HELLO_BYTES_MAX];
    const size_t len = config->hello(config->ctx, link->id, hello, sizeof(hello));
    const struct iovec piece = {hello, len};
    assert(len <= sizeof(hello));
    frame_write(frame, FRAME_HELLO, &piece, 1, len);
    return peer_tls_put(&link->tls, &link->tcp, frame, frame_wire_bytes(len));
}

static int link_begin(struct link *link)
{
    const struct peers_config *config = &link->peers->config;
    if (config->keys == NULL || (link->plain && config->plain_too)) {
        return link_hello(link);
    }
    link->tls.tls = tls_new(config->keys, TLS_CLIENT);
    if (link->tls.tls == NULL) {
        return UV_ENOMEM;
    }
    if (tls_handshake(link->tls.tls) != TLS_AGAIN) {
        return UV_EPROTO;
    }
    tls_stream_try(link->tls.tls, (uv_stream_t *)&link->tcp);
    return 0;
}

static void link_connect_cb(uv_connect_t *req, int status)
{
    struct link *link = LIST_OWNER(req, struct link, connect);
    if (link->state != LINK_CONNECTING) {
        return;
    }
    if (status == 0) {
        link->state = LINK_HANDSHAKE;
        link->heard_ms = link_now(link);
        link_timer_set(link, link->heard_ms + link->peers->config.idle_ms);
        const uint64_t round_trips_ms = min_u64(3 * (link_now(link) - link->dialled_ms), link->peers->config.idle_ms);
        socket_options(&link->tcp, PEER_KEEPALIVE_S);
        socket_thin_stream(&link->tcp, (unsigned)max_u64(link->peers->config.unacked_ms, round_trips_ms));
        status = link_begin(link);
    }
    if (status == 0) {
        status = uv_read_start((uv_stream_t *)&link->tcp, link_alloc_cb, link_read_cb);
    }
    if (status != 0) {
        link_drop(link, uv_strerror(status));
    }
}

static void link_connect(struct link *link, const struct sockaddr *address)
{
    const struct peers_config *config = &link->peers->config;
    link->state = LINK_CONNECTING;
    link->no_memory = false;
    frame_reader_init(&link->reader, PEER_HELLO_BYTES_MAX);
    int status = uv_tcp_init(config->loop, &link->tcp);
    assert(status == 0); /* creates no socket yet */
    link->tcp.data = link;
    link->pending++;
    const bool is_patient = link->failures % PATIENT_EVERY == PATIENT_EVERY - 1;
    link_timer_set(link, link->dialled_ms + (is_patient ? config->idle_ms / 2 : config->backoff_max_ms));
    status = uv_tcp_connect(&link->connect, &link->tcp, address, link_connect_cb);
    if (status != 0) {
        link_drop(link, uv_strerror(status));
    }
}

static void link_resolve_failed(struct link *link, int status)
{
    link->failures++;
    link_complain(link, uv_strerror(status));
    link_schedule(link);
}

static int address_compare(const struct addrinfo *a, const void *other)
{
    const int order = a->ai_addr->sa_family - ((const struct sockaddr *)other)->sa_family;
    return order != 0 ? order : memcmp(a->ai_addr, other, a->ai_addrlen);
}

/* A name may have several addresses, and the peer may listen on only one. Keep to the one that has worked, and after a
 * failure take the next. They go round in the order of their bytes, since name servers change the order of answers. */
static const struct sockaddr *link_choose(struct link *link, const struct addrinfo *found)
{
    const struct addrinfo *same = NULL, *next = NULL, *lowest = found;
    assert(found != NULL);
    for (const struct addrinfo *a = found; a != NULL; a = a->ai_next) {
        assert(a->ai_addrlen <= sizeof(link->tried));
        const int order = address_compare(a, &link->tried);
        if (order == 0) {
            same = a;
        }
        if (order > 0 && (next == NULL || address_compare(a, next->ai_addr) < 0)) {
            next = a;
        }
        if (address_compare(a, lowest->ai_addr) < 0) {
            lowest = a;
        }
    }
    const struct addrinfo *chosen = same != NULL ? same : found;
    if (link->tried_in_vain) {
        chosen = next != NULL ? next : lowest;
    }
    memcpy(&link->tried, chosen->ai_addr, chosen->ai_addrlen);
    return chosen->ai_addr;
}

static void link_resolved_cb(uv_getaddrinfo_t *req, int status, struct addrinfo *found)
{
    struct link *link = LIST_OWNER(req, struct link, resolve);
    if (!link->removed) {
        assert(link->state == LINK_RESOLVING);
        if (status == 0) {
            link_connect(link, link_choose(link, found));
        } else {
            link_resolve_failed(link, status);
        }
    }
    uv_freeaddrinfo(found);
    link_part_closed(link);
}

static void link_resolve(struct link *link)
{
    char port[8];
    const struct addrinfo hints = {.ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM};
    snprintf(port, sizeof(port), "%u", link->port);
    link->state = LINK_RESOLVING;
    int status = uv_getaddrinfo(link->peers->config.loop, &link->resolve, link_resolved_cb, link->host, port, &hints);
    if (status != 0) {
        link_resolve_failed(link, status);
        return;
    }
    link->pending++;
}

static void link_dial(struct link *link)
{
    struct sockaddr_storage address;
    assert(link->state == LINK_WAITING);
    link->dialled_ms = link_now(link);
    if (uv_ip4_addr(link->host, (int)link->port, (struct sockaddr_in *)&address) == 0 ||
        uv_ip6_addr(link->host, (int)link->port, (struct sockaddr_in6 *)&address) == 0) {
        link_connect(link, (const struct sockaddr *)&address);
    } else {
        link_resolve(link);
    }
}

/* --- The timer -------------------------------------------------------------------------------------------------- */

/* Send a ping if it is time, and drop the link if the peer neither answers nor takes data. */
static void link_up_tick(struct link *link)
{
    const struct peers_config *config = &link->peers->config;
    const uint64_t now = link_now(link);
    if (link->write_busy && link->tcp.write_queue_size != link->unwritten_bytes) {
        link->heard_ms = now;
    }
    link->unwritten_bytes = link->tcp.write_queue_size;
    if (now - link->heard_ms >= config->idle_ms) {
        link_drop(link, "no sign of life");
        return;
    }
    if (now - link->pinged_ms > config->idle_ms / 3) {
        link->pinged_ms = now;
        if (!frame_queue(link, FRAME_PING, NULL, 0, 0)) {
            link_drop(link, "out of memory");
            return;
        }
    }
    link_ping_schedule(link);
}

static void link_timer_cb(uv_timer_t *timer)
{
    struct link *link = timer->data;
    const uint64_t late_ms = link_now(link) - link->timer_due_ms;
    switch (link->state) {
    case LINK_WAITING:
        link_dial(link);
        break;
    case LINK_CONNECTING:
        link_drop(link, "no answer to the connection attempt");
        break;
    case LINK_HANDSHAKE:
        link_drop(link, "no hello in time");
        break;
    case LINK_UP:
        /* This process was stopped for a while, so answers may wait in the socket. */
        if (late_ms > link->peers->config.idle_ms / 3) {
            link->heard_ms += late_ms;
        }
        link_up_tick(link);
        break;
    case LINK_RESOLVING: /* libuv can't give up a name look-up */
    case LINK_CLOSING:
        break;
    }
}

/* --- Life ------------------------------------------------------------------------------------------------------- */

struct link *link_new(struct peers *peers, uint64_t id, const char *host, unsigned port)
{
    struct link *link = calloc(1, sizeof(*link));
    if (link == NULL) {
        return NULL;
    }
    link->peers = peers;
    link->id = id;
    link->port = port;
    link->state = LINK_WAITING;
    snprintf(link->host, sizeof(link->host), "%s", host);
    list_init(&link->chunks);
    list_init(&link->writing);
    frame_reader_init(&link->reader, PEER_HELLO_BYTES_MAX);
    uv_timer_init(peers->config.loop, &link->timer);
    link->timer.data = link;
    link->pending = 1;
    list_push(&peers->links, &link->all);
    peers->n_links++;
    peers->handles++;
    link_timer_set(link, link_now(link));
    return link;
}

static bool link_has_socket(const struct link *link)
{
    return link->state == LINK_CONNECTING || link->state == LINK_HANDSHAKE || link->state == LINK_UP;
}

void link_readdress(struct link *link, const char *host, unsigned port)
{
    if (strcmp(link->host, host) == 0 && link->port == port) {
        return;
    }
    snprintf(link->host, sizeof(link->host), "%s", host);
    link->port = port;
    link->refused = false;
    link->reason[0] = '\0';
    if (link_has_socket(link)) {
        link_drop(link, "the peer has a new address");
    }
    link->failures = 0;
    link->dialled_ms = 0;
    if (link->state == LINK_WAITING) {
        link_timer_set(link, link_now(link));
    }
}

void link_poke(struct link *link)
{
    const uint64_t now = link_now(link);
    /* Restart a handshake only once, or on a slow network both nodes would keep ending each other's attempts. */
    if (link->state == LINK_HANDSHAKE && now - link->heard_ms >= link->peers->config.backoff_max_ms &&
        !link->was_poked) {
        link->was_poked = true;
        link_drop(link, "no hello, and the peer has connected to this node again");
        return;
    }
    /* A peer that has refused this node may have been admitted since. That is tried once, for the same reason. */
    if (link->state != LINK_WAITING || (link->refused && link->was_poked)) {
        return;
    }
    link->was_poked = link->was_poked || link->refused;
    link->failures = 0;
    link_timer_set(link, now);
}

static void link_timer_closed_cb(uv_handle_t *handle)
{
    link_part_closed(handle->data);
}

void link_remove(struct link *link)
{
    assert(!link->removed);
    link->removed = true;
    list_remove(&link->all);
    link->peers->n_links--;
    if (link_has_socket(link)) {
        link_drop(link, "removed");
    }
    if (link->state == LINK_RESOLVING) {
        (void)uv_cancel((uv_req_t *)&link->resolve); /* a running look-up delays freeing the link until it ends */
    }
    uv_close((uv_handle_t *)&link->timer, link_timer_closed_cb);
}
