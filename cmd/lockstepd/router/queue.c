#include "cmd/lockstepd/executor/is_write.h"
#include "cmd/lockstepd/router/internal.h"
#include "cmd/lockstepd/util/account.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

/* Above this many bytes of held replies, only the tunnel that has the oldest request gets a new window. */
#define REPLY_BYTES_MAX ((size_t)1024 * 1024)
#define RETRY_MS_MAX 50u
#define ERROR_BYTES_MAX 256u

void router_wake(struct router_queue *q)
{
    if (!q->is_closed) {
        deferred_schedule(q->router->config.steps, &q->step);
    }
}

static void wake_at(struct router_queue *q, uint64_t at_ms)
{
    if (q->retry_ms == 0 || at_ms < q->retry_ms) {
        q->retry_ms = at_ms;
        timeout_set(q->router->config.timeouts, &q->retry, at_ms);
    }
}

static bool is_coordinated(const struct routed *r)
{
    return exec_reach_crosses(r->input.head.reach);
}

/* --- States ------------------------------------------------------------------------------------------------------- */

#define TO(state) (1u << (state))

void routed_set_state(struct routed *r, enum routed_state state)
{
    static const unsigned transitions[] = {
        [ROUTED_QUEUED] = TO(ROUTED_SENT) | TO(ROUTED_DONE),
        [ROUTED_SENT] = TO(ROUTED_QUEUED) | TO(ROUTED_IN_DOUBT) | TO(ROUTED_DONE),
        [ROUTED_IN_DOUBT] = TO(ROUTED_QUEUED) | TO(ROUTED_DONE),
        [ROUTED_DONE] = 0,
    };
    struct router_queue *q = r->queue;

    assert((transitions[r->state] & TO(state)) != 0);
    if (r->state == ROUTED_SENT) {
        list_remove(&r->lane_link);
        q->n_sent--;
    }
    r->state = state;
    if (state == ROUTED_DONE) {
        router_hold_end(&r->hold, q->router);
    } else {
        router_hold_set_sent(&r->hold, state == ROUTED_SENT);
    }
    if (state == ROUTED_SENT) {
        list_push(r->upstream != NULL ? &r->upstream->lane.sent : &q->local.sent, &r->lane_link);
        q->n_sent++;
        r->at_ms = router_now_ms(q->router);
        r->outcome = EXEC_UNDECIDED;
    } else if (state == ROUTED_DONE) {
        q->reply_bytes += r->reply.len;
        trace_enter(routed_trace(r), PHASE_QUEUE);
    } else {
        resp_buffer_fini(&r->reply); /* the reply with which it was declined */
        r->error = NULL;
        q->next = q->requests.next;
        router_wake(q);
    }
}

void router_check_reply(const struct router_queue *q, struct resp_buffer *reply)
{
    if (reply->len > 0 && !q->is_closed &&
        !account_keeps_reply(node_config(q->router->config.node)->account, reply->len)) {
        resp_buffer_fini(reply);
        reply->failed = true;
    }
}

static void set_done(struct routed *r, enum exec_outcome outcome, const char *error)
{
    router_check_reply(r->queue, &r->reply);
    r->outcome = outcome;
    r->error = !r->reply.failed ? error : r->may_change ? ERROR_UNKNOWN : ERROR_NO_MEMORY;
    routed_set_state(r, ROUTED_DONE);
}

/* If a barrier ends with requests still in doubt, it has failed: they fail too, and the queue is broken. */
void routed_finish(struct routed *r, enum exec_outcome outcome, const char *error)
{
    set_done(r, outcome, error);
    for (struct routed *d = r; r->request == NULL && (d = barrier_next_in_doubt(r, d)) != NULL;) {
        r->queue->is_broken = true;
        set_done(d, d->may_change ? EXEC_NOT_KNOWN : EXEC_REFUSED,
                 d->may_change ? ERROR_REMOTE_LOST : ERROR_AFTER_LOST);
    }
    router_wake(r->queue);
}

