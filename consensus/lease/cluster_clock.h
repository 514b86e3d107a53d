/* Cluster time, which the leader writes into entries. Pure arithmetic on instants passed in. Knows nothing of messages.
 *
 * A node knows a lower and an upper bound of cluster time, and a leader takes the wall clocks of a majority within
 * these. On the node's monotonic clock, the lower bound advances at 1 - rho and the upper one at 1 + rho + slew:
 *
 * - Wall clocks that are set forward can't expire the keys of a whole cache at once. If they are above the upper
 *   bound, time continues from what the last leader is known to have reached.
 * - Wall clocks that are set back can't stop time, and keep expired keys alive. At 1 - rho cluster time is never faster
 *   than real time, so no key expires early.
 * - A message that arrives late only leaves the bounds further apart, so an outage causes no lag.
 *
 * Instants are microseconds of the caller's monotonic clock, times are milliseconds since 1970. */
#ifndef LOCKSTEP_CONSENSUS_LEASE_CLUSTER_CLOCK_H
#define LOCKSTEP_CONSENSUS_LEASE_CLUSTER_CLOCK_H

#include <stdbool.h>
#include <stdint.h>

/* Bound on clock rate errors, parts per million. */
#define CLUSTER_CLOCK_RHO_PPM 10000u

struct cluster_clock_bound {
    uint64_t time_us;
    uint64_t rest;  /* millionths of a microsecond, so that frequent calls lose nothing */
    uint64_t at_us; /* the instant at which the bound had this value */
};

struct cluster_clock {
    /* private */
    uint64_t slew_ppm;
    struct cluster_clock_bound lower, upper;
    struct cluster_clock_bound reached; /* lower bound of the leader's time, from its least delayed report */
    bool has_upper;                     /* false after a start: the length of the outage is unknown */
};

/* `slew_ppm` says how much faster than real time the clock may run to catch up with the wall clocks. */
void cluster_clock_init(struct cluster_clock *clock, uint32_t slew_ppm);
/* Set the lower bound to `ms`, the time of the log's last entry. The bound may fall if this node led, and its entries
 * were replaced or it had proposed none: the later time is then in nobody's log. */
void cluster_clock_saw(struct cluster_clock *clock, uint64_t ms, uint64_t now_us);
/* Raise the lower bound to `ms`, the time of an entry or snapshot that may be old. */
void cluster_clock_at_least(struct cluster_clock *clock, uint64_t ms, uint64_t now_us);
/* Record that the leader's cluster time was `ms` at some instant from `since_us` to `now_us`. */
void cluster_clock_measured(struct cluster_clock *clock, uint64_t ms, uint64_t since_us, uint64_t now_us);

/* Returns the upper bound, or UINT64_MAX if there is none. */
uint64_t cluster_clock_upper_ms(const struct cluster_clock *clock, uint64_t now_us);
/* A follower's estimate of cluster time, given its own wall clock. */
uint64_t cluster_clock_estimate(const struct cluster_clock *clock, uint64_t now_us, uint64_t wall_ms);
/* Returns the time for the next entry, from which both bounds continue. `wall_ms` is what the wall clocks of a majority
 * say. If it is 0 (unknown), the time that has passed on the monotonic clock is added instead. */
uint64_t cluster_clock_next(struct cluster_clock *clock, uint64_t now_us, uint64_t wall_ms);
/* Like cluster_clock_next, for wall clocks whose two middle ones are `low_ms` and `high_ms`. The lower one counts,
 * unless it is more than 100 ms behind the cluster's time. Then the time follows the monotonic clock, up to the higher
 * one. */
uint64_t cluster_clock_next_between(struct cluster_clock *clock, uint64_t now_us, uint64_t low_ms, uint64_t high_ms);

#endif
