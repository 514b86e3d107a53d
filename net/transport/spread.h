/* Decides over how many I/O threads the sockets are spread. Pure: the caller passes in the traffic and the time.
 *
 * A hand-over to a sleeping thread and back takes longer than a read and a write. It pays only if several connections
 * together keep the owner's loop busy with their sockets. Each further thread makes the batches smaller, and is one
 * more to wake. So as few threads work as can keep up. */
#ifndef LOCKSTEP_NET_TRANSPORT_SPREAD_H
#define LOCKSTEP_NET_TRANSPORT_SPREAD_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define SPREAD_PERIOD_MS 100u
/* The first thread is activated after a period with this many reads and writes, about a tenth of a core, on this many
 * connections. It stays active while there are half as many calls. */
#define SPREAD_CALLS 2000u
#define SPREAD_CONNECTIONS 4u
/* This many bytes count as one more system call. */
#define SPREAD_CALL_BYTES (16u * 1024)
/* Another thread is activated after a period in which the others were this busy. It stays active while they would be
 * this busy without it. */
#define SPREAD_MORE_PERCENT 70u
#define SPREAD_KEEP_PERCENT 55u
/* A thread is deactivated when it has not been needed for this long. */
#define SPREAD_CALM_MS 2000u

/* The struct starts zeroed. */
struct spread {
    /* public */
    unsigned threads_max;
    unsigned threads; /* read only */
    /* private */
    uint64_t period, since_ms, needed_ms;
    uint64_t cpu_us;             /* the threads' CPU time at since_ms */
    uint64_t calls, connections; /* counted in this period */
};

/* True if the current period has ended. `now_ms` must never decrease. */
static inline bool spread_is_due(const struct spread *spread, uint64_t now_ms)
{
    return now_ms - spread->since_ms >= SPREAD_PERIOD_MS;
}

/* Updates `threads`; call it when spread_is_due. `cpu_us` is the CPU time of all I/O threads since they started. */
void spread_decide(struct spread *spread, uint64_t now_ms, uint64_t cpu_us);
/* Counts a read or write of a connection. Each connection has its own `*period`, which starts as 0. */
void spread_count(struct spread *spread, uint64_t *period, size_t bytes);

#endif
