/* The transport to remote sessions. When a tunnel ends, a tracking client gets an invalidation of all keys. */
#include "cmd/lockstepd/router/upstream.h"

#include <assert.h>
#include <string.h>

#include "cmd/lockstepd/executor/remote/calls.h"
#include "cmd/lockstepd/router/internal.h"

#define OPENED_RANDOM_BITS 20u /* store_tag.opened is a time in ms above this many random bits */
#define ABANDONED_MAX 16u

static_assert(CONFIG_REGION_MAX <= sizeof((struct forward_head *)NULL)->group, "the name of a group is not cut");

/* --- Replies ------------------------------------------------------------------------------------------------------ */

/* Counts a forwarded command and its tracked keys in the statistics of the client's node. */
static void account_for(const struct upstream *u, const struct routed *r, const struct forward_reply *reply)
{
    struct router_queue *q = u->queue;
    struct exec_session *exec = q->ops->local(q, r->input.to.group);
    struct store_request in = {.command = r->request->command};
    struct iovec *words = NULL;
    const bool counts = exec != NULL && in.command != NULL && !r->request->is_internal_read;
    const bool needs_words =
        u->tracks || (counts && calls_need_args(exec, in.command, r->input.head.len, reply->resp.iov_len));

    if (!needs_words || routed_read(r, &in, &words)) {
        if (counts) {
            calls_take_reply(exec, &in, reply->outcome, reply->resp);
        }
        if (u->tracks && !r->request->is_internal_read) {
            q->ops->tracked(q, &in, (r->input.head.flags & FORWARD_TRACKS) != 0);
        }
    }
    free(words);
}

/* Handles a reply, and returns false if the tunnel must be treated as lost. A write with an unknown outcome may still
 * be on its way to a leader, and later requests may take other tunnels, so its tunnel is fenced first. */
static bool take_reply(struct upstream *u, const struct forward_reply *reply)
{
    struct routed *r = LIST_OWNER(u->lane.sent.next, struct routed, lane_link);

    if (r->may_change && (reply->outcome == EXEC_TUNNEL_CLOSED ||
                          (reply->outcome == EXEC_NOT_KNOWN && !PLANT(PLANT_UNKNOWN_OVERTAKES)))) {
        r->outcome = reply->outcome;
        return false;
    }
    u->is_unfit = u->is_unfit || node_choice_blames_node(reply->outcome);
    u->tag.answered = r->may_change && reply->kind == FORWARD_REPLY ? r->input.head.tag.number : u->tag.answered;
    if (r->request == NULL) {
        barrier_replied(r, reply->resp);
        return true;
    }
    if (u->reports && reply->kind == FORWARD_REPLY && r->input.head.kind != FORWARD_PING) {
        account_for(u, r, reply);
    }
    lane_reply(&u->lane, reply);
    return true;
}

/* Handles one message. Returns false if it is malformed, or the tunnel must be treated as lost for another reason. */
static bool take_message(struct upstream *u, const struct forward_reply *message)
{
    struct router_queue *q = u->queue;

    if (message->kind == FORWARD_CALL) {
        struct exec_session *exec = u->reports ? q->ops->local(q, u->group) : NULL;
        return exec == NULL || calls_take_report(exec, message->resp);
    }
    if (message->kind == FORWARD_INVALIDATION && u->tracks) {
        q->ops->invalidate(q, message->resp);
    } else if (message->kind == FORWARD_BLOCKED && q->ops->blocked != NULL) {
        q->ops->blocked(q);
    } else if (message->kind == FORWARD_PHASES) {
        struct forward_phases phases = {0};
        memcpy(&phases, message->resp.iov_base, message->resp.iov_len);
        traces_take_report(&u->traces, phases.number, &phases.report);
    }
    return message->kind >= FORWARD_INVALIDATION || (!list_empty(&u->lane.sent) && take_reply(u, message));
}

/* Handles all whole messages in the input. Returns false if the tunnel must be treated as lost. */
static bool take_input(struct upstream *u)
{
    struct router_queue *q = u->queue;

    for (;;) {
        const struct iovec input = tunnel_input(u->tunnel);
        struct forward_reply reply;
        size_t len;
        const enum forward_parsed parsed = u->protocol != 0 ? forward_reply_read(input, &reply, &len)
                                                            : legacy_reply_read(&u->legacy, input, &reply, &len);
        if (parsed != FORWARD_WHOLE) {
            q->has_overflowed =
                q->has_overflowed || input.iov_len > node_config(q->router->config.node)->client_output_bytes;
            return parsed == FORWARD_PARTIAL;
        }
        tunnel_consume(u->tunnel, len);
        if (!take_message(u, &reply)) {
            return false;
        }
    }
}

