/* The loop in which a command follows a long operation. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_JOBS_FOLLOW_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_JOBS_FOLLOW_H

#include <stddef.h>

enum follow_state { FOLLOW_WAITS, FOLLOW_ADVANCES, FOLLOW_DONE, FOLLOW_FAILED };

/* Polls until the operation is done or has failed, less often as it goes on. Returns FOLLOW_WAITS if it has not
 * advanced for `wait_s` seconds. */
enum follow_state follow_run(enum follow_state (*poll)(void *ctx), void *ctx, unsigned wait_s);
/* Prints a text to standard error, unless it is empty or was the last one. A new text counts as an advance. */
enum follow_state follow_print(const char *text, char *last, size_t size);

#endif
