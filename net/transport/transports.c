#include "net/transport/transports.h"

#include <assert.h>
#include <stdlib.h>

#include "net/tls/tls.h"
#include "net/transport/spread.h"
#include "net/transport/thread.h"

/* A TLS handshake takes as much CPU time as sending this many bytes. */
#define HANDSHAKE_BYTES (2u * 1024 * 1024)

struct transports {
    struct transports_config config;
    struct transport_loop loop; /* the owner's loop */
    struct spread spread;
    struct transports_stats stats;
    struct wakeup wakeup; /* open if there are threads */
    void (*closed)(void *ctx);
    _Alignas(struct transport_report) char room[TRANSPORT_REPORT_BYTES_MAX];
    unsigned n_threads;
    uint32_t tickets; /* the number of tickets drawn so far */
    struct transport_thread *threads[];
};

/* --- Where a transport is ----------------------------------------------------------------------------------------- */

static bool is_threaded(const struct transport *transport)
{
    return transport->place != &transport->transports->loop;
}

static unsigned threads_active(const struct transports *transports)
{
    return transports->config.threads_always ? transports->n_threads : transports->spread.threads;
}

/* Returns the loop that should serve the transport. A transport draws a ticket, which selects its thread, when it
 * leaves the owner's loop. Idle ones draw none, so the threads get equal shares of the busy ones. */
static struct transport_loop *loop_for(struct transport *transport)
{
    struct transports *transports = transport->transports;
    const unsigned n = threads_active(transports);
    if (n == 0) {
        transport->ticket = 0;
        return &transports->loop;
    }
    if (transport->ticket == 0) {
        transport->ticket = ++transports->tickets;
    }
    return transport_thread_loop(transports->threads[transport->ticket % n]);
}

void transports_set_threads_always(struct transports *transports, bool always)
{
    transports->config.threads_always = always;
}

static void order(struct transport *transport, unsigned orders)
{
    if (transport->is_leaving) {
        transport->held_orders |= orders;
        return;
    }
    transport->is_leaving = (orders & ORDER_LEAVE) != 0;
    if (!is_threaded(transport)) {
        transport_obey(transport, transport->place, orders);
        return;
    }
    transport_thread_order(transport_thread_of(transport->place), transport, orders);
    iteration_schedule(&transport->transports->loop.iteration);
}

static void enter(struct transport *transport)
{
    const unsigned held = transport->held_orders;
    transport->place = loop_for(transport);
    transport->is_leaving = transport->is_moving = false;
    transport->held_orders = 0;
    order(transport, ORDER_ENTER | held);
}

static void threads_decide(struct transports *transports)
{
    const uint64_t now_ms = uv_now(transports->config.loop);
    uint64_t cpu_us = 0;
    if (!spread_is_due(&transports->spread, now_ms)) {
        return;
    }
    for (unsigned i = 0; i < transports->n_threads; i++) {
        cpu_us += transport_thread_cpu_us(transports->threads[i]);
    }
    spread_decide(&transports->spread, now_ms, cpu_us);
}

/* Counts traffic, and moves the transport to another loop if needed. Idle transports never move, so cost nothing. */
static void traffic_count(struct transport *transport, size_t bytes)
{
    struct transports *transports = transport->transports;
    if (transports->n_threads == 0) {
        return;
    }
    threads_decide(transports);
    spread_count(&transports->spread, &transport->period, bytes);
    if (!transport->is_leaving && transport->place != loop_for(transport)) {
        transport->is_moving = true;
        order(transport, ORDER_LEAVE);
    }
}

/* --- Reports ---------------------------------------------------------------------------------------------------- */

static void receive(void *ctx, struct transport_report **reports, unsigned n)
{
    struct transports *transports = ctx;
    unsigned kept = 0;
    for (unsigned i = 0; i < n; i++) {
        struct transport_report *report = reports[i];
        if (report->event == TRANSPORT_LEFT && report->transport->is_moving) {
            /* The owner gets the earlier reports before those of the transport's next loop. */
            transports->config.receive(transports->config.ctx, reports, kept);
            kept = 0;
            enter(report->transport);
            continue;
        }
        if (report->event == TRANSPORT_INPUT) {
            transports->stats.threaded_reads += is_threaded(report->transport);
            traffic_count(report->transport, report->len);
        } else if (report->event == TRANSPORT_HANDSHAKE_DONE) {
            traffic_count(report->transport, HANDSHAKE_BYTES);
        }
        reports[kept++] = report;
    }
    transports->config.receive(transports->config.ctx, reports, kept);
}

static struct transport_report *report_space_cb(struct transport_loop *loop)
{
    return (struct transport_report *)(void *)LIST_OWNER(loop, struct transports, loop)->room;
}

static void post_cb(struct transport_loop *loop, struct transport_report *report, bool is_urgent)
{
    if (is_urgent) {
        receive(LIST_OWNER(loop, struct transports, loop), &report, 1);
    }
}

void transports_receive(struct transports *transports)
{
    for (unsigned i = 0; i < transports->n_threads; i++) {
        transport_thread_receive(transports->threads[i], receive, transports);
    }
}

static void woken_cb(struct wakeup *wakeup)
{
    transports_receive(LIST_OWNER(wakeup, struct transports, wakeup));
}

/* --- Orders ----------------------------------------------------------------------------------------------------- */

