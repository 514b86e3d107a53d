/* Decides whether sockets are spread over the I/O threads. Pure: the caller passes in the traffic and the time.
 *
 * A hand-over to a sleeping thread and back takes longer than a read and a write. It pays only if several connections
 * together keep the owner's loop busy with their sockets. */
#ifndef LOCKSTEP_NET_TRANSPORT_SPREAD_H
#define LOCKSTEP_NET_TRANSPORT_SPREAD_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define SPREAD_PERIOD_MS 100u
/* Threads begin to work after a period with so many reads and writes, about a tenth of a core, of so many connections.
 * They end after SPREAD_CALM_MS with less than half of these calls, or fewer connections. */
#define SPREAD_CALLS 2000u
#define SPREAD_CONNECTIONS 4u
#define SPREAD_CALM_MS 2000u
/* So many bytes count as one more call. */
#define SPREAD_CALL_BYTES (16u * 1024)

/* Starts as zeros. */
struct spread {
    /* public, read only */
    bool is_on;
    /* private */
    uint64_t period, since_ms, busy_ms;
    uint64_t calls, connections; /* of this period */
};

/* A connection has read or written. `*period` is its own, and starts as 0. `now_ms` never goes back. */
void spread_count(struct spread *spread, uint64_t *period, size_t bytes, uint64_t now_ms);

#endif
