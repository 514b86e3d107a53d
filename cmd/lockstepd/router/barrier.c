/* If a tunnel is lost with a write in flight, its requests are in doubt. A *barrier* enters the queue before them. It
 * goes to the same shard and group, whoever owns the slots by then, and its reply reports which writes were executed
 * (executor/remote/in_doubt.h). */
#include "cmd/lockstepd/router/internal.h"

#include "cmd/lockstepd/executor/remote/in_doubt.h"

#define DRIFT_PART 4u /* two nodes' clock rates differ by less than 1/DRIFT_PART */

struct routed *barrier_next_in_doubt(const struct routed *barrier, const struct routed *r)
{
    for (struct list *l = r->link.next; l != &barrier->queue->requests; l = l->next) {
        struct routed *next = LIST_OWNER(l, struct routed, link);
        if (next->state == ROUTED_IN_DOUBT && next->barrier == barrier) {
            return next;
        }
    }
    return NULL;
}

/* Queues a barrier before the upstream's oldest request. Returns NULL if no write was sent, or memory runs out. */
static struct routed *add_barrier(const struct upstream *u, uint64_t sent)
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
    struct routed *barrier = write != NULL ? calloc(1, sizeof *barrier) : NULL;
    if (barrier == NULL) {
        return NULL;
    }
    barrier->queue = q;
    barrier->input = write->input;
    barrier->input.to = (struct destination){write->input.to.group, STORE_NO_SLOT, u->peer.shard, u->identity};
    barrier->input.flags = ROUTER_NEEDS_SESSION;
    barrier->input.head.kind = FORWARD_RECORD;
    barrier->input.head.tag.number = STORE_TAG_BARRIER;
    if (routed_copy_body(barrier, &(struct store_request){.command = NULL}) != NULL) {
        free(barrier);
        return NULL;
    }
    list_push(&first->link, &barrier->link);
    return barrier;
}

void barrier_take_back(struct upstream *u, uint64_t sent, enum tunnel_reason reason)
{
    struct router_queue *q = u->queue;
    const struct routed *barrier = reason == TUNNEL_LOST && !PLANT(PLANT_FORWARD_RESENT) ? add_barrier(u, sent) : NULL;

    while (!lane_is_empty(&u->lane)) {
        const struct list *list = list_empty(&u->lane.declined) ? &u->lane.sent : &u->lane.declined;
        struct routed *r = LIST_OWNER(list->next, struct routed, lane_link);
        if (barrier != NULL && r->offset < sent && r->request != NULL) {
            r->barrier = barrier;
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

/* True if this try of a blocking command has found nothing. GETFILL replies [nil, 0] in that case. */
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

/* Resolves a write in doubt. If the report lacks it and covers the time when it was sent, it was not executed: then it
 * keeps its state, and the function returns false. A write already reported as unknown is never resent. */
static bool resolve_write(struct routed *r, struct in_doubt_report *report)
{
    const uint64_t age_us = router_now_us(r->queue->router) - r->sent_us;
    const bool is_covered = age_us + age_us / DRIFT_PART < report->head.covers_us || PLANT(PLANT_OUTCOME_FORGOTTEN);
    const bool blocks = (r->input.flags & ROUTER_BLOCKS) != 0;
    struct iovec reply = {.iov_len = 0};
    const bool is_found = in_doubt_report_find(report, r->input.head.tag.number, &reply);
    struct render render;

    /* Of a blocking command's tries, only the last one can have consumed data. */
    if (is_found ? reply.iov_len > 0 && blocks && is_idle_try(reply) && !PLANT(PLANT_IDLE_TRY_ANSWERS)
                 : is_covered && r->outcome != EXEC_NOT_KNOWN) {
        return false;
    }
    r->is_resolved_by_barrier = true;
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
static void resolve_in_doubt(struct routed *barrier, struct in_doubt_report *report)
{
    unsigned n_left = 0, n_overtaken = 0, i = 0;

    for (struct routed *r = barrier; (r = barrier_next_in_doubt(barrier, r)) != NULL;) {
        if (r->may_change && resolve_write(r, report)) {
            n_overtaken = PLANT(PLANT_SETTLED_OUT_OF_ORDER) ? 0 : n_left;
        } else {
            n_left++;
        }
    }
    for (struct routed *r = barrier; (r = barrier_next_in_doubt(barrier, r)) != NULL; i++) {
        if (i < n_overtaken) {
            routed_finish(r, EXEC_REFUSED, ERROR_OVERTAKEN);
        } else {
            routed_retry(r, ERROR_SHARD_DOWN);
        }
    }
}

/* After an error the barrier is retried. It fails if a new shard, which knows none of the writes, has reused the
 * number. */
void barrier_replied(struct routed *barrier, struct iovec reply)
{
    struct router *router = barrier->queue->router;
    struct in_doubt_report report;

    if (shards_identity(router->shards, barrier->input.to.shard) != barrier->input.to.identity) {
        routed_finish(barrier, EXEC_REFUSED, NULL);
    } else if (in_doubt_report_read(&report, reply)) {
        router->last_closed =
            report.head.last_closed > router->last_closed ? report.head.last_closed : router->last_closed;
        resolve_in_doubt(barrier, &report);
        routed_finish(barrier, EXEC_EXECUTED, NULL);
    } else {
        routed_retry(barrier, NULL);
    }
}
