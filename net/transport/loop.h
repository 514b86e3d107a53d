/* Inside net/transport/: an event loop that serves transports, and what a transport does there. Everything is for the
 * thread of that loop, which is the owner's or an I/O thread. */
#ifndef LOCKSTEP_NET_TRANSPORT_LOOP_H
#define LOCKSTEP_NET_TRANSPORT_LOOP_H

#include "net/iteration.h"
#include "net/transport/transports.h"

#define TRANSPORT_INPUT_BYTES (64u * 1024) /* the most input bytes in one report */
#define TRANSPORT_REPORT_BYTES_MAX (sizeof(struct transport_report) + TRANSPORT_INPUT_BYTES + sizeof(struct resp_batch))
/* The most encrypted bytes to read at once. With the rest of a record that OpenSSL holds, they fit into one report. */
#define TRANSPORT_SEALED_BYTES (32u * 1024)

/* A transport that gets several orders at once executes them in this sequence. */
enum transport_order { ORDER_ENTER = 1, ORDER_CREDIT = 2, ORDER_SEND = 4, ORDER_END = 8, ORDER_LEAVE = 16 };

struct transport_loop {
    /* The caller sets these fields before transport_loop_init. */
    struct resp_limits limits;
    /* Returns space of TRANSPORT_REPORT_BYTES_MAX bytes for the next TRANSPORT_INPUT report. */
    struct transport_report *(*room)(struct transport_loop *loop);
    /* Delivers a report, which is in that space unless it has no bytes. Only an urgent report must wake the owner. */
    void (*post)(struct transport_loop *loop, struct transport_report *report, bool is_urgent);
    void (*iteration_ends)(struct transport_loop *loop); /* called after iteration_schedule */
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

/* Initializes the loop. The caller closes it with iteration_close. */
void transport_loop_init(struct transport_loop *loop, uv_loop_t *uv);
/* Resets the counters of bytes and handshakes if a new loop iteration has begun. */
void transport_loop_count(struct transport_loop *loop);
void transport_obey(struct transport *transport, struct transport_loop *loop, unsigned orders);
/* Watch the socket for what the transport waits for. */
void transport_watch(struct transport *transport);
/* Posts an urgent report without bytes. On the owner's loop, the call may end with the transport ordered to leave. */
void transport_notify(struct transport *transport, enum transport_event event, const char *why);
/* `error` is an errno. */
void transport_fail(struct transport *transport, int error);
void transport_fail_tls(struct transport *transport);
void transport_count_tls(struct transport *transport);
void transport_drop_tls(struct transport *transport);
/* If TLS is optional and the client has not begun a handshake, continue without TLS. */
void transport_choose_plain(struct transport *transport);

/* Reads from the socket, which must be readable (read.c). */
void transport_read(struct transport *transport);
/* Sends the remaining output, as far as the socket and this iteration allow (write.c). */
void transport_write(struct transport *transport);
/* Implements transport_try_send. */
size_t transport_write_now(struct transport *transport, struct iovec *pieces, unsigned n, size_t len);
/* Send what TLS has to send, as far as the socket takes it now. Returns 0, EAGAIN or another errno. */
int transport_write_sealed(struct transport *transport);
/* Resumes the transports whose output had to wait for the next iteration. */
void transport_loop_write(struct transport_loop *loop);

#endif