/* The backoff grows with the time for which the request has been retried. */
void routed_retry(struct routed *r, const char *error)
{
    const struct router *router = r->queue->router;
    const uint64_t now_ms = router_now_ms(router);
    const bool was_held =
        r->state != ROUTED_QUEUED && now_ms - r->at_ms > ROUTER_TIMEOUT_MS_MIN / 2 && r->request != NULL;

    trace_enter(routed_trace(r), PHASE_FORWARDING);
    if (r->refused_ms == 0 || was_held) { /* it was blocked, or has waited for a move */
        r->refused_ms = now_ms;
    }
    const uint64_t waited_ms = now_ms - r->refused_ms;
    r->at_ms = now_ms + 1 + (waited_ms / 4 < RETRY_MS_MAX ? waited_ms / 4 : RETRY_MS_MAX);
    if ((r->input.deadline_ms != 0 ? now_ms > r->input.deadline_ms : waited_ms > router_timeout_ms(router)) ||
        router_is_retired(router)) {
        /* A coordinator would have taken keys in several shards, so they are no error of the client. */
        routed_finish(r, EXEC_REFUSED, r->outcome == EXEC_SEVERAL_SHARDS ? ERROR_SHARD_DOWN : error);
    } else if (r->state != ROUTED_QUEUED) {
        routed_set_state(r, ROUTED_QUEUED);
    }
}

/* --- Replies ------------------------------------------------------------------------------------------------------ */

/* Passes the reply of the oldest request, which is done, to its owner. A closed queue may outlive the router. */
static void deliver_oldest(struct routed *r, struct iovec reply)
{
    struct router_queue *q = r->queue;
    struct exec_request *request = r->request;

    q->next = q->next == &r->link ? r->link.next : q->next;
    list_remove(&r->link);
    q->reply_bytes -= r->reply.len;
    routed_drop_body(r);
    if (request != NULL) {
        q->n_requests--;
        q->n_abandoned = 0;
        request->outcome = (uint8_t)r->outcome;
        if (!q->is_closed && !r->is_streamed) {
            request->ops->raw(request, reply.iov_base, reply.iov_len);
        }
        q->is_replying = true;
        request->ops->end(request);
        q->is_replying = false;
    }
    if (r->script != 0 && r->outcome == EXEC_EXECUTED) {
        crossings_executed(&q->crossings, r->script, is_coordinated(r));
    }
    if (r->is_resolved_by_barrier && !q->is_closed && q->ops->invalidate != NULL) {
        q->ops->invalidate(q, (struct iovec){.iov_len = 0});
    }
    resp_buffer_fini(&r->reply);
    if (q->is_closed) {
        free(r);
    } else {
        q->router->stats.coordinated += is_coordinated(r) && r->outcome == EXEC_EXECUTED;
        block_pool_put(&q->router->spare, r);
    }
}

/* The loop may miss requests that the owner adds from its callback, but those wake the queue themselves. */
void router_deliver(struct router_queue *q)
{
    for (struct list *l = q->requests.next, *next; l != &q->requests; l = next) {
        struct routed *r = LIST_OWNER(l, struct routed, link);
        char text[ERROR_BYTES_MAX];
        if (r->state != ROUTED_DONE) {
            return;
        }
        const int len = r->error != NULL ? snprintf(text, sizeof text, "-%.250s\r\n", r->error) : 0;
        next = l->next;
        deliver_oldest(r, len > 0 ? (struct iovec){text, (size_t)len} : (struct iovec){r->reply.data, r->reply.len});
    }
}

/* A declined request must not take effect after a later one. So it keeps its error, and fails with that error if a
 * later request was executed. */
void lane_reply(struct router_lane *lane, const struct forward_reply *reply)
{
    struct routed *r = LIST_OWNER(lane->sent.next, struct routed, lane_link);
    struct router_queue *q = r->queue;
    const bool is_due = reply->kind == FORWARD_REPLY && reply->resp.iov_len > 0 && r == routed_oldest(q);

    if (!is_due && reply->resp.iov_len > 0) {
        resp_buffer_append(&r->reply, reply->resp.iov_base, reply->resp.iov_len);
    }
    if (reply->kind == FORWARD_DECLINED) {
        r->outcome = reply->outcome;
        list_move(&lane->declined, &r->lane_link);
        if (reply->outcome == EXEC_SEVERAL_SHARDS) {
            reach_widen(r);
        }
        return;
    }
    while (!list_empty(&lane->declined) && reply->outcome < EXEC_REFUSED) {
        struct routed *overtaken = LIST_OWNER(lane->declined.next, struct routed, lane_link);
        routed_finish(overtaken, overtaken->outcome, overtaken->error);
    }
    set_done(r, reply->outcome, r->error);
    if (is_due) {
        deliver_oldest(r, reply->resp);
    }
    router_deliver(q);
}

size_t router_queue_backlog(const struct router_queue *q)
{
    const struct routed *oldest = routed_oldest(q);

    return oldest != NULL && oldest->state == ROUTED_SENT && oldest->upstream != NULL ? q->reply_bytes : 0;
}

