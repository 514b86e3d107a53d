/* Timeouts of sessions and commands: any number of them on one libuv timer. Owns the timer. Each timeout is embedded by
 * its owner. Setting and clearing one costs O(log n) at most. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_UTIL_TIMEOUT_H
#define LOCKSTEP_LOCKSTEPD_UTIL_TIMEOUT_H

#include <uv.h>

#include <stdbool.h>
#include <stdint.h>

/* Embedded by its owner. Starts as zeros, except for `fired`, and is not set then. */
struct timeout {
    /* public */
    void (*fired)(struct timeout *timeout); /* the timeout is cleared by then, and may be set again */
    /* private */
    uint64_t at_ms;
    bool is_set;
    /* A pairing heap: each timeout is due no later than its children, which form a list. */
    struct timeout *child, *next;
    struct timeout *prev; /* the one before in that list; for the first child its parent */
};

struct timeouts {
    /* private */
    uv_timer_t timer;
    struct timeout *soonest;
    uint64_t timer_ms; /* when the timer fires, or UINT64_MAX if it is stopped */
};

void timeouts_init(struct timeouts *timeouts, uv_loop_t *loop);
/* No timeout fires after this. The loop must run one more iteration before the memory is released. */
void timeouts_close(struct timeouts *timeouts);

/* Fire at `at_ms` (scale of uv_now), in a later callback even if that time has passed. Moves a timeout that is set. */
void timeout_set(struct timeouts *timeouts, struct timeout *timeout, uint64_t at_ms);
/* Does nothing if the timeout is not set. */
void timeout_clear(struct timeouts *timeouts, struct timeout *timeout);

#endif