static void upstream_free(struct upstream *u)
{
    assert(lane_is_empty(&u->lane));
    traces_abandon(&u->traces);
    list_remove(&u->link);
    free(u);
}

static void end(struct upstream *u, enum tunnel_reason reason)
{
    struct router_queue *q = u->queue;

    barrier_take_back(u, u->tunnel->sent, reason);
    q->has_overflowed = q->has_overflowed || reason == TUNNEL_OVERFLOW;
    if (u->tracks && !PLANT(PLANT_TRACKING_UNTOLD)) {
        q->ops->invalidate(q, (struct iovec){.iov_len = 0});
    }
    upstream_free(u);
    router_wake(q);
}

static void give_up(struct upstream *u)
{
    node_choice_avoid(u->queue->router, u->group, u->peer);
    tunnel_close(u->tunnel, (struct tunnel_end){.reason = TUNNEL_UNFIT});
    end(u, TUNNEL_LOST);
}

static bool work_cb(void *ctx)
{
    struct upstream *u = ctx;
    struct router_queue *q = u->queue;

    if (tunnel_input(u->tunnel).iov_len > 0) {
        if (!take_input(u) || (u->is_unfit && lane_is_empty(&u->lane))) {
            give_up(u);
        }
        router_advance(q);
    }
    return false;
}

static void ended_cb(void *ctx, const struct tunnel_end *how)
{
    struct upstream *u = ctx;
    struct router *router = u->queue->router;
    const bool is_whole = take_input(u) && tunnel_input(u->tunnel).iov_len == 0;

    if (how->group ==
        destination_position_of(router->config.node, u->group)) { /* a later request may have another group */
        router_learn(router, u->group, how);
    }
    if (how->reason == TUNNEL_UNFIT) {
        node_choice_avoid(router, u->group, u->peer);
    }
    end(u, is_whole || how->reason < TUNNEL_CLOSED ? (enum tunnel_reason)how->reason : TUNNEL_LOST);
}

/* Closes an idle tunnel. The client's next request opens another one. */
static void close_idle(struct upstream *u)
{
    assert(!u->tracks);
    tunnel_close(u->tunnel, (struct tunnel_end){.reason = TUNNEL_CLOSED});
    end(u, TUNNEL_CLOSED);
}

/* Abandons a stalled node: at once if no request is in flight, or else when its replies stop. The request may itself be
 * what stalls nodes, so each further node gets twice the time. A slow node is left when it has replied. */
static void upstream_tick(struct upstream *u)
{
    struct router_queue *q = u->queue;
    const bool is_idle = lane_is_empty(&u->lane), is_silent = u->received == u->tunnel->received;
    const uint64_t timeout_ms = replica_election_timeout_ms(group_replica(u->group));

    u->silent_ms = !is_idle && is_silent && !u->tunnel->is_stalled ? u->silent_ms + ROUTER_TICK_MS : 0;
    u->idle_ms = is_idle && is_silent && !u->tracks ? u->idle_ms + ROUTER_TICK_MS : 0;
    if (u->idle_ms >= q->router->idle_ms_max) {
        close_idle(u);
        return;
    }
    u->received = u->tunnel->received;
    u->is_unfit = u->is_unfit || (!is_idle && node_choice_is_slow(q->router, u->group, u->peer));
    if ((is_idle && !u->tracks) || !node_choice_await(q->router, u->group, u->peer)) {
        return;
    }
    u->is_unfit = true;
    if (is_idle || u->silent_ms >= timeout_ms << q->n_abandoned) {
        q->n_abandoned +=
            !is_idle && (routed_oldest(q)->input.flags & ROUTER_BLOCKS) == 0 && q->n_abandoned < ABANDONED_MAX;
        give_up(u);
    }
}

void upstreams_tick(struct router_queue *q)
{
    if (!lane_is_empty(&q->local) && q->version != 0) {
        (void)node_choice_await(q->router, q->last.group, router_self(q->router)); /* probe for later requests */
    }
    for (struct list *l = q->upstreams.next, *next; l != &q->upstreams; l = next) {
        next = l->next;
        upstream_tick(LIST_OWNER(l, struct upstream, link));
    }
}

