/* Decides how much of a snapshot file to ask for at once. Pure arithmetic on instants passed in. Knows nothing of files
 * and frames.
 *
 * Chunks share a connection with heartbeats, which must not wait behind them. So the window is the data that the path
 * delivers in one round trip, plus the data that it delivers in an eighth of the election timeout. The first part fills
 * the path. The second part is all that can ever queue up. While the path is not full, each round asks for more than
 * the one before.
 *
 * It also computes when the next chunk may leave under the sender's configured rate. */
#ifndef LOCKSTEP_CONSENSUS_SNAPSHOT_FETCH_WINDOW_H
#define LOCKSTEP_CONSENSUS_SNAPSHOT_FETCH_WINDOW_H

#include <stdint.h>

/* Bounds of the window. A chunk that begins inside the window is sent as a whole. */
#define FETCH_WINDOW_MIN (16u << 10)
#define FETCH_WINDOW_MAX (2u << 20)

struct fetch_window {
    /* private */
    uint64_t queue_us;  /* allowed queueing delay */
    uint64_t rtt_us;    /* the shortest round trip seen, or UINT64_MAX if there was none */
    uint64_t begins_us; /* the beginning of the interval that is being measured, or 0 */
    uint64_t taken;     /* the bytes received in that interval */
    uint32_t bytes;
};

/* Forget all measurements. Call it for each new connection or sender. */
void fetch_window_init(struct fetch_window *window, uint64_t election_timeout_us);
/* Record that a chunk of `len` bytes was accepted at `now_us`. It answers the request sent at `send_time_us`. */
void fetch_window_taken(struct fetch_window *window, uint32_t len, uint64_t send_time_us, uint64_t now_us);
/* Returns the window's size, from FETCH_WINDOW_MIN to FETCH_WINDOW_MAX. */
static inline uint32_t fetch_window_bytes(const struct fetch_window *window)
{
    return window->bytes;
}

/* If the timer for the next chunk fires late, but by no more than this, the delay is made up for. */
#define FETCH_RATE_LATE_US 5000u
/* Returns the instant from which the next chunk may leave, so that on average `rate` bytes per second are sent; `rate`
 * must not be 0. The last chunk had `len` bytes and left at `now_us`. `free_us` is the previous result, or 0 at
 * first. */
uint64_t fetch_next_send_us(uint64_t free_us, uint64_t now_us, uint64_t len, uint64_t rate);

#endif
