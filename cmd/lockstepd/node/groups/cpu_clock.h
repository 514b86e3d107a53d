/* The CPU time of the loop's thread, which never goes back. Each group asks several times in each iteration, and the
 * kernel's answer takes a system call. So for a short time after one, the thread counts as running. Loop thread only.
 */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_GROUPS_CPU_CLOCK_H
#define LOCKSTEP_LOCKSTEPD_NODE_GROUPS_CPU_CLOCK_H

#include <stdint.h>

uint64_t cpu_clock_us(void);

#endif
