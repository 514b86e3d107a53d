#include "consensus/lease/cluster_clock.h"

#include <assert.h>

#include "consensus/quorum.h"

#define PPM 1000000u

void cluster_clock_init(struct cluster_clock *clock, uint32_t slew_ppm)
{
    *clock = (struct cluster_clock){.slew_ppm = slew_ppm};
}

static void set_base(struct cluster_clock *clock, uint64_t ms, uint64_t now_us)
{
    clock->base_time_us = ms * 1000;
    clock->base_rest = 0;
    clock->base_us = now_us;
}

void cluster_clock_recovered(struct cluster_clock *clock, uint64_t ms, uint64_t now_us)
{
    assert(!clock->base_is_live);
    set_base(clock, ms, now_us);
}

void cluster_clock_saw(struct cluster_clock *clock, uint64_t ms, uint64_t now_us)
{
    set_base(clock, ms, now_us);
    clock->base_is_live = true;
}

bool cluster_clock_is_set(const struct cluster_clock *clock)
{
    return clock->base_is_live;
}

struct moment {
    uint64_t us;
    uint64_t rest; /* millionths of a microsecond */
};

/* The time if it has run at `rate_ppm` of the monotonic clock since the base. */
static struct moment at_rate(const struct cluster_clock *clock, uint64_t elapsed_us, uint64_t rate_ppm)
{
    const uint64_t rest = clock->base_rest + elapsed_us % PPM * rate_ppm;

    return (struct moment){clock->base_time_us + elapsed_us / PPM * rate_ppm + rest / PPM, rest % PPM};
}

static uint64_t elapsed_since_base(const struct cluster_clock *clock, uint64_t now_us)
{
    return now_us > clock->base_us ? now_us - clock->base_us : 0;
}

void cluster_clock_at_least(struct cluster_clock *clock, uint64_t ms, uint64_t now_us)
{
    if (ms * 1000 > at_rate(clock, elapsed_since_base(clock, now_us), PPM).us) {
        set_base(clock, ms, now_us);
    }
}

/* The time that the wall clocks say, within the bounds. */
static struct moment follow(const struct cluster_clock *clock, uint64_t elapsed_us, uint64_t wall_us)
{
    const struct moment least = at_rate(clock, elapsed_us, PPM - CLUSTER_CLOCK_RHO_PPM);
    const struct moment most = at_rate(clock, elapsed_us, PPM + CLUSTER_CLOCK_RHO_PPM + clock->slew_ppm);

    if (wall_us <= least.us) {
        return least;
    }
    /* No new entry since the start: nobody knows for how long the cluster stood still, so the wall clocks decide. */
    return wall_us < most.us || !clock->base_is_live ? (struct moment){.us = wall_us} : most;
}

uint64_t cluster_clock_next(struct cluster_clock *clock, uint64_t now_us, uint64_t *samples_ms, unsigned n,
                            unsigned voters)
{
    const uint64_t elapsed_us = elapsed_since_base(clock, now_us);
    struct moment next = at_rate(clock, elapsed_us, PPM);

    if (n > voters / 2) {
        next = follow(clock, elapsed_us, quorum_reached(samples_ms, n) * 1000);
        clock->base_is_live = true;
    }
    clock->base_time_us = next.us;
    clock->base_rest = next.rest;
    clock->base_us = now_us;
    return clock->base_time_us / 1000;
}
