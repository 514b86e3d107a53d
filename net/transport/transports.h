/* Transports: the socket side of client connections. A transport reads, decrypts and parses, and it encrypts and
 * writes. It knows nothing of what requests mean. Everything here is for the thread of `transports_config.loop`, the
 * owner's.
 *
 * The owner gives a transport orders, and gets reports. A transport is served by the owner's own loop, where both are
 * calls, or by an I/O thread, where both are handed over once per loop iteration:
 *
 *                   orders: bits in the transport, and one list of transports for each thread
 *     owner's loop ---------------------------------------------------------------> I/O thread
 *                  <---------------------------------------------------------------
 *                   reports: one ring for each thread, into which its sockets are read
 *
 * Two hand-overs make a request slower, so transports move to the threads only under load (spread.h). To move, a
 * transport leaves one loop, and enters the other when its last report has arrived. Orders wait meanwhile. Threads
 * without work sleep.
 *
 * Bounds: a transport reads only as far as it has credit, and sends one `struct outgoing` at a time. A thread whose
 * ring is full waits for the owner. The owner never waits for a thread. */
#ifndef LOCKSTEP_NET_TRANSPORT_TRANSPORTS_H
#define LOCKSTEP_NET_TRANSPORT_TRANSPORTS_H

#include <uv.h>

#include <stdatomic.h>

#include "net/list.h"
#include "net/tls/keys.h"
#include "net/transport/outgoing.h"

/* The initial read credit of a transport, in bytes. With TLS it may exceed its credit by one report. */
#define TRANSPORT_CREDIT_BYTES (128u * 1024)
/* Data that different threads write is this far apart, to avoid false sharing. */
#define TRANSPORT_APART _Alignas(64)

struct tls;
struct transports;
struct transport_loop;

enum transport_event {
    TRANSPORT_INPUT,          /* input bytes, which are plaintext until transport_end */
    TRANSPORT_INPUT_ENDED,    /* the client sends nothing more */
    TRANSPORT_SENT,           /* transport_unsent has been 0; may come late, unless transport_await_sent was called */
    TRANSPORT_HANDSHAKE_DONE, /* the TLS handshake is complete */
    TRANSPORT_NOT_TLS,        /* the client does not speak TLS, and the transport continues without it */
    TRANSPORT_TLS_FAILED,     /* call transport_end or transport_close; `why` is valid until then */
    TRANSPORT_FAILED,         /* call transport_close; `why` is static */
    TRANSPORT_LEFT /* after transport_close, the last report: the socket may be closed, and the transport freed */
};

struct transport_report {
    struct transport *transport;
    const char *why;
    enum transport_event event;
    uint32_t len;  /* the length of `bytes` */
    uint64_t size; /* the size of the whole report, in bytes */
    char bytes[];  /* followed by the used part of a struct resp_batch */
};

/* Returns the bytes of a TRANSPORT_INPUT report, parsed as if a request began with them. */
static inline struct resp_batch *transport_report_batch(struct transport_report *report)
{
    return (struct resp_batch *)(void *)(report->bytes + ((report->len + 7) & ~7u));
}

