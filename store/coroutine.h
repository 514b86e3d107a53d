/* A stackful coroutine: a function that can pause at any call depth, and be resumed later. Only one runs at a time, and
 * all coroutines and their callers share one thread. Knows nothing of what it runs. */
#ifndef LOCKSTEP_STORE_COROUTINE_H
#define LOCKSTEP_STORE_COROUTINE_H

#include <stdbool.h>
#include <stddef.h>

/* A stack size that suffices for any command, scripts included: Lua nests up to 200 calls of C functions, each of which
 * may have a buffer of 8 KiB or more. */
#define COROUTINE_COMMAND_BYTES ((size_t)8 * 1024 * 1024)

struct coroutine;

/* Returns a coroutine, or NULL if out of memory. Stack pages become resident only when they are used. */
struct coroutine *coroutine_new(size_t stack_bytes);
/* The coroutine must not be paused. */
void coroutine_free(struct coroutine *coroutine);

/* Calls function(ctx). Returns true if it has returned, or false if it has paused; coroutine_resume continues it. */
bool coroutine_run(struct coroutine *coroutine, void (*function)(void *ctx), void *ctx);
/* Continues the function that has paused. Returns as coroutine_run does. */
bool coroutine_resume(struct coroutine *coroutine);
/* The running function calls this to pause until coroutine_resume. */
void coroutine_pause(struct coroutine *coroutine);
/* True if the caller is running on this coroutine. */
bool coroutine_is_running(const struct coroutine *coroutine);

#endif
