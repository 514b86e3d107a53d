/* Re-checks waiting requests whose answer depends on the state of this node's replicas (wait.answer). That state
 * changes only with an event, and each event causes a loop iteration. So the checks run in the loop's prepare phase,
 * and no timer polls. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_UTIL_WATCHERS_H
#define LOCKSTEP_LOCKSTEPD_UTIL_WATCHERS_H

#include "cmd/lockstepd/util/deferred.h"

/* The most watchers checked in one loop iteration. The loop does not sleep before it has checked the rest. */
#define WATCHERS_PER_ITERATION 64u

/* Embedded by its owner, with an initialised link. */
struct watcher {
    /* public */
    void (*check)(struct watcher *watcher); /* may remove the watcher */
    struct list link;
};

struct watchers {
    /* private */
    uv_prepare_t prepare; /* active while there are watchers */
    struct deferred_queue *steps;
    struct deferred_call again;
    struct list unchecked, checked; /* the watchers that this round has yet to check, and has checked */
};

void watchers_init(struct watchers *watchers, uv_loop_t *loop, struct deferred_queue *steps);
/* No watcher is checked after this. The loop must run one more iteration before the memory is released. */
void watchers_close(struct watchers *watchers);
/* Does nothing if the watcher was added before. list_remove on its link removes it. */
void watchers_add(struct watchers *watchers, struct watcher *watcher);
/* Call it if a watcher has more to do even without an event: keeps the loop from sleeping. */
void watchers_again(struct watchers *watchers);

#endif