/* --- Requests ----------------------------------------------------------------------------------------------------- */

static void send_head(struct upstream *u, struct forward_head head)
{
    /* The first group is unnamed here: shards adopt its name at different times (control/regions/naming.h). */
    const char *name = u->group != node_first_group(u->queue->router->config.node) ? group_name(u->group) : "";

    head.protocol = u->protocol;
    head.options |= u->reports ? FORWARD_REPORTS : 0;
    memcpy(head.group, name, strnlen(name, sizeof head.group));
    if (u->protocol == 0) {
        legacy_name_group(u->queue->router->config.node, u->group, &head);
    }
    resp_buffer_append(&u->tunnel->out, &head, forward_head_bytes(&head));
    tunnel_wake(u->tunnel);
}

void router_signal(struct router_queue *q, enum forward_kind kind, uint8_t flags)
{
    const struct routed *r = routed_oldest(q);

    if (r != NULL && r->state == ROUTED_SENT && (r->input.flags & ROUTER_BLOCKS) != 0) {
        send_head(r->upstream, (struct forward_head){.kind = (uint8_t)kind, .flags = flags});
    }
}

/* Notifies the remote session that the client's input has ended, so that its writes keep their order and a blocking
 * command ends. */
static void send_input_ended(struct upstream *u, bool blocks)
{
    if (blocks || (!u->knows_input_ended && u->protocol != 0)) {
        send_head(u, (struct forward_head){.kind = FORWARD_INPUT_ENDED});
        u->knows_input_ended = true;
    }
}

void router_input_ended(struct router_queue *q)
{
    router_hang_up(q);
    for (struct list *l = q->upstreams.next; l != &q->upstreams; l = l->next) {
        struct upstream *u = LIST_OWNER(l, struct upstream, link);
        if (!lane_is_empty(&u->lane)) {
            send_input_ended(u, false);
        }
    }
}

const char *upstream_send(struct upstream *u, struct routed *r)
{
    const char *error = routed_copy_body(r, r->input.in);

    if (error != NULL || u->is_unfit) { /* the request waits for the next tunnel */
        return error;
    }
    if (u->protocol == 0 && exec_reach_crosses(r->input.head.reach)) {
        return ERROR_SLOTS_NOT_YET; /* that node would answer for its own shard */
    }
    if (r->may_change) {
        u->tag.number++;
        r->input.head.tag = u->tag;
        r->sent_us = router_now_us(u->queue->router);
    }
    r->upstream = u;
    r->offset = u->tunnel->sent + tunnel_unsent(u->tunnel);
    routed_set_state(r, ROUTED_SENT);
    u->group = r->input.to.group;
    if (routed_trace(r) != NULL) {
        r->input.head.options |= u->protocol != 0 ? FORWARD_TIMED | FORWARD_SCRATCH : 0;
        trace_await(routed_trace(r), &u->traces, ++u->n_timed);
    }
    send_head(u, r->input.head);
    resp_buffer_append_swappable(&u->tunnel->out, r->body, r->input.head.len);
    if (u->queue->input_ended) {
        send_input_ended(u, (r->input.flags & ROUTER_BLOCKS) != 0);
    }
    if ((r->input.flags & ROUTER_BLOCKS) != 0 && u->protocol == 0 && u->queue->ops->blocked != NULL) {
        u->queue->ops->blocked(u->queue); /* protocol 0 has no FORWARD_BLOCKED */
    }
    return NULL;
}

/* --- Life --------------------------------------------------------------------------------------------------------- */

static void send_open(struct upstream *u, bool is_first)
{
    struct router_queue *q = u->queue;
    const struct router_client client =
        q->ops->describe != NULL ? q->ops->describe(q) : (struct router_client){.address = ""};
    const struct iovec address = arg_of(client.address);
    const size_t address_bytes = forward_args_bytes(&address, 1);
    const size_t len = address_bytes + forward_args_bytes(client.prefixes, client.n_prefixes);
    const bool has_missed = (client.flags & FORWARD_BCAST) != 0 && !is_first;

    u->tracks = (client.flags & FORWARD_TRACKS) != 0;
    send_head(u, (struct forward_head){.len = (uint32_t)len,
                                       .n_words = 1 + client.n_prefixes,
                                       .kind = FORWARD_OPEN,
                                       .flags = (uint8_t)(client.flags | (has_missed ? FORWARD_INVALIDATES : 0))});
    uint8_t *body = (uint8_t *)resp_buffer_reserve(&u->tunnel->out, len);
    if (body != NULL) {
        forward_args_write(body, &address, 1);
        forward_args_write(body + address_bytes, client.prefixes, client.n_prefixes);
        u->tunnel->out.len += len;
    }
}

