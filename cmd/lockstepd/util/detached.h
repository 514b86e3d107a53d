/* Threads that nobody waits for. */
#ifndef LOCKSTEP_LOCKSTEPD_UTIL_DETACHED_H
#define LOCKSTEP_LOCKSTEPD_UTIL_DETACHED_H

#include <stdbool.h>

/* The thread has a small stack, and ends with the process at the latest. False: it can't be started. */
bool detached_run(void *(*run)(void *arg), void *arg);

#endif