/* Applies backpressure to the tunnels. No event reports when a client has read its replies, so that is polled. */
static void limit_replies(struct router_queue *q, size_t client_backlog)
{
    const struct routed *oldest = routed_oldest(q);
    const bool is_slow = client_backlog > EXEC_BACKLOG_BYTES && !list_empty(&q->upstreams);
    const bool keeps_much = q->reply_bytes > REPLY_BYTES_MAX && oldest != NULL && oldest->state == ROUTED_SENT;

    if (!is_slow && !keeps_much && q->poll_ms == 0) {
        return;
    }
    for (struct list *l = q->upstreams.next; l != &q->upstreams; l = l->next) {
        const struct upstream *u = LIST_OWNER(l, struct upstream, link);
        const bool stalls = is_slow || (keeps_much && u != oldest->upstream);
        if (u->tunnel->is_stalled && !stalls) {
            tunnel_wake(u->tunnel);
        }
        u->tunnel->is_stalled = stalls;
    }
    q->poll_ms = !is_slow && !keeps_much ? 0 : q->poll_ms < RETRY_MS_MAX ? q->poll_ms + 1 : RETRY_MS_MAX;
    if (q->poll_ms != 0) {
        wake_at(q, router_now_ms(q->router) + q->poll_ms);
    } else if (router_queue_waits(q)) {
        router_wake(q);
    }
}

/* --- Sending ------------------------------------------------------------------------------------------------------ */

/* Updates the group of a request that has waited, as its prefix may have moved. Returns NULL, or an error. */
static const char *follow_prefix(struct routed *r)
{
    struct router_queue *q = r->queue;
    struct destination_keys keys = {.node = q->router->config.node};
    struct store_request in;
    struct iovec *words;

    if (routed_read(r, &in, &words) && in.n_watches == 0) { /* watched revisions are valid in one group only */
        destination_add_request(&keys, &in);
    }
    free(words);
    if (keys.are_spread) {
        return destination_spread_error(keys.node);
    }
    if (keys.group != NULL && keys.group != r->input.to.group && !PLANT(PLANT_PREFIX_GROUP_KEPT)) {
        r->input.to.group = keys.group;
        r->input.mode = r->input.mode == EXEC_SESSION ? EXEC_LINEARIZABLE : r->input.mode;
        r->at_ms = 0;
        if (r->link.next == &q->requests && q->ops->rerouted != NULL) {
            q->ops->rerouted(q, keys.group);
        }
    }
    return NULL;
}

/* Brings the destination up to date. Returns NULL, or the error with which the request fails. */
static const char *resolve(struct routed *r)
{
    const struct router *router = r->queue->router;
    const struct destination *to = &r->input.to;
    const bool is_here = (r->input.flags & ROUTER_HERE) != 0;
    const bool may_have_moved =
        r->refused_ms != 0 && (is_here || to->slot != STORE_NO_SLOT) && node_groups(router->config.node) > 1;
    const char *error = r->queue->is_broken ? ERROR_AFTER_LOST : may_have_moved ? follow_prefix(r) : NULL;

    if (error == NULL && r->expires_us != 0 && router_now_us(router) >= r->expires_us) {
        return ERROR_UNKNOWN; /* it may be a retry whose idempotency record expires before it arrives */
    }
    if (error != NULL || is_here) {
        return error;
    }
    error = router->maps != NULL ? reach_resolve(r) : ERROR_NO_MEMORY;
    return to->identity != 0 && to->identity != shards_identity(router->shards, to->shard) ? ERROR_SHARD_DOWN : error;
}

static uint64_t version_of(const struct routed *r)
{
    return (r->input.flags & ROUTER_HERE) != 0 ? 0 : r->queue->router->version;
}

static bool changes_shard(const struct routed *r)
{
    return (r->input.to.shard != r->queue->last.shard || r->queue->spans_shards) &&
           (r->input.flags & ROUTER_SLOT_ORDER) == 0;
}

static bool might_overtake(const struct routed *r)
{
    const struct router_queue *q = r->queue;

    if (q->n_sent == 0 || r->request == NULL) {
        return false;
    }
    return q->version != version_of(r) || r->input.to.group != q->last.group || !list_empty(&q->local.declined) ||
           ((exec_reach_crosses(q->reach) || is_coordinated(r)) && q->reach != r->input.head.reach &&
            !PLANT(PLANT_COORDINATED_OVERTAKEN)) ||
           changes_shard(r) || (q->may_cross && r->input.to.shard != q->last.shard);
}

