/* Calls that sessions defer to the next loop iteration. They run before any group ends that iteration. While one group
 * calls a session back, the session must not submit to another group: that group may have ended its iteration already,
 * and the request would wait until something else wakes the loop. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_UTIL_STEPS_H
#define LOCKSTEP_LOCKSTEPD_UTIL_STEPS_H

#include <uv.h>

#include "net/list.h"

/* Embedded by its owner. */
struct step {
    /* public: set before step_init */
    void (*run)(struct step *step);
    /* private */
    struct list link;
};

struct steps {
    /* private */
    uv_idle_t idle; /* active while calls are waiting, so that the loop does not sleep */
    struct list waiting;
};

void steps_init(struct steps *steps, uv_loop_t *loop);
/* No deferred call runs after this. The loop must run one more iteration before the memory is released. */
void steps_close(struct steps *steps);

void step_init(struct step *step);
/* Run the call once, in the next loop iteration. */
void step_schedule(struct steps *steps, struct step *step);
static inline bool step_is_scheduled(const struct step *step)
{
    return !list_empty(&step->link);
}
/* Does nothing if the call is not scheduled. */
void step_cancel(struct step *step);

#endif
