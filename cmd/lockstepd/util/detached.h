/* Threads that nobody waits for. */
#ifndef LOCKSTEP_LOCKSTEPD_UTIL_DETACHED_H
#define LOCKSTEP_LOCKSTEPD_UTIL_DETACHED_H

#include <stdbool.h>

/* Starts a thread with a small stack, which ends with the process at the latest. Returns false if it can't. */
bool detached_run(void *(*run)(void *arg), void *arg);

#endif
