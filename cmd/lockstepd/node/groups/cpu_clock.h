/* A monotonic clock of the loop thread's CPU time. Each group reads it several times in each iteration, and asking the
 * kernel takes a system call. So for a short time after each call, the thread is assumed to run. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_GROUPS_CPU_CLOCK_H
#define LOCKSTEP_LOCKSTEPD_NODE_GROUPS_CPU_CLOCK_H

#include <stdint.h>

uint64_t cpu_clock_us(void);

#endif
