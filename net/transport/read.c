/* A transport reads, and decrypts, straight into its report, and parses the requests there. */
#include <assert.h>
#include <errno.h>
#include <sys/socket.h>

#include "net/tls/tls.h"
#include "net/transport/loop.h"

/* Maximum reads from one socket before the others are served. */
#define ITERATION_READS_MAX 16u
/* Handshakes take much CPU time, so only a few of their steps are made in one iteration. */
#define ITERATION_HANDSHAKES_MAX 8u

static void input_post(struct transport *transport, struct transport_report *report, size_t len)
{
    assert(len <= TRANSPORT_INPUT_BYTES);
    *report = (struct transport_report){.transport = transport, .event = TRANSPORT_INPUT, .len = (uint32_t)len};
    struct resp_batch *batch = transport_report_batch(report);
    resp_batch_parse(batch, &transport->loop->limits, report->bytes, len);
    report->size = (size_t)((char *)&batch->cells[batch->n_cells] - (char *)report);
    transport->credit -= (int64_t)len;
    transport->loop->post(transport->loop, report, true);
}

static void input_end(struct transport *transport)
{
    transport->state = TRANSPORT_DEAF;
    transport_notify(transport, TRANSPORT_INPUT_ENDED, NULL);
}

/* Returns the number of bytes read, or 0 if none are available or an error or EOF was reported to the owner. */
static size_t receive(struct transport *transport, char *to, size_t room)
{
    const ssize_t len = recv(transport->fd, to, room, 0);
    if (len == 0) {
        input_end(transport);
    } else if (len < 0 && errno != EAGAIN && errno != EINTR) {
        transport_fail(transport, errno);
    }
    return len > 0 ? (size_t)len : 0;
}

/* Reads from a socket without TLS. Returns true if the socket may have more input. */
static bool read_plain(struct transport *transport)
{
    struct transport_report *report = transport->loop->room(transport->loop);
    const size_t room = transport->credit < TRANSPORT_INPUT_BYTES ? (size_t)transport->credit : TRANSPORT_INPUT_BYTES;
    const size_t len = receive(transport, report->bytes, room);
    if (len > 0) {
        input_post(transport, report, len);
    }
    return len == room;
}

/* Advances the TLS handshake. Returns true once it is complete. */
static bool run_handshake(struct transport *transport)
{
    const enum tls_status status = tls_handshake(transport->tls);
    if (status == TLS_OK) {
        transport->state = TRANSPORT_READING;
        transport_notify(transport, TRANSPORT_HANDSHAKE_DONE, NULL);
    } else if (status != TLS_AGAIN) {
        transport_fail_tls(transport);
    }
    return status == TLS_OK;
}

static void decrypt(struct transport *transport)
{
    struct transport_report *report = transport->loop->room(transport->loop);
    enum tls_status status = TLS_OK;
    size_t len = 0;
    while (status == TLS_OK) {
        size_t more = 0;
        status = tls_read(transport->tls, report->bytes + len, TRANSPORT_INPUT_BYTES - len, &more);
        len += status == TLS_OK ? more : 0;
    }
    if (status == TLS_FAILED) {
        transport_fail_tls(transport);
        return;
    }
    if (len > 0) {
        input_post(transport, report, len);
    }
    if (status == TLS_END && transport->state == TRANSPORT_READING) {
        input_end(transport);
    }
}

static bool read_sealed(struct transport *transport)
{
    struct transport_loop *loop = transport->loop;
    const char *unsent;
    transport_loop_count(loop);
    if (transport->state != TRANSPORT_READING && loop->iteration_handshakes++ >= ITERATION_HANDSHAKES_MAX) {
        return false;
    }
    const size_t len = receive(transport, loop->sealed, sizeof(loop->sealed));
    if (len == 0) {
        return false;
    }
    if (transport->state == TRANSPORT_SILENT && !tls_begins(loop->sealed[0])) {
        transport_drop_tls(transport);
        transport->state = TRANSPORT_READING;
        transport_notify(transport, TRANSPORT_NOT_TLS, NULL);
        return false;
    }
    if (transport->state == TRANSPORT_SILENT) {
        transport->state = TRANSPORT_HANDSHAKE;
    }
    tls_feed(transport->tls, loop->sealed, len);
    if (transport->state == TRANSPORT_READING || run_handshake(transport)) {
        decrypt(transport);
    }
    if (transport->tls == NULL || transport->state == TRANSPORT_BROKEN) {
        return false;
    }
    transport_count_tls(transport);
    if (transport->is_polled && !transport->is_blocked && tls_output(transport->tls, &unsent) > 0) {
        transport_write(transport); /* send the handshake's output */
    }
    return len == sizeof(loop->sealed);
}

/* Decides by the first byte between a TLS handshake and a plain request. Returns false if it has not arrived. */
static bool choose_protocol(struct transport *transport)
{
    char first = 0;
    if (recv(transport->fd, &first, 1, MSG_PEEK) < 0 && (errno == EAGAIN || errno == EINTR)) {
        return false;
    }
    if (tls_begins(first)) {
        transport->state = TRANSPORT_HANDSHAKE;
    } else {
        transport_choose_plain(transport);
    }
    return true;
}

void transport_read(struct transport *transport)
{
    for (unsigned i = 0; i < ITERATION_READS_MAX; i++) {
        if (!transport->is_polled || transport->credit <= 0 || transport->state == TRANSPORT_DEAF ||
            transport->state == TRANSPORT_BROKEN) {
            return;
        }
        if (transport->state == TRANSPORT_UNDECIDED && !choose_protocol(transport)) {
            return;
        }
        if (!(transport->tls != NULL ? read_sealed(transport) : read_plain(transport))) {
            return;
        }
    }
}
