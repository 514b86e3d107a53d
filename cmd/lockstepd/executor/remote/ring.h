/* Inside the executor: finds remote requests by their numbers, which lie close together. It starts zeroed. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_REMOTE_RING_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_REMOTE_RING_H

#include "cmd/lockstepd/executor/request.h"

struct ring {
    /* public, read only */
    uint64_t first, end; /* the lowest number, and one above the highest; equal if the ring is empty */
    /* private */
    struct exec_request **slots;
    size_t capacity; /* a power of two */
};

void ring_fini(struct ring *ring);
/* Adds a request under its `number`. Returns false if memory runs out. */
bool ring_put(struct ring *ring, struct exec_request *request);
void ring_remove(struct ring *ring, const struct exec_request *request);

static inline bool ring_is_empty(const struct ring *ring)
{
    return ring->first == ring->end;
}

/* Returns the request with this number, or NULL if there is none. */
static inline struct exec_request *ring_get(const struct ring *ring, uint64_t number)
{
    return number - ring->first < ring->end - ring->first ? ring->slots[number & (ring->capacity - 1)] : NULL;
}

#endif
