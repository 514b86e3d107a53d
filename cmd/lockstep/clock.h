/* Time for commands that measure, or wait between attempts. Any thread. */
#ifndef LOCKSTEP_LOCKSTEP_CLOCK_H
#define LOCKSTEP_LOCKSTEP_CLOCK_H

#include <stdint.h>

/* Reads a monotonic clock, for durations and deadlines. */
uint64_t now_ms(void);
/* Returns the wall-clock time since 1970. */
uint64_t wall_ms(void);
/* Sleeps. Returns early if a signal arrives. */
void pause_ms(unsigned ms);

#endif