/* Starts timing a wait for requests to another shard, if ROUTER_SLOT_ORDER would have avoided that wait. */
static void begin_order_wait(const struct routed *r)
{
    struct router_queue *q = r->queue;

    if (q->change_us == 0 && changes_shard(r) && q->version == version_of(r) && r->input.to.group == q->last.group &&
        !exec_reach_crosses(q->reach) && !is_coordinated(r)) {
        q->change_us = router_now_us(q->router);
    }
}

static void end_order_wait(struct router_queue *q)
{
    if (q->change_us != 0) {
        q->router->stats.pipeline_waits++;
        q->router->stats.pipeline_wait_us += router_now_us(q->router) - q->change_us;
        q->change_us = 0;
    }
}

/* All requests in flight to one shard share a transport. Returns an error, or NULL if `r` is sent or stays queued. */
static const char *send_to_shard(struct routed *r)
{
    struct router_queue *q = r->queue;
    struct router *router = q->router;
    const struct destination *to = &r->input.to;
    struct upstream *u = upstream_find(q, to->shard);
    const bool is_own = to->shard == shards_own(router->shards);
    struct shard_peer peer;

    if (u != NULL && (!is_own || !lane_is_empty(&u->lane))) {
        return upstream_send(u, r);
    }
    const bool has_node = node_choice_make(router, to, q->id, &peer);
    if (has_node && (r->input.flags & ROUTER_NEEDS_SESSION) == 0 && router_is_self(router, peer) &&
        router->config.is_fit(router->config.ctx, to->group)) {
        return q->poll_ms == 0 ? local_send(r) : NULL; /* the local transport has no window for backpressure */
    }
    if (is_own && !lane_is_empty(&q->local)) {
        return NULL;
    }
    u = u != NULL || !has_node || !node_choice_open_link(r, peer) ? u : upstream_open(q, to->group, peer, false);
    if (u != NULL) {
        return upstream_send(u, r);
    }
    if (r->request != NULL && r->input.deadline_ms == 0 && router->unlinked_ms[to->shard] > router_timeout_ms(router)) {
        return ERROR_SHARD_DOWN;
    }
    routed_retry(r, ERROR_SHARD_DOWN);
    wake_at(q, r->at_ms);
    return NULL;
}

static void try_to_send(struct routed *r)
{
    struct router_queue *q = r->queue;
    const char *error = resolve(r);

    if (error == NULL && might_overtake(r)) {
        begin_order_wait(r);
        return;
    }
    end_order_wait(q);
    if (error == NULL && r->input.head.reach == EXEC_REACH_ONE_SHOT && (r->input.flags & ROUTER_FOLLOWED) != 0 &&
        r->input.in != NULL && q->n_sent == 0 && r->input.to.shard != 0) {
        router_wake(q); /* the rest of the pipeline may name a lower coordinator */
        return;
    }
    const uint64_t held_until_ms = error == NULL ? routed_awaits_closed(r) : 0;
    if (held_until_ms != 0) {
        wake_at(q, held_until_ms);
        return;
    }
    if (error == NULL && (r->input.flags & ROUTER_HERE) != 0) {
        error = local_send(r); /* the executor checks the same prefixes, so no backoff is needed */
    } else if (error == NULL && r->at_ms > router_now_ms(q->router)) {
        wake_at(q, r->at_ms);
    } else if (error == NULL) {
        error = send_to_shard(r);
    }
    if (error != NULL) {
        routed_finish(r, r->outcome == EXEC_SEVERAL_SLOTS ? EXEC_SEVERAL_SLOTS : EXEC_REFUSED, error);
    } else if (r->state == ROUTED_SENT && r->request != NULL) {
        q->spans_shards = q->n_sent > 1 && (q->spans_shards || r->input.to.shard != q->last.shard);
        q->last = r->input.to;
        q->may_cross = r->script != 0 || (q->may_cross && q->n_sent > 1);
        q->reach = r->input.head.reach;
        q->version = version_of(r);
    }
}

static void send_queued(struct router_queue *q)
{
    for (; q->next != &q->requests; q->next = q->next->next) {
        struct routed *r = LIST_OWNER(q->next, struct routed, link);
        if (r->state == ROUTED_QUEUED) {
            try_to_send(r);
        }
        if (r->state == ROUTED_QUEUED || r->state == ROUTED_IN_DOUBT) {
            return;
        }
    }
}

