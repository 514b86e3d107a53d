/* Commands that took long go into the slow log and into the history of LATENCY, and large ones into the other
 * logs of COMMANDLOG. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_SLOW_CALLS_H
#define LOCKSTEP_LOCKSTEPD_SESSION_SLOW_CALLS_H

struct sessions;

/* Call at the start, and after a change of the options slowlog-*, commandlog-* and latency-monitor-threshold. */
void slow_calls_configure(struct sessions *sessions);

#endif
