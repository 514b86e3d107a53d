/* Inside net/transport/: one I/O thread, and the hand-over of orders to it and of reports from it. These functions are
 * for the owner's thread. */
#ifndef LOCKSTEP_NET_TRANSPORT_THREAD_H
#define LOCKSTEP_NET_TRANSPORT_THREAD_H

#include "net/transport/wakeup.h"
#include "net/transport/loop.h"

/* Number of reports that the owner handles in one batch. */
#define THREAD_REPORTS_MAX 32u

struct transport_thread;

/* Starts a thread that signals `wakeup` for urgent reports. Returns NULL if out of memory, threads or descriptors. */
struct transport_thread *transport_thread_new(unsigned number, const struct resp_limits *limits, struct wakeup *wakeup);
/* Waits for the thread to end, and frees it. No transport may be left on its loop. */
void transport_thread_free(struct transport_thread *thread);
struct transport_loop *transport_thread_loop(struct transport_thread *thread);
struct transport_thread *transport_thread_of(struct transport_loop *loop);
/* Returns the thread's CPU time since it started. */
uint64_t transport_thread_cpu_us(const struct transport_thread *thread);
/* Queues orders for a transport, which executes them after transport_thread_pass_orders at the latest. */
void transport_thread_order(struct transport_thread *thread, struct transport *transport, unsigned orders);
void transport_thread_pass_orders(struct transport_thread *thread);
/* Passes the pending reports to `receive`, in small batches. */
void transport_thread_receive(struct transport_thread *thread,
                              void (*receive)(void *, struct transport_report **, unsigned), void *ctx);

#endif
