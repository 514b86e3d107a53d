/* Calls that sessions defer to the next loop iteration. They run before any group ends that iteration. While one group
 * calls a session back, the session must not submit to another group: that group may have ended its iteration already,
 * and the request would wait until something else wakes the loop. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_UTIL_DEFERRED_H
#define LOCKSTEP_LOCKSTEPD_UTIL_DEFERRED_H

#include <uv.h>

#include "net/list.h"

/* Embedded by its owner. */
struct deferred_call {
    /* public: set before deferred_init */
    void (*run)(struct deferred_call *step);
    /* private */
    struct list link;
};

struct deferred_queue {
    /* public, optional: called after each call, and by a long call between its parts. It may cancel any call. If it
     * returns false, the remaining calls wait for the next iteration. */
    bool (*checkpoint)(struct deferred_queue *steps);
    /* private */
    uv_idle_t idle; /* active while calls are waiting, so that the loop does not sleep */
    struct list waiting;
};

void deferred_queue_init(struct deferred_queue *steps, uv_loop_t *loop);
/* No deferred call runs after this. The loop must run one more iteration before the memory is released. */
void deferred_queue_close(struct deferred_queue *steps);

static inline bool deferred_checkpoint(struct deferred_queue *steps)
{
    return steps->checkpoint == NULL || steps->checkpoint(steps);
}

void deferred_init(struct deferred_call *step);
/* Run the call once, in the next loop iteration. A call that is scheduled already keeps its place. */
void deferred_schedule(struct deferred_queue *steps, struct deferred_call *step);
/* Does nothing if the call is not scheduled. */
void deferred_cancel(struct deferred_call *step);

#endif
