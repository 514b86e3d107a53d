#include "consensus/lease/cluster_clock.h"

#include <assert.h>

#define PPM 1000000u
/* The slowest apparent rate of a leader's time: it runs at 1 - rho on a slow clock, and a fast clock measures it. */
#define LEADER_SLOWEST_PPM (PPM - 3 * CLUSTER_CLOCK_RHO_PPM)
/* Upper bound of the skew between synchronized wall clocks. */
#define WALL_SKEW_MS_MAX 100u

void cluster_clock_init(struct cluster_clock *clock, uint32_t slew_ppm)
{
    *clock = (struct cluster_clock){.slew_ppm = slew_ppm};
}

static struct cluster_clock_bound bound_at(uint64_t ms, uint64_t at_us)
{
    return (struct cluster_clock_bound){.time_us = ms * 1000, .at_us = at_us};
}

/* The bound at `now_us`, if it has advanced at `rate_ppm` of the monotonic clock. */
static struct cluster_clock_bound advanced(struct cluster_clock_bound from, uint64_t now_us, uint64_t rate_ppm)
{
    const uint64_t elapsed_us = now_us > from.at_us ? now_us - from.at_us : 0;
    const uint64_t rest = from.rest + elapsed_us % PPM * rate_ppm;

    return (struct cluster_clock_bound){from.time_us + elapsed_us / PPM * rate_ppm + rest / PPM, rest % PPM, now_us};
}

static uint64_t fastest_ppm(const struct cluster_clock *clock)
{
    return PPM + CLUSTER_CLOCK_RHO_PPM + clock->slew_ppm;
}

void cluster_clock_saw(struct cluster_clock *clock, uint64_t ms, uint64_t now_us)
{
    clock->lower = bound_at(ms, now_us);
}

void cluster_clock_at_least(struct cluster_clock *clock, uint64_t ms, uint64_t now_us)
{
    if (ms * 1000 > advanced(clock->lower, now_us, PPM).time_us) {
        clock->lower = bound_at(ms, now_us);
    }
}

uint64_t cluster_clock_upper_ms(const struct cluster_clock *clock, uint64_t now_us)
{
    return clock->has_upper ? advanced(clock->upper, now_us, fastest_ppm(clock)).time_us / 1000 : UINT64_MAX;
}

static bool is_later(struct cluster_clock_bound a, struct cluster_clock_bound b)
{
    return a.time_us != b.time_us ? a.time_us > b.time_us : a.rest > b.rest;
}

/* On each side the tighter bound is kept, unless the leader's time contradicts it. */
void cluster_clock_measured(struct cluster_clock *clock, uint64_t ms, uint64_t since_us, uint64_t now_us)
{
    const struct cluster_clock_bound upper = advanced(bound_at(ms, since_us), now_us, fastest_ppm(clock));
    const uint64_t before_ms = cluster_clock_upper_ms(clock, now_us);
    const struct cluster_clock_bound reached = advanced(clock->reached, now_us, LEADER_SLOWEST_PPM);

    if (!clock->has_upper || ms * 1000 > reached.time_us || is_later(reached, upper)) {
        clock->reached = bound_at(ms, now_us);
    }
    if (upper.time_us / 1000 < before_ms || ms > before_ms) {
        clock->upper = upper;
        clock->has_upper = true;
    }
}

/* The time for `wall_ms`, if the lower bound advances at `slowest_ppm`. The upper bound is too high by the delay of a
 * heartbeat response. So it only shows that wall clocks are ahead: to step up to it would cut that delay off every
 * lifetime. */
static struct cluster_clock_bound clamped(const struct cluster_clock *clock, uint64_t now_us, uint64_t wall_ms,
                                          uint64_t slowest_ppm)
{
    const struct cluster_clock_bound lower = advanced(clock->lower, now_us, slowest_ppm);
    const struct cluster_clock_bound upper = advanced(clock->upper, now_us, fastest_ppm(clock));
    const struct cluster_clock_bound reached = advanced(clock->reached, now_us, fastest_ppm(clock));
    const struct cluster_clock_bound slewed = is_later(reached, upper) ? upper : reached;
    const struct cluster_clock_bound wall = bound_at(wall_ms, now_us);
    const struct cluster_clock_bound capped = clock->has_upper && is_later(wall, upper) ? slewed : wall;

    return is_later(capped, lower) ? capped : lower;
}

uint64_t cluster_clock_estimate(const struct cluster_clock *clock, uint64_t now_us, uint64_t wall_ms)
{
    return clamped(clock, now_us, clock->has_upper ? wall_ms : 0, PPM).time_us / 1000;
}

uint64_t cluster_clock_next(struct cluster_clock *clock, uint64_t now_us, uint64_t wall_ms)
{
    clock->lower = clamped(clock, now_us, wall_ms, wall_ms != 0 ? PPM - CLUSTER_CLOCK_RHO_PPM : PPM);
    clock->upper = clock->reached = clock->lower;
    clock->has_upper = true;
    return clock->lower.time_us / 1000;
}

/* A wall clock that is behind cluster time may still be right, since cluster time may be ahead. So the time never steps
 * to `high_ms`, which only keeps it from slowing down. */
uint64_t cluster_clock_next_between(struct cluster_clock *clock, uint64_t now_us, uint64_t low_ms, uint64_t high_ms)
{
    const struct cluster_clock_bound known =
        clock->has_upper && is_later(advanced(clock->reached, now_us, PPM), advanced(clock->lower, now_us, PPM))
            ? clock->reached
            : clock->lower;

    assert(low_ms <= high_ms);
    if (low_ms + WALL_SKEW_MS_MAX >= advanced(known, now_us, LEADER_SLOWEST_PPM).time_us / 1000) {
        return cluster_clock_next(clock, now_us, low_ms);
    }
    if (high_ms <= advanced(known, now_us, PPM).time_us / 1000) {
        return cluster_clock_next(clock, now_us, high_ms);
    }
    clock->lower = known;
    return cluster_clock_next(clock, now_us, 0);
}
