/* The system's clocks, for code that has no env. Any thread. */
#ifndef LOCKSTEP_LOCKSTEPD_UTIL_WALL_CLOCK_H
#define LOCKSTEP_LOCKSTEPD_UTIL_WALL_CLOCK_H

#include <stdint.h>
#include <time.h>

/* Returns the time of day in microseconds since 1970, as TIME shows it. It may jump, so no timeout depends on it.
 * time() may lag this clock by a tick. */
static inline uint64_t wall_clock_us(void)
{
    struct timespec now;

    (void)clock_gettime(CLOCK_REALTIME, &now);
    return (uint64_t)now.tv_sec * 1000000 + (uint64_t)now.tv_nsec / 1000;
}

static inline uint64_t monotonic_ms(void)
{
    struct timespec now;

    (void)clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

#endif
