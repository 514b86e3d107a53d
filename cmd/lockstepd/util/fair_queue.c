#include "cmd/lockstepd/util/fair_queue.h"

#include <assert.h>
#include <stddef.h>

static bool is_before(const struct fair_flow *a, const struct fair_flow *b)
{
    return a->finish != b->finish ? a->finish < b->finish : a->arrival < b->arrival;
}

/* Merge two heaps into `*slot`, which is a member of `parent` or else the root. */
static void merge(struct fair_flow **slot, struct fair_flow *parent, struct fair_flow *a, struct fair_flow *b)
{
    while (a != NULL && b != NULL) {
        struct fair_flow *top = is_before(a, b) ? a : b;
        b = top == a ? b : a;
        a = top->right;
        top->right = top->left;
        top->parent = parent;
        *slot = parent = top;
        slot = &top->left;
    }
    *slot = a != NULL ? a : b;
    if (*slot != NULL) {
        (*slot)->parent = parent;
    }
}

void fair_queue_remove(struct fair_flow *flow)
{
    struct fair_flow *parent = flow->parent;

    if (!fair_flow_waits(flow)) {
        return;
    }
    struct fair_flow **slot = parent == NULL         ? &flow->queue->first
                              : parent->left == flow ? &parent->left
                                                     : &parent->right;
    assert(*slot == flow);
    merge(slot, parent, flow->left, flow->right);
    flow->arrival = 0;
    flow->queue->n--;
}

void fair_queue_put(struct fair_queue *queue, struct fair_flow *flow, uint64_t cost)
{
    assert(!fair_flow_waits(flow) || flow->queue == queue);
    const bool was_idle = !fair_flow_waits(flow) && flow != queue->served;
    if (flow->queue != queue || (was_idle && flow->start < queue->now)) {
        flow->start = queue->now;
    }
    fair_queue_remove(flow);
    flow->queue = queue;
    flow->finish = flow->start + cost;
    flow->arrival = ++queue->arrivals;
    flow->left = flow->right = NULL;
    queue->n++;
    merge(&queue->first, NULL, queue->first, flow);
}

void fair_queue_charge(struct fair_flow *flow, uint64_t cost)
{
    struct fair_queue *queue = flow->queue;

    /* Flows that leave take their share with them, so the virtual time must catch up with those that stay. */
    queue->now = flow->start > queue->now ? flow->start : queue->now;
    queue->now += cost / (queue->n + !fair_flow_waits(flow));
    if (queue->first != NULL && queue->first->finish < queue->now) {
        queue->now = queue->first->finish; /* or a new flow would wait until the others have caught up */
    }
    flow->start += cost;
    queue->served = flow;
}
