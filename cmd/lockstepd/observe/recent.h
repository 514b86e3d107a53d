/* By how much a counter has grown in the last minute. Pure. */
#ifndef LOCKSTEP_LOCKSTEPD_OBSERVE_RECENT_H
#define LOCKSTEP_LOCKSTEPD_OBSERVE_RECENT_H

#include <stdint.h>

#define RECENT_S 60u

/* Starts as zeros. */
struct recent {
    uint64_t growth; /* public, read only */
    /* private */
    uint64_t seconds[RECENT_S], total;
    unsigned oldest;
};

/* Call it every second. If `total` has fallen, the counter is taken to have been reset. */
static inline void recent_tick(struct recent *recent, uint64_t total)
{
    const uint64_t growth = total >= recent->total ? total - recent->total : total;

    recent->growth = recent->growth - recent->seconds[recent->oldest] + growth;
    recent->seconds[recent->oldest] = growth;
    recent->oldest = (recent->oldest + 1) % RECENT_S;
    recent->total = total;
}

#endif
