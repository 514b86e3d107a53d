/* Inside net/transport/: an event loop that serves transports, and what a transport does there. Everything is for the
 * thread of that loop, which is the owner's or an I/O thread. */
#ifndef LOCKSTEP_NET_TRANSPORT_LOOP_H
#define LOCKSTEP_NET_TRANSPORT_LOOP_H

#include "net/iteration.h"
#include "net/transport/transports.h"

#define TRANSPORT_INPUT_BYTES (64u * 1024) /* of one report */
#define TRANSPORT_REPORT_BYTES_MAX (sizeof(struct transport_report) + TRANSPORT_INPUT_BYTES + sizeof(struct resp_batch))
/* Encrypted bytes that are read at once. With the rest of a record that OpenSSL holds, they fit into one report. */
#define TRANSPORT_SEALED_BYTES (32u * 1024)

/* In the order in which a transport obeys them if it gets several at once. */
enum transport_order { ORDER_ENTER = 1, ORDER_CREDIT = 2, ORDER_SEND = 4, ORDER_END = 8, ORDER_LEAVE = 16 };

struct transport_loop {
    /* Set before transport_loop_init. */
    struct resp_limits limits;
    /* Returns space of TRANSPORT_REPORT_BYTES_MAX bytes for the next TRANSPORT_INPUT report. */
    struct transport_report *(*room)(struct transport_loop *loop);
    /* Deliver a report, which is in that space unless it has no bytes. Not urgent: the owner need not be woken for it.
     */
    void (*post)(struct transport_loop *loop, struct transport_report *report, bool is_urgent);
    void (*iteration_ends)(struct transport_loop *loop); /* after iteration_schedule */
    /* public */
    uv_loop_t *uv;
    struct iteration iteration;
    /* private */
    struct list waiting;           /* transports that have more to send than an iteration allowed */
    uint64_t counted_iteration;    /* the loop iteration to which the next two counters apply */
    size_t iteration_bytes;        /* bytes sent */
    unsigned iteration_handshakes; /* TLS handshake steps made */
    char sealed[TRANSPORT_SEALED_BYTES];
};

/* Close it with iteration_close. */
void transport_loop_init(struct transport_loop *loop, uv_loop_t *uv);
/* Bring the counts of the iteration up to date. */
void transport_loop_count(struct transport_loop *loop);
void transport_obey(struct transport *transport, struct transport_loop *loop, unsigned orders);
/* Watch the socket for what the transport waits for. */
void transport_watch(struct transport *transport);
/* An urgent report without bytes. On the owner's loop, the transport may have been ordered to leave afterwards. */
void transport_notify(struct transport *transport, enum transport_event event, const char *why);
/* `error` is an errno. */
void transport_fail(struct transport *transport, int error);
void transport_fail_tls(struct transport *transport);
void transport_count_tls(struct transport *transport);
void transport_drop_tls(struct transport *transport);
/* If TLS is optional and the client has not begun a handshake, continue without TLS. */
void transport_choose_plain(struct transport *transport);

/* read.c: the socket is readable. */
void transport_read(struct transport *transport);
/* write.c: send what is left, as far as the socket and this iteration allow. */
void transport_write(struct transport *transport);
/* See transport_try_send. */
size_t transport_write_now(struct transport *transport, struct iovec *pieces, unsigned n, size_t len);
/* Send what TLS has to send, as far as the socket takes it now. Returns 0, EAGAIN or another errno. */
int transport_write_sealed(struct transport *transport);
/* Let transports send that had to wait for the next iteration. */
void transport_loop_write(struct transport_loop *loop);

#endif
