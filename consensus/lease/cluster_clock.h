/* Cluster time, which the leader writes into entries. Pure arithmetic on instants passed in. Knows nothing of messages.
 *
 * Cluster time follows the wall clocks of a majority, but only within bounds. Measured on the leader's monotonic clock
 * it runs at least at 1 - rho, and at most at 1 + rho + slew:
 *
 * - Wall clocks that are set forward can't expire the keys of a whole cache at once.
 * - Wall clocks that are set back can't stop time, and keep expired keys alive. At 1 - rho cluster time is never faster
 *   than real time, so no key expires early.
 *
 * Instants are microseconds of the caller's monotonic clock, times are milliseconds since 1970. */
#ifndef LOCKSTEP_CONSENSUS_LEASE_CLUSTER_CLOCK_H
#define LOCKSTEP_CONSENSUS_LEASE_CLUSTER_CLOCK_H

#include <stdbool.h>
#include <stdint.h>

#define CLUSTER_CLOCK_SAMPLES_MAX 15u
/* Bound on clock rate errors, parts per million. */
#define CLUSTER_CLOCK_RHO_PPM 10000u

struct cluster_clock {
    /* private */
    uint64_t slew_ppm;
    uint64_t base_time_us; /* time of the newest entry in the log, or the newest time given out since ... */
    uint64_t base_rest;    /* ... and millionths of a microsecond, so that frequent calls lose nothing */
    uint64_t base_us;      /* the instant at which that was the time */
    bool base_is_live;     /* it was the time at that instant; else it is older than that by nobody knows how much */
};

/* `slew_ppm`: how much faster than real time the clock may run to catch up with the wall clocks. */
void cluster_clock_init(struct cluster_clock *clock, uint32_t slew_ppm);
/* The log that was recovered at the start ends with time `ms`, 0: it has none. */
void cluster_clock_recovered(struct cluster_clock *clock, uint64_t ms, uint64_t now_us);
/* A new entry of this time was appended to the log, here or by the leader: go on from there. That may be earlier than
 * before, if this node led and its entries were replaced, or if it had proposed none: then the earlier time is in
 * nobody's log. */
void cluster_clock_saw(struct cluster_clock *clock, uint64_t ms, uint64_t now_us);
/* An entry or a snapshot of this time came, which may have been made long ago: the time is at least this, and nobody
 * knows how much more. */
void cluster_clock_at_least(struct cluster_clock *clock, uint64_t ms, uint64_t now_us);
/* False until a new entry, or a majority of wall clocks, has set the clock. Until then its next step may be of any
 * size, so nothing that has a deadline may get a time. */
bool cluster_clock_is_set(const struct cluster_clock *clock);
/* The time for the next entry. `samples_ms` are the wall clocks of this node and of other voters, as estimated for
 * now; they are reordered. `voters` is the number of voters: with fewer samples than a majority, the time that has gone
 * by on the monotonic clock is added. */
uint64_t cluster_clock_next(struct cluster_clock *clock, uint64_t now_us, uint64_t *samples_ms, unsigned n,
                            unsigned voters);

#endif
