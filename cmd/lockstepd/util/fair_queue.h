/* Weighted fair queueing: orders flows so that each gets the same share of work. Pure, and allocates nothing.
 *
 * The queue has a *virtual time*: the work that each flow would have got if all waiting flows were served at once. The
 * first flow is the one whose next item would then finish first. So a cheap item passes costly ones, but only until
 * the virtual time reaches their finish. A flow earns no credit while it is idle. */
#ifndef LOCKSTEP_LOCKSTEPD_UTIL_FAIR_QUEUE_H
#define LOCKSTEP_LOCKSTEPD_UTIL_FAIR_QUEUE_H

#include <stdbool.h>
#include <stdint.h>

/* Embedded by its owner. Starts as zeros. */
struct fair_flow {
    /* public, read only */
    struct fair_queue *queue; /* the queue in which it waits, or last waited */
    uint64_t arrival;         /* orders flows with the same finish; 0: it does not wait */
    /* private */
    uint64_t start, finish;                  /* its next item's start and finish, in virtual time */
    struct fair_flow *parent, *left, *right; /* in a skew heap */
};

/* Starts as zeros. */
struct fair_queue {
    /* public, read only */
    struct fair_flow *first; /* the flow to serve next, or NULL if none waits */
    /* private */
    uint64_t now, arrivals;
    const struct fair_flow *served; /* the flow that was charged last. Only compared: it may be gone */
    unsigned n;
};

static inline bool fair_flow_waits(const struct fair_flow *flow)
{
    return flow->arrival != 0;
}

/* Let the flow wait with an item of this cost. If it waits in this queue already, its item is replaced. */
void fair_queue_put(struct fair_queue *queue, struct fair_flow *flow, uint64_t cost);
/* Does nothing if the flow does not wait. */
void fair_queue_remove(struct fair_flow *flow);
/* Charges a flow that has waited for the work that it was served. Its position changes with the next fair_queue_put. */
void fair_queue_charge(struct fair_flow *flow, uint64_t cost);

#endif
