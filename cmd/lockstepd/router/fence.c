/* If a tunnel is lost with a write in flight, its requests are in doubt. A *barrier* enters the queue before them. It
 * goes to the same shard and group, whoever owns the slots by then, and its reply reports which writes were executed
 * (executor/remote/settlement.h). */
#include "cmd/lockstepd/router/internal.h"

#include "cmd/lockstepd/executor/remote/settlement.h"

#define DRIFT_PART 4u /* two nodes' clock rates differ by less than 1/DRIFT_PART */

struct routed *fence_next(const struct routed *fence, const struct routed *r)
{
    for (struct list *l = r->link.next; l != &fence->queue->requests; l = l->next) {
        struct routed *next = LIST_OWNER(l, struct routed, link);
        if (next->state == ROUTED_IN_DOUBT && next->fence == fence) {
            return next;
        }
    }
    return NULL;
}

/* Queues a barrier before the upstream's oldest request. NULL: no write was sent, or memory is exhausted. */
static struct routed *add_fence(const struct upstream *u, uint64_t sent)
{
    struct router_queue *q = u->queue;
    struct routed *first = NULL;
    const struct routed *write = NULL;

    for (struct list *l = q->requests.next; l != &q->requests && write == NULL; l = l->next) {
        struct routed *r = LIST_OWNER(l, struct routed, link);
        if (r->state == ROUTED_SENT && r->upstream == u) {
            first = first != NULL ? first : r;
            write = r->may_change && r->offset < sent ? r : NULL;
        }
    }
    struct routed *fence = write != NULL ? calloc(1, sizeof *fence) : NULL;
    if (fence == NULL) {
        return NULL;
    }
    fence->queue = q;
    fence->input = write->input;
    fence->input.to = (struct destination){write->input.to.group, STORE_NO_SLOT, u->peer.shard, u->identity};
    fence->input.flags = ROUTER_NEEDS_SESSION;
    fence->input.head.kind = FORWARD_RECORD;
    fence->input.head.tag.number = STORE_TAG_FENCE;
    if (routed_keep(fence, &(struct store_request){.command = NULL}) != NULL) {
        free(fence);
        return NULL;
    }
    list_push(&first->link, &fence->link);
    return fence;
}

void fence_take_back(struct upstream *u, uint64_t sent, enum tunnel_reason reason)
{
    struct router_queue *q = u->queue;
    const struct routed *fence = reason == TUNNEL_LOST && !PLANT(PLANT_FORWARD_RESENT) ? add_fence(u, sent) : NULL;

    while (!lane_is_empty(&u->lane)) {
        const struct list *list = list_empty(&u->lane.declined) ? &u->lane.sent : &u->lane.declined;
        struct routed *r = LIST_OWNER(list->next, struct routed, lane_link);
        if (fence != NULL && r->offset < sent && r->request != NULL) {
            r->fence = fence;
            routed_set_state(r, ROUTED_IN_DOUBT);
        } else if (reason < TUNNEL_CLOSED && r->may_change && r->offset < sent && !PLANT(PLANT_FORWARD_RESENT)) {
            q->is_broken = true;
            routed_finish(r, EXEC_NOT_KNOWN, ERROR_REMOTE_LOST);
        } else if (reason == TUNNEL_OVERFLOW) {
            routed_finish(r, EXEC_REFUSED, ERROR_NO_MEMORY);
        } else if (reason == TUNNEL_CLOSED && (r->input.flags & ROUTER_BLOCKS) != 0 && q->input_ended) {
            q->is_broken = true;
            routed_finish(r, EXEC_REFUSED, NULL);
        } else {
            routed_retry(r, reason == TUNNEL_MOVED ? ERROR_SLOT_MOVING : ERROR_SHARD_DOWN);
        }
    }
}

/* True if this try of a blocking command has found nothing. GETFILL says so by an array that begins with nil. */
static bool is_idle_try(struct iovec reply)
{
    struct reply_reader reader;
    struct reply_element element;

    reply_reader_init(&reader, reply.iov_base, reply.iov_len);
    reply_next(&reader, &element);
    if (element.kind == REPLY_ARRAY && element.n == 2) {
        reply_next(&reader, &element);
        const bool has_no_value = element.kind == REPLY_NULL;
        if (has_no_value) {
            reply_next(&reader, &element);
        }
        return has_no_value && element.kind == REPLY_INTEGER && element.integer == 0;
    }
    return element.kind == REPLY_NULL || element.kind == REPLY_NULL_ARRAY || element.kind == REPLY_ERROR;
}

/* Resolves a write in doubt. One that the report lacks was not executed, if the report reaches back to when it was
 * sent. One already reported as unknown is never sent again. False: it was not executed, and keeps its state. */
static bool settle_write(struct routed *r, struct settlement_report *report)
{
    const uint64_t age_us = router_now_us(r->queue->router) - r->sent_us;
    const bool is_covered = age_us + age_us / DRIFT_PART < report->head.covers_us || PLANT(PLANT_OUTCOME_FORGOTTEN);
    const bool blocks = (r->input.flags & ROUTER_BLOCKS) != 0;
    struct iovec reply = {.iov_len = 0};
    const bool is_found = settlement_report_find(report, r->input.head.tag.number, &reply);
    struct render render;

    /* Of several tries, only the last one can have taken something. */
    if (is_found ? reply.iov_len > 0 && blocks && is_idle_try(reply) && !PLANT(PLANT_IDLE_TRY_ANSWERS)
                 : is_covered && r->outcome != EXEC_NOT_KNOWN) {
        return false;
    }
    r->is_settled = true;
    if (reply.iov_len == 0) {
        routed_finish(r, EXEC_NOT_KNOWN, ERROR_UNKNOWN);
        return true;
    }
    render_init(&render, &r->reply, r->input.head.proto);
    reply_play_bytes(reply.iov_base, reply.iov_len, &render.reply);
    routed_finish(r, EXEC_EXECUTED, NULL);
    return true;
}

/* Resends the requests that were not executed. Those before an executed write fail instead: they would be reordered. */
static void settle(struct routed *fence, struct settlement_report *report)
{
    unsigned n_left = 0, n_overtaken = 0, i = 0;

    for (struct routed *r = fence; (r = fence_next(fence, r)) != NULL;) {
        if (r->may_change && settle_write(r, report)) {
            n_overtaken = PLANT(PLANT_SETTLED_OUT_OF_ORDER) ? 0 : n_left;
        } else {
            n_left++;
        }
    }
    for (struct routed *r = fence; (r = fence_next(fence, r)) != NULL; i++) {
        if (i < n_overtaken) {
            routed_finish(r, EXEC_REFUSED, ERROR_OVERTAKEN);
        } else {
            routed_retry(r, ERROR_SHARD_DOWN);
        }
    }
}

/* After any error the barrier is retried. It fails if a new shard has the number, which knows none of the writes. */
void fence_replied(struct routed *fence, struct iovec reply)
{
    struct router *router = fence->queue->router;
    struct settlement_report report;

    if (shards_identity(router->shards, fence->input.to.shard) != fence->input.to.identity) {
        routed_finish(fence, EXEC_REFUSED, NULL);
    } else if (settlement_report_read(&report, reply)) {
        router->last_fenced =
            report.head.last_fenced > router->last_fenced ? report.head.last_fenced : router->last_fenced;
        settle(fence, &report);
        routed_finish(fence, EXEC_EXECUTED, NULL);
    } else {
        routed_retry(fence, NULL);
    }
}
