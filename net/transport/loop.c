#include "net/transport/loop.h"

#include <assert.h>
#include <sys/socket.h>

#include "net/tls/tls.h"

static void work_cb(struct iteration *iteration)
{
    transport_loop_write(iteration->data);
}

static bool flush_cb(struct iteration *iteration)
{
    struct transport_loop *loop = iteration->data;
    loop->iteration_ends(loop);
    return !list_empty(&loop->waiting);
}

void transport_loop_init(struct transport_loop *loop, uv_loop_t *uv)
{
    loop->uv = uv;
    list_init(&loop->waiting);
    loop->iteration = (struct iteration){.data = loop, .work = work_cb, .flush = flush_cb};
    iteration_init(&loop->iteration, uv);
}

void transport_loop_count(struct transport_loop *loop)
{
    if (loop->counted_iteration == loop->iteration.number) {
        return;
    }
    loop->counted_iteration = loop->iteration.number;
    loop->iteration_bytes = 0;
    loop->iteration_handshakes = 0;
}

/* --- Reports ---------------------------------------------------------------------------------------------------- */

void transport_notify(struct transport *transport, enum transport_event event, const char *why)
{
    struct transport_report report = {.transport = transport, .why = why, .event = event, .size = sizeof(report)};
    transport->loop->post(transport->loop, &report, true);
}

static void transport_stop(struct transport *transport)
{
    transport->state = TRANSPORT_BROKEN;
    list_remove(&transport->waiting);
    transport_watch(transport);
}

void transport_fail(struct transport *transport, int error)
{
    transport_stop(transport);
    transport_notify(transport, TRANSPORT_FAILED, uv_strerror(uv_translate_sys_error(error)));
}

void transport_fail_tls(struct transport *transport)
{
    (void)transport_write_sealed(transport); /* send the TLS alert, which tells the client the reason */
    transport_stop(transport);
    transport_notify(transport, TRANSPORT_TLS_FAILED, tls_error(transport->tls));
}

void transport_count_tls(struct transport *transport)
{
    const uint32_t bytes = transport->tls != NULL ? (uint32_t)tls_memory(transport->tls) : 0;
    if (atomic_load_explicit(&transport->tls_bytes, memory_order_relaxed) != bytes) {
        atomic_store_explicit(&transport->tls_bytes, bytes, memory_order_relaxed);
    }
}

void transport_drop_tls(struct transport *transport)
{
    tls_free(transport->tls);
    transport->tls = NULL;
    transport->is_blocked = false;
    transport_count_tls(transport);
}

void transport_choose_plain(struct transport *transport)
{
    if (transport->state == TRANSPORT_UNDECIDED) {
        transport_drop_tls(transport);
        transport->state = TRANSPORT_READING;
    }
}

/* --- The socket ------------------------------------------------------------------------------------------------- */

static void poll_cb(uv_poll_t *handle, int status, int events)
{
    struct transport *transport = LIST_OWNER(handle, struct transport, poll);
    if (status != 0) { /* libuv has stopped polling. A read or write reports the error, after any pending input. */
        events = transport->watched;
        transport->watched = 0;
    }
    if ((events & UV_READABLE) != 0) {
        transport_read(transport);
    }
    if ((events & UV_DISCONNECT) != 0) { /* report the end of the input before the requests of other clients */
        transport_read(transport);
    }
    if ((events & UV_WRITABLE) != 0 && transport->is_polled && transport->state != TRANSPORT_BROKEN) {
        transport_write(transport);
    }
    transport_watch(transport);
}

void transport_watch(struct transport *transport)
{
    const bool reads = transport->state != TRANSPORT_DEAF && transport->credit > 0;
    const int events = transport->state == TRANSPORT_BROKEN
                           ? 0
                           : (reads ? UV_READABLE | UV_DISCONNECT : 0) | (transport->is_blocked ? UV_WRITABLE : 0);
    if (events == transport->watched || !transport->is_polled) {
        return;
    }
    transport->watched = events;
    const int status = uv_poll_start(&transport->poll, events, poll_cb);
    assert(status == 0);
}

/* --- Orders ----------------------------------------------------------------------------------------------------- */

static void transport_enter(struct transport *transport, struct transport_loop *loop)
{
    assert(!transport->is_polled);
    transport->loop = loop;
    transport->watched = 0;
    const int status = uv_poll_init(loop->uv, &transport->poll, transport->fd);
    transport->is_polled = status == 0;
    if (status != 0) {
        transport_fail(transport, -status);
    }
}

/* From now on the transport reports whatever it reads, so that the owner sees whether the client continues sending. */
static void transport_shut_down(struct transport *transport)
{
    assert(transport->left == 0 || transport->state == TRANSPORT_BROKEN);
    transport_choose_plain(transport);
    if (transport->tls != NULL) {
        if (transport->state != TRANSPORT_BROKEN) {
            tls_end(transport->tls);
        }
        (void)transport_write_sealed(transport);
        transport_drop_tls(transport);
    }
    (void)shutdown(transport->fd, SHUT_WR);
    if (transport->state != TRANSPORT_DEAF) {
        transport->state = TRANSPORT_READING;
    }
}

static void left_cb(uv_handle_t *handle)
{
    transport_notify(LIST_OWNER(handle, struct transport, poll), TRANSPORT_LEFT, NULL);
}

static void transport_leave(struct transport *transport)
{
    const char *unsent;
    if (!list_empty(&transport->waiting) || (transport->tls != NULL && tls_output(transport->tls, &unsent) > 0)) {
        transport->is_blocked = true; /* so that another loop continues sending */
    }
    list_remove(&transport->waiting);
    if (!transport->is_polled) {
        transport_notify(transport, TRANSPORT_LEFT, NULL);
        return;
    }
    transport->is_polled = false;
    uv_close((uv_handle_t *)&transport->poll, left_cb);
}

void transport_obey(struct transport *transport, struct transport_loop *loop, unsigned orders)
{
    if ((orders & ORDER_ENTER) != 0) {
        transport_enter(transport, loop);
    }
    if ((orders & ORDER_CREDIT) != 0) {
        transport->credit += atomic_exchange_explicit(&transport->new_credit, 0, memory_order_relaxed);
    }
    if ((orders & ORDER_SEND) != 0 && transport->state != TRANSPORT_BROKEN) {
        assert(transport->left == 0);
        transport->cursor = (struct outgoing_cursor){0};
        transport->left = outgoing_len(&transport->lent);
        transport_write(transport);
    }
    if ((orders & ORDER_END) != 0) {
        transport_shut_down(transport);
    }
    if ((orders & ORDER_LEAVE) != 0) {
        transport_leave(transport);
    } else {
        transport_watch(transport);
    }
}
