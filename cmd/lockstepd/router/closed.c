#include "cmd/lockstepd/router/closed.h"

#include "cmd/lockstepd/router/internal.h"

static void wake_waiters(struct router_hold *hold)
{
    while (!list_empty(&hold->holder.waiters)) {
        struct router_queue *waiter = LIST_OWNER(hold->holder.waiters.next, struct router_queue, awaits);
        list_remove(&waiter->awaits);
        router_wake(waiter);
    }
}

void router_hold_begin(struct router_hold *hold, struct router_queue *q, const struct store_request *in)
{
    if (q->hung_up_at != 0 && q->keeps_order && hold->holder.holds == NULL) {
        *hold = (struct router_hold){.holder.hung_up_at = q->hung_up_at,
                                     .until_ms = router_now_ms(q->router) + router_timeout_ms(q->router),
                                     .queue_id = q->id};
        list_init(&hold->holder.waiters);
        key_holds_add(&q->router->holds, &hold->holder, in);
    }
}

void router_hold_set_sent(struct router_hold *hold, bool is_sent)
{
    if (hold->holder.holds != NULL) {
        hold->holder.is_sent = is_sent;
        wake_waiters(hold);
    }
}

void router_hold_end(struct router_hold *hold, struct router *router)
{
    if (hold->holder.holds != NULL) {
        key_holds_release(&router->holds, &hold->holder);
        wake_waiters(hold);
    }
}

void routed_hold(struct routed *r)
{
    struct store_request in;
    struct iovec *words = NULL;

    if (r->state != ROUTED_DONE && r->body != NULL && r->may_change && (r->input.flags & ROUTER_BLOCKS) == 0 &&
        routed_read(r, &in, &words)) {
        router_hold_begin(&r->hold, r->queue, &in);
        router_hold_set_sent(&r->hold, r->state == ROUTED_SENT);
    }
    free(words);
}

void router_hang_up(struct router_queue *q)
{
    if (q->hung_up_at != 0) {
        return;
    }
    q->hung_up_at =
        list_empty(&q->requests) ? ++q->router->arrivals : LIST_OWNER(q->requests.prev, struct routed, link)->arrival;
    for (struct list *l = q->requests.next; l != &q->requests; l = l->next) {
        routed_hold(LIST_OWNER(l, struct routed, link));
    }
    if (!list_empty(&q->awaits)) {
        router_wake(q);
    }
}

uint64_t routed_awaits_closed(const struct routed *r)
{
    struct router_queue *q = r->queue;
    const struct key_holder own = {.hung_up_at = q->hung_up_at};
    struct store_request in;
    struct iovec *words = NULL;

    if (q->router->holds.n == 0 || !r->may_change || !q->keeps_order) {
        return 0;
    }
    struct router_hold *hold =
        (struct router_hold *)(routed_read(r, &in, &words) ? key_holds_find(&q->router->holds, &own, &in, r->arrival)
                                                           : NULL);
    free(words);
    if (hold == NULL || hold->until_ms <= router_now_ms(q->router)) {
        return 0;
    }
    if (hold->holder.is_sent && q->hung_up_at != 0) {
        q->id = hold->queue_id;
        return 0;
    }
    list_move(&hold->holder.waiters, &q->awaits);
    return hold->until_ms;
}
