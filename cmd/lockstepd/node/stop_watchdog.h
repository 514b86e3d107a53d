/* Ends the process if its stop hangs. A stop waits for writes in flight and closes files, which takes for ever if a
 * disk hangs. Ending instead is like a crash, so nothing that was acknowledged is lost. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_STOP_WATCHDOG_H
#define LOCKSTEP_LOCKSTEPD_NODE_STOP_WATCHDOG_H

#include "cmd/lockstepd/config/log.h"

/* From now on, the process exits with `code` if this thread is idle for five seconds in a row. Time in which it works,
 * such as freeing a large dataset, does not count. Borrows `log` until stop_watchdog_cancel. */
void stop_watchdog_start(const struct log *log, int code);
void stop_watchdog_cancel(void);

#endif