void router_advance(struct router_queue *q)
{
    send_queued(q);
    router_deliver(q);
    q->has_overflowed = q->has_overflowed || q->reply_bytes > node_config(q->router->config.node)->client_output_bytes;
    limit_replies(q, q->ops->advanced != NULL ? q->ops->advanced(q) : 0);
}

bool router_reserve(struct router *router)
{
    router->reserved =
        router->reserved != NULL ? router->reserved : block_pool_get(&router->spare, sizeof *router->reserved);
    return router->reserved != NULL;
}

void router_submit(struct router_queue *q, struct exec_request *request, const struct router_input *input)
{
    const struct store_request *in = input->in;
    const uint64_t keep_ms = in != NULL ? store_request_keep_ms(in) : 0;
    struct routed *r = q->router->reserved;

    assert(r != NULL);
    assert(!q->is_closed);
    q->router->reserved = NULL;
    memset(r, 0, offsetof(struct routed, local));
    r->queue = q;
    r->request = request;
    r->input = *input;
    r->arrival = ++q->router->arrivals;
    r->may_change =
        in != NULL && (in->command == NULL || exec_may_change(store_command_as_read(in->command, in->argv, in->argc)));
    if (keep_ms != 0) {
        r->expires_us =
            (input->held_since_us != 0 ? input->held_since_us : router_now_us(q->router)) + keep_ms * 1000 / 2;
    }
    request->command = in != NULL ? in->command : NULL;
    request->clears = 0; /* a remote session audits its own flushes */
    list_push(&q->requests, &r->link);
    q->n_requests++;
    if (input->refusal != NULL) {
        routed_finish(r, EXEC_REFUSED, input->refusal);
    }
    if (!router_queue_waits(q)) {
        q->next = &r->link;
        send_queued(q);
    }
    if (r->state == ROUTED_QUEUED && input->to.slot == STORE_SEVERAL_SLOTS && !r->choice.is_made && in != NULL &&
        input->to.group != NULL && q->router->maps != NULL) {
        coordinators_note(r, in);
    }
    const char *error = r->state == ROUTED_QUEUED ? routed_copy_body(r, in) : NULL;
    r->input.in = NULL;
    if (error != NULL) {
        routed_finish(r, EXEC_REFUSED, error);
    }
    if (q->hung_up_at != 0) {
        routed_hold(r);
    }
}

bool router_queue_has_writes(const struct router_queue *q)
{
    bool has = false;

    for (const struct list *l = q->requests.next; l != &q->requests && !has; l = l->next) {
        has = LIST_OWNER(l, const struct routed, link)->may_change;
    }
    return has;
}

/* --- Life --------------------------------------------------------------------------------------------------------- */

static void step_cb(struct deferred_call *step)
{
    router_advance(LIST_OWNER(step, struct router_queue, step));
}

static void retry_cb(struct timeout *timeout)
{
    struct router_queue *q = LIST_OWNER(timeout, struct router_queue, retry);

    q->retry_ms = 0;
    router_advance(q);
}

void router_queue_init(struct router_queue *q, struct router *router, const struct router_queue_ops *ops)
{
    *q = (struct router_queue){
        .ops = ops, .router = router, .next = &q->requests, .step.run = step_cb, .retry.fired = retry_cb};
    deferred_init(&q->step);
    list_init(&q->requests);
    list_init(&q->upstreams);
    list_init(&q->awaits);
    list_init(&q->local.sent);
    list_init(&q->local.declined);
    list_push(&router->queues, &q->link);
}

/* Requests that this node's executor has can't be cancelled, so `closed` is called after they have ended. */
void router_queue_close(struct router_queue *q)
{
    assert(!q->is_closed);
    assert(!q->is_replying);
    q->is_closed = true;
    list_remove(&q->link);
    list_remove(&q->awaits);
    deferred_cancel(&q->step);
    timeout_clear(q->router->config.timeouts, &q->retry);
    for (struct list *l = q->requests.next; l != &q->requests; l = l->next) {
        struct routed *r = LIST_OWNER(l, struct routed, link);
        const bool is_at_executor = r->state == ROUTED_SENT && r->upstream == NULL && r->body == NULL;
        router_hold_end(&r->hold, q->router);
        if (r->state != ROUTED_DONE && !is_at_executor) {
            set_done(r, r->state != ROUTED_QUEUED && r->may_change ? EXEC_NOT_KNOWN : EXEC_REFUSED, NULL);
        }
    }
    (void)router_close_tunnels(q);
    router_deliver(q);
    if (list_empty(&q->requests)) {
        q->ops->closed(q);
    }
}