void transports_pass_orders(struct transports *transports)
{
    for (unsigned i = 0; i < transports->n_threads; i++) {
        transport_thread_pass_orders(transports->threads[i]);
    }
}

static void iteration_ends_cb(struct transport_loop *loop)
{
    transports_pass_orders(LIST_OWNER(loop, struct transports, loop));
}

bool transport_init(struct transport *transport, struct transports *transports, struct tls_keys *keys, bool takes_plain)
{
    transport->transports = transports;
    transport->place = transport->loop = &transports->loop;
    transport->credit = TRANSPORT_CREDIT_BYTES;
    transport->state = keys == NULL ? TRANSPORT_READING : takes_plain ? TRANSPORT_UNDECIDED : TRANSPORT_SILENT;
    transport->tls = keys != NULL ? tls_new(keys, TLS_SERVER) : NULL;
    list_init(&transport->waiting);
    transport_count_tls(transport);
    return keys == NULL || transport->tls != NULL;
}

void transport_fini(struct transport *transport)
{
    assert(!transport->is_polled);
    tls_free(transport->tls);
}

void transport_open(struct transport *transport, int fd)
{
    transport->fd = fd;
    enter(transport);
}

void transport_give_credit(struct transport *transport, uint32_t bytes)
{
    (void)atomic_fetch_add_explicit(&transport->new_credit, bytes, memory_order_relaxed);
    order(transport, ORDER_CREDIT);
}

void transport_send(struct transport *transport)
{
    const size_t len = outgoing_len(&transport->lent);
    assert(len > 0);
    assert(transport_unsent(transport) == 0);
    atomic_store_explicit(&transport->unsent, 2 * len, memory_order_relaxed);
    transport->transports->stats.threaded_writes += is_threaded(transport);
    order(transport, ORDER_SEND);
    traffic_count(transport, len);
    if (!is_threaded(transport) || transport->is_leaving) {
        transport_await_sent(transport); /* the owner's loop makes only urgent reports */
    }
}

size_t transport_try_send(struct transport *transport, struct iovec *pieces, unsigned n, size_t len)
{
    assert(transport_unsent(transport) == 0);
    const size_t sent =
        is_threaded(transport) || transport->is_leaving ? 0 : transport_write_now(transport, pieces, n, len);
    if (sent > 0) {
        traffic_count(transport, sent);
    }
    return sent;
}

void transport_await_sent(struct transport *transport)
{
    if (transport_unsent(transport) > 0) {
        (void)atomic_fetch_or_explicit(&transport->unsent, 1, memory_order_acq_rel);
    }
}

void transport_end(struct transport *transport)
{
    order(transport, ORDER_END);
}

void transport_close(struct transport *transport)
{
    order(transport, ORDER_LEAVE);
}

bool transport_has_stopped(const struct transport *transport)
{
    return transport->is_leaving && !transport->is_moving && !is_threaded(transport);
}

/* --- Life ------------------------------------------------------------------------------------------------------- */

static void threads_free(struct transports *transports)
{
    while (transports->n_threads > 0) {
        transport_thread_free(transports->threads[--transports->n_threads]);
    }
}

struct transports *transports_new(const struct transports_config *config)
{
    struct transports *transports = calloc(1, sizeof(*transports) + config->threads * sizeof(transports->threads[0]));
    if (transports == NULL) {
        return NULL;
    }
    transports->config = *config;
    transports->wakeup.woken = woken_cb;
    const unsigned spare_cores = config->cores > 1 ? config->cores - 1 : 1;
    transports->spread.threads_max = spare_cores < config->threads ? spare_cores : config->threads;
    for (; transports->n_threads < config->threads; transports->n_threads++) {
        struct transport_thread *thread =
            transport_thread_new(transports->n_threads + 1, &config->limits, &transports->wakeup);
        if (thread == NULL) {
            goto err_after_threads;
        }
        transports->threads[transports->n_threads] = thread;
    }
    if (config->threads > 0 && !wakeup_open(&transports->wakeup, config->loop)) {
        goto err_after_threads;
    }
    transports->loop.limits = config->limits;
    transports->loop.room = report_space_cb;
    transports->loop.post = post_cb;
    transports->loop.iteration_ends = iteration_ends_cb;
    transport_loop_init(&transports->loop, config->loop);
    return transports;

err_after_threads:
    threads_free(transports);
    free(transports);
    return NULL;
}

static void iteration_closed_cb(struct iteration *iteration)
{
    struct transports *transports = LIST_OWNER(iteration, struct transports, loop.iteration);
    transports->closed(transports->config.ctx);
    free(transports);
}

static void wakeup_closed_cb(struct wakeup *wakeup)
{
    iteration_close(&LIST_OWNER(wakeup, struct transports, wakeup)->loop.iteration, iteration_closed_cb);
}

void transports_close(struct transports *transports, void (*closed)(void *ctx))
{
    transports->closed = closed;
    threads_free(transports);
    if (transports->config.threads > 0) {
        wakeup_close(&transports->wakeup, wakeup_closed_cb);
    } else {
        iteration_close(&transports->loop.iteration, iteration_closed_cb);
    }
}

struct transports_stats transports_stats(const struct transports *transports)
{
    struct transports_stats stats = transports->stats;
    stats.threads_active = threads_active(transports);
    return stats;
}
