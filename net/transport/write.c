/* A transport sends the output that it was lent, without copying it. With TLS it encrypts one part at a time, and the
 * next only when the socket has taken the last. So a slow client holds little more memory than without TLS. */
#include <errno.h>
#include <sys/socket.h>

#include "base/number.h"
#include "net/tls/tls.h"
#include "net/transport/loop.h"

/* A loop sends at most this much per iteration: some milliseconds of work. A system call counts as CALL_BYTES. */
#define ITERATION_BYTES_MAX (16u * 1024 * 1024)
#define CALL_BYTES (16u * 1024)
#define CHUNKS_MAX 64u                 /* buffers per system call */
#define WRITE_BYTES_MAX (1024u * 1024) /* bytes per system call */
#define SEAL_BYTES (128u * 1024)       /* bytes encrypted at a time: a few TLS records */

/* Count `len` bytes as sent. After the last ones, report TRANSPORT_SENT: `lent` then belongs to the owner again. */
static void progress(struct transport *transport, size_t len)
{
    if (len == 0) {
        return;
    }
    const size_t before = atomic_fetch_sub_explicit(&transport->unsent, 2 * len, memory_order_acq_rel);
    if (before / 2 > len) {
        return;
    }
    struct transport_report report = {.transport = transport, .event = TRANSPORT_SENT, .size = sizeof(report)};
    transport->loop->post(transport->loop, &report, before % 2 != 0);
}

/* Returns 0 if the socket has taken all `*len` bytes, else EAGAIN or another errno. *len is what it has taken. */
static int transmit(struct transport *transport, struct iovec *pieces, unsigned n, size_t *len)
{
    const struct msghdr message = {.msg_iov = pieces, .msg_iovlen = n};
    const size_t wanted = *len;
    const ssize_t sent = n == 1 ? send(transport->fd, pieces[0].iov_base, wanted, MSG_NOSIGNAL)
                                : sendmsg(transport->fd, &message, MSG_NOSIGNAL);
    *len = sent > 0 ? (size_t)sent : 0;
    transport->loop->iteration_bytes += CALL_BYTES + *len;
    if (sent < 0 && errno != EINTR) {
        return errno;
    }
    return *len == wanted ? 0 : EAGAIN;
}

static int write_plain(struct transport *transport)
{
    struct iovec pieces[CHUNKS_MAX];
    struct outgoing_cursor cursor = transport->cursor;
    const size_t most = min_u64(transport->left, WRITE_BYTES_MAX);
    size_t len = 0;
    unsigned n = 0;
    if (most == 0) {
        return 0;
    }
    for (; n < CHUNKS_MAX && len < most; n++) {
        pieces[n] = outgoing_next(&transport->lent, &cursor, most - len);
        len += pieces[n].iov_len;
    }
    const int error = transmit(transport, pieces, n, &len);
    if (error == 0) {
        transport->cursor = cursor;
    }
    for (size_t done = 0; error != 0 && done < len;) {
        done += outgoing_next(&transport->lent, &transport->cursor, len - done).iov_len;
    }
    transport->left -= len;
    progress(transport, len);
    return error;
}

int transport_write_sealed(struct transport *transport)
{
    const char *data;
    size_t len = tls_output(transport->tls, &data);
    if (len == 0) {
        return 0;
    }
    const int error = transmit(transport, &(struct iovec){(void *)(uintptr_t)data, len}, 1, &len);
    tls_sent(transport->tls, len);
    return error;
}

/* Encrypts and sends the next part of the output. Returns 0 or an errno, which is EPROTO if TLS has failed. */
static int write_encrypted(struct transport *transport)
{
    for (const bool is_free = transport->sealed == 0;
         is_free && transport->left > 0 && transport->sealed < SEAL_BYTES;) {
        const struct iovec piece = outgoing_next(&transport->lent, &transport->cursor, SEAL_BYTES - transport->sealed);
        if (tls_write(transport->tls, piece.iov_base, piece.iov_len) != TLS_OK) {
            return EPROTO;
        }
        transport->sealed += piece.iov_len;
        transport->left -= piece.iov_len;
    }
    const int error = transport_write_sealed(transport);
    transport_count_tls(transport);
    if (error == 0) {
        const size_t len = transport->sealed;
        transport->sealed = 0;
        progress(transport, len);
    }
    return error;
}

static bool has_send_budget(struct transport_loop *loop)
{
    transport_loop_count(loop);
    return loop->iteration_bytes < ITERATION_BYTES_MAX;
}

void transport_write(struct transport *transport)
{
    struct transport_loop *loop = transport->loop;
    int error = 0;
    list_remove(&transport->waiting);
    transport_choose_plain(transport);
    do {
        if (!has_send_budget(loop)) {
            list_push(&loop->waiting, &transport->waiting);
            iteration_schedule(&loop->iteration);
            break;
        }
        error = transport->tls != NULL ? write_encrypted(transport) : write_plain(transport);
    } while (error == 0 && transport->left > 0);
    transport->is_blocked = error == EAGAIN;
    if (error == EPROTO && transport->tls != NULL) {
        transport_fail_tls(transport);
    } else if (error != 0 && error != EAGAIN) {
        transport_fail(transport, error);
    }
}

size_t transport_write_now(struct transport *transport, struct iovec *pieces, unsigned n, size_t len)
{
    if (transport->tls != NULL || transport->state == TRANSPORT_BROKEN || len > WRITE_BYTES_MAX ||
        !has_send_budget(transport->loop)) {
        return 0;
    }
    (void)transmit(transport, pieces, n, &len);
    return len;
}

void transport_loop_write(struct transport_loop *loop)
{
    while (!list_empty(&loop->waiting) && has_send_budget(loop)) {
        struct transport *transport = LIST_OWNER(loop->waiting.next, struct transport, waiting);
        transport_write(transport);
        transport_watch(transport);
    }
}
