/* A function on a stack of its own. It may pause in the middle, however deep in calls, and go on later where it was.
 * Only one runs at a time, and all of them, and who runs them, are on one thread. Knows nothing of what it runs. */
#ifndef LOCKSTEP_STORE_COROUTINE_H
#define LOCKSTEP_STORE_COROUTINE_H

#include <stdbool.h>
#include <stddef.h>

/* Room for everything that answering a client may call, and for scripts: Lua nests 200 calls of C functions, of which
 * each may have a buffer of 8 KiB and more. */
#define COROUTINE_COMMAND_BYTES ((size_t)8 * 1024 * 1024)

struct coroutine;

/* Memory is taken only as far as the stack is used. NULL: out of memory. */
struct coroutine *coroutine_new(size_t stack_bytes);
/* Only while no function is paused. */
void coroutine_free(struct coroutine *coroutine);

/* Call function(ctx). True: it has returned. False: it has paused, and coroutine_resume goes on with it. */
bool coroutine_run(struct coroutine *coroutine, void (*function)(void *ctx), void *ctx);
/* Go on with the function that has paused. Returns as coroutine_run does. */
bool coroutine_resume(struct coroutine *coroutine);
/* Called by the function: pause until coroutine_resume. */
void coroutine_pause(struct coroutine *coroutine);
/* Is the caller inside the function? */
bool coroutine_is_running(const struct coroutine *coroutine);

#endif