bool upstreams_update_tracking(struct router_queue *q)
{
    for (struct list *l = q->upstreams.next; l != &q->upstreams; l = l->next) {
        struct upstream *u = LIST_OWNER(l, struct upstream, link);
        if (u->protocol == 0) {
            return false;
        }
        send_open(u, true);
    }
    return true;
}

struct upstream *upstream_find(const struct router_queue *q, unsigned shard)
{
    for (struct list *l = q->upstreams.next; l != &q->upstreams; l = l->next) {
        struct upstream *u = LIST_OWNER(l, struct upstream, link);
        if (u->peer.shard == shard) {
            return u;
        }
    }
    return NULL;
}

/* Returns the tag for a new tunnel. A shard refuses tunnels that were opened before the last barrier that it has
 * forgotten, so `opened` must exceed `last_closed`. */
static struct store_tag new_tag(const struct router *router)
{
    struct env *env = group_env(router->modules[0].group);
    const uint64_t now = env->ops->wall_ms(env) << OPENED_RANDOM_BITS, random = env->ops->random(env);
    const uint64_t after = now > router->last_closed ? now : router->last_closed;

    return (struct store_tag){.tunnel = random | 1, .opened = after + 1 + (random >> (64 - OPENED_RANDOM_BITS))};
}

struct upstream *upstream_open(struct router_queue *q, struct group *group, struct shard_peer peer, bool is_first)
{
    static const struct tunnel_ops ops = {work_cb, ended_cb};
    struct router *router = q->router;
    const struct store_tag tag = new_tag(router);
    struct upstream *u = malloc(sizeof *u);
    struct tunnel *tunnel = u != NULL ? tunnel_open(router->tunnels, peer, tag.tunnel >> 1) : NULL;

    if (tunnel == NULL) {
        free(u);
        return NULL;
    }
    tunnel->ops = &ops;
    tunnel->owner = u;
    *u = (struct upstream){.queue = q, .tunnel = tunnel, .peer = peer, .group = group, .tag = tag};
    u->identity = shards_identity(router->shards, peer.shard);
    u->protocol = (uint8_t)(shards_is_legacy(router->shards, peer) ? 0 : FORWARD_PROTOCOL);
    u->reports = u->protocol != 0 && q->ops->describe != NULL && !router_is_self(router, peer);
    list_init(&u->lane.sent);
    list_init(&u->lane.declined);
    list_init(&u->traces);
    list_push(&q->upstreams, &u->link);
    send_open(u, is_first);
    return u;
}

bool router_open_tunnels(struct router_queue *q, bool is_first)
{
    const uint64_t used = router_shards_of(q->router, NULL);
    struct shard_peer peer;
    bool are_open = true;

    for (struct destination to = {.group = q->router->modules[0].group}; to.shard < STORE_SHARDS_MAX; to.shard++) {
        if ((used >> to.shard & 1) != 0 && upstream_find(q, to.shard) == NULL) {
            are_open = node_choice_make(q->router, &to, q->id, &peer) &&
                       upstream_open(q, to.group, peer, is_first) != NULL && are_open;
        }
    }
    return are_open;
}

bool router_close_tunnels(struct router_queue *q)
{
    bool has_tracked = false;

    for (struct list *l = q->upstreams.next, *next; l != &q->upstreams; l = next) {
        struct upstream *u = LIST_OWNER(l, struct upstream, link);
        next = l->next;
        has_tracked = has_tracked || u->tracks;
        tunnel_close(u->tunnel, (struct tunnel_end){.reason = TUNNEL_CLOSED});
        upstream_free(u);
    }
    return has_tracked;
}

size_t router_queue_bytes(const struct router_queue *q)
{
    size_t bytes = q->request_bytes + q->reply_bytes;

    for (const struct list *l = q->upstreams.next; l != &q->upstreams; l = l->next) {
        bytes += sizeof(struct upstream) + tunnel_bytes(LIST_OWNER(l, struct upstream, link)->tunnel);
    }
    return bytes;
}
