/* A TCP proxy to other ports of this machine that adds latency, but does not limit the rate. A route can be
 * partitioned. `lockstep dev` puts the proxy between nodes of different regions. Knows nothing of nodes. Runs in a
 * process of its own, or in a test's. */
#ifndef LOCKSTEP_LOCKSTEP_DEV_DELAY_H
#define LOCKSTEP_LOCKSTEP_DEV_DELAY_H

#include <stdatomic.h>
#include <uv.h>

struct delay_route {
    unsigned host, port; /* where to listen: on 127.0.0.`host` */
    unsigned to;         /* the port of 127.0.0.1 that connections are passed on to */
    /* Borrowed; another process may change it. While it is true, bytes vanish, and neither end is notified. Afterwards
     * the connections that have lost any are closed. */
    const atomic_bool *is_cut;
};

/* Listens, and forwards connections for as long as the loop runs. Bytes are delayed by `delay_ms` in each direction.
 * Returns 0, or a libuv error for `*failed`. */
int delay_open(uv_loop_t *loop, const struct delay_route *routes, unsigned n, unsigned delay_ms,
               const struct delay_route **failed);

#endif
