/* Keeps later writes from overtaking those of a closed connection (executor/fairness/key_holds.h). The writes of one
 * connection wait for each other at a change of shard, and two connections may use different nodes of a shard.
 *
 * A queue whose input has ended holds the keys of its writes, until the last of them is done. Later writes of other
 * clients to these keys stay queued. A write that this node's executor has is ordered there. A queue holds nothing for
 * a request that may block, or while its client does not read its replies, since either can last for ever. */
#include "cmd/lockstepd/router/internal.h"

static bool is_ordered(const struct routed *r)
{
    return r->may_change && r->queue->keeps_order && (r->input.flags & ROUTER_BLOCKS) == 0;
}

void router_closed_hold(struct routed *r)
{
    struct router_queue *q = r->queue;
    struct store_request in;
    struct iovec *words;

    if (r->state == ROUTED_DONE || r->body == NULL || !is_ordered(r) || q->is_unread) {
        return;
    }
    if (routed_read(r, &in, &words)) {
        key_holds_add(&q->router->holds, &q->holder, &in);
        q->last_held = r;
    }
    free(words);
}

void router_closed_begin(struct router_queue *q)
{
    if (q->holder.hung_up_at != 0) {
        return;
    }
    q->holder.hung_up_at =
        list_empty(&q->requests) ? ++q->router->arrivals : LIST_OWNER(q->requests.prev, struct routed, link)->arrival;
    for (struct list *l = q->requests.next; l != &q->requests; l = l->next) {
        router_closed_hold(LIST_OWNER(l, struct routed, link));
    }
}

void router_closed_release(struct router_queue *q)
{
    q->last_held = NULL;
    key_holds_release(&q->router->holds, &q->holder);
    while (!list_empty(&q->holder.waiters)) {
        struct router_queue *waiter = LIST_OWNER(q->holder.waiters.next, struct router_queue, awaits);
        list_remove(&waiter->awaits);
        router_wake(waiter);
    }
}

bool router_closed_delays(const struct routed *r)
{
    struct router_queue *q = r->queue;
    struct store_request in;
    struct iovec *words = NULL;

    if (q->router->holds.n == 0 || !r->may_change || !q->keeps_order) {
        return false;
    }
    struct key_holder *holder =
        routed_read(r, &in, &words) ? key_holds_find(&q->router->holds, &q->holder, &in, r->arrival) : NULL;
    free(words);
    if (holder != NULL) {
        list_move(&holder->waiters, &q->awaits);
    }
    return holder != NULL;
}
