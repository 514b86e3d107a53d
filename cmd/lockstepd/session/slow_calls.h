/* Commands that took long go into the slow log and into the history of LATENCY, and large ones into the other
 * logs of COMMANDLOG. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_SLOW_CALLS_H
#define LOCKSTEP_LOCKSTEPD_SESSION_SLOW_CALLS_H

#include "cmd/lockstepd/observe/meter.h"

struct sessions;

/* meter.slow, with the sessions as its context. */
void slow_calls_cb(void *sessions, const struct meter_call *call);
/* After a change of the options slowlog-*, commandlog-* and latency-monitor-threshold. */
void slow_calls_configure(struct sessions *sessions);

#endif