/* Each connection embeds one transport. */
struct transport {
    /* public: the owner sets it before transport_send, and leaves it alone until transport_unsent is 0 */
    TRANSPORT_APART struct outgoing lent;
    /* Everything below is private. Both threads write these. */
    _Atomic size_t unsent; /* twice the bytes of `lent`, plus 1 after transport_await_sent */
    _Atomic unsigned orders;
    _Atomic uint32_t new_credit, tls_bytes;
    struct transport *next_ordered;
    /* Only the owner's thread uses these. */
    TRANSPORT_APART struct transports *transports;
    struct transport_loop *place; /* the loop that serves the transport, or that it is leaving */
    unsigned held_orders;         /* orders deferred while the transport changes loops */
    bool is_leaving, is_moving;
    uint32_t ticket; /* selects its I/O thread; 0: none yet */
    uint64_t period; /* the last period in which spread_count counted this transport */
    /* Only the thread of its loop uses these. */
    TRANSPORT_APART struct transport_loop *loop;
    struct tls *tls; /* NULL if the connection does not use TLS, or no longer does */
    int fd;
    int watched; /* the events that `poll` watches */
    int64_t credit;
    struct outgoing_cursor cursor;
    size_t left;   /* bytes of `lent` after the cursor */
    size_t sealed; /* bytes before the cursor that are encrypted, but not all sent */
    enum {
        TRANSPORT_UNDECIDED, /* TLS is optional, and neither side has sent anything */
        TRANSPORT_SILENT,
        TRANSPORT_HANDSHAKE,
        TRANSPORT_READING,
        TRANSPORT_DEAF,
        TRANSPORT_BROKEN
    } state;
    bool is_polled, is_blocked;
    struct list waiting; /* link in the loop's queue of transports that wait to send */
    uv_poll_t poll;
};

struct transports_config {
    uv_loop_t *loop;
    struct resp_limits limits;
    unsigned threads, cores; /* as in server_config */
    bool threads_always;
    void *ctx;
    /* Reports of each transport come in order. They are borrowed until return. TRANSPORT_FAILED and
     * TRANSPORT_TLS_FAILED may come from inside transport_open and transport_send, and TRANSPORT_LEFT from inside
     * transport_close of a transport that is not open. */
    void (*receive)(void *ctx, struct transport_report *const *reports, unsigned n);
};

struct transports_stats {
    uint64_t threaded_reads, threaded_writes;
    unsigned threads_active;
};

/* Starts the threads. Returns NULL if out of memory, threads or descriptors. */
struct transports *transports_new(const struct transports_config *config);
/* Ends the threads, and calls `closed` with the config's ctx when nothing is left on the loop. All transports must have
 * left before the call. */
void transports_close(struct transports *transports, void (*closed)(void *ctx));
/* Hand over the orders now, instead of at the end of the iteration. */
void transports_pass_orders(struct transports *transports);
/* Receive the reports for which no thread has woken the owner. Don't call it from inside `receive`. */
void transports_receive(struct transports *transports);
void transports_set_threads_always(struct transports *transports, bool always);
struct transports_stats transports_stats(const struct transports *transports);

/* Initializes a zeroed transport, with TLS unless `keys` is NULL. `takes_plain` makes TLS optional. Returns false if
 * out of memory. */
bool transport_init(struct transport *transport, struct transports *transports, struct tls_keys *keys,
                    bool takes_plain);
/* Frees the transport's resources, except for `lent`. */
void transport_fini(struct transport *transport);
/* The socket is borrowed until TRANSPORT_LEFT. */
void transport_open(struct transport *transport, int fd);
void transport_give_credit(struct transport *transport, uint32_t bytes);
/* Sends from the caller's memory if that is possible at once, and returns how many of the `len` bytes were sent. `lent`
 * must be empty. An error is reported by the next transport_send. */
size_t transport_try_send(struct transport *transport, struct iovec *pieces, unsigned n, size_t len);
/* Send `lent`, which is not empty. */
void transport_send(struct transport *transport);
/* If transport_unsent is above 0 after this call, TRANSPORT_SENT comes as soon as it is 0. */
void transport_await_sent(struct transport *transport);
/* Tell the client that nothing more will follow. All output must have been sent. */
void transport_end(struct transport *transport);
void transport_close(struct transport *transport);
/* After transport_close: true if the transport is done with `lent` even before TRANSPORT_LEFT. */
bool transport_has_stopped(const struct transport *transport);

static inline size_t transport_unsent(const struct transport *transport)
{
    return atomic_load_explicit(&transport->unsent, memory_order_acquire) / 2;
}

/* Returns the bytes allocated outside the struct, excluding shared ones. */
static inline size_t transport_memory(const struct transport *transport)
{
    return outgoing_memory(&transport->lent) + atomic_load_explicit(&transport->tls_bytes, memory_order_relaxed);
}

#endif
