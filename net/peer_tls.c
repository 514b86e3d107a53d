/* The TLS code that incoming and outgoing connections between nodes share. */
#include "net/peer_private.h"
#include "net/tls_stream.h"

#define RECORD_BYTES (16u * 1024)

const char *peer_tls_resume(struct peer_tls *t, struct frame_reader *reader)
{
    struct tls *tls = t->tls;
    for (;;) {
        char *space;
        size_t room, len = 0;
        t->has_more = frame_reader_is_full(reader);
        if (t->has_more) {
            return NULL;
        }
        if (frame_reader_space(reader, RECORD_BYTES, &space, &room) != FRAME_OK) {
            return "out of memory";
        }
        switch (tls_read(tls, space, room, &len)) {
        case TLS_OK:
            frame_reader_fed(reader, len);
            break;
        case TLS_AGAIN:
        case TLS_END: /* the socket reports the end, too, after the last frames have been handled */
            return NULL;
        case TLS_FAILED:
            return tls_error(tls);
        }
    }
}

const char *peer_tls_receive(struct peer_tls *t, uv_tcp_t *tcp, struct frame_reader *reader, const char *bytes,
                             size_t len)
{
    const char *why = NULL;
    tls_feed(t->tls, bytes, len);
    if (!t->ready) {
        const enum tls_status status = tls_handshake(t->tls);
        t->ready = status == TLS_OK;
        why = status == TLS_FAILED ? tls_error(t->tls) : status == TLS_END ? "closed by the peer" : NULL;
    }
    if (t->ready) {
        why = peer_tls_resume(t, reader);
    }
    tls_stream_try(t->tls, (uv_stream_t *)tcp);
    return why;
}

int peer_tls_put(struct peer_tls *t, uv_tcp_t *tcp, char *frame, size_t len)
{
    const char *rest;
    if (t->tls == NULL) {
        uv_buf_t buf = uv_buf_init(frame, (unsigned)len);
        const int written = uv_try_write((uv_stream_t *)tcp, &buf, 1);
        return written < 0 ? written : (size_t)written == len ? 0 : UV_EAGAIN;
    }
    if (tls_write(t->tls, frame, len) != TLS_OK) {
        return UV_EPROTO;
    }
    tls_stream_try(t->tls, (uv_stream_t *)tcp);
    return tls_output(t->tls, &rest) == 0 ? 0 : UV_EAGAIN;
}

void peer_tls_fini(struct peer_tls *t)
{
    tls_free(t->tls);
    *t = (struct peer_tls){0};
}
