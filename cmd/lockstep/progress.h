/* Shows the progress of long commands. One thread only. */
#ifndef LOCKSTEP_LOCKSTEP_PROGRESS_H
#define LOCKSTEP_LOCKSTEP_PROGRESS_H

#include <stdint.h>

/* Shows "12 of 340 MiB" on standard error, if that is a terminal: once a second, and not in the first second. */
void progress_show(uint64_t bytes, uint64_t of_bytes);
/* Like progress_show, with a bar, the rate of `things` ("keys") and the remaining time: "[#### ] 52 % 520000 keys,
 * 85000/s, 5 s left". `done` counts up to `of`, and had the value `begun` at `begun_ms` (now_ms). */
struct progress {
    uint64_t done, of, begun, begun_ms;
    uint64_t n; /* things done since begun_ms */
    const char *things;
};
void progress_bar(const struct progress *progress);
/* Removes the progress line. Call it before anything else is printed. */
void progress_clear(void);

/* Prints "lockstep COMMAND: waiting: REASON" on standard error, also into a log: when the reason has changed, and not
 * within a second of the first call. */
void progress_wait(const char *command, const char *reason);

#endif
