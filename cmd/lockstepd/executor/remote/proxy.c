#include "cmd/lockstepd/executor/remote/proxy.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/levels.h"
#include "cmd/lockstepd/executor/internal.h"
#include "cmd/lockstepd/executor/remote/level1.h"
#include "cmd/lockstepd/executor/remote/wire.h"
#include "cmd/lockstepd/executor/render.h"
#include "cmd/lockstepd/executor/transactions/state.h"
#include "consensus/plant.h"
#include "store/reply_record.h"
#include "store/script.h"

/* A paused reply is cut off when it grows beyond this, since it is too large to be sent. */
#define APART_BYTES_MAX (WIRE_REPLY_BYTES_MAX + 1024u)

/* A busy leader sends WIRE_BUSY every 1/BUSY_PART of forward_timeout_ms, from feature level LEVEL_BUSY_NOTICES on. */
#define BUSY_PART 4u

struct proxy {
    struct exec_session session; /* must be the first member */
    struct hashed place;         /* in proxies.sessions */
    uint64_t remote_id;
    struct reply_queue *out;
    bool stopped;         /* the client's node has sent a STOP (stops.h) */
    bool is_outdated;     /* a request has ended with EXEC_OTHER_PREFIXES */
    struct list holding;  /* in proxies.holding, which keeps the proxy alive without requests */
    uint64_t busy_due_us; /* when the next WIRE_BUSY is due, or 0 if no request has waited for long */
    /* The reply that is being written. */
    size_t item;                /* its offset in out->frame, or SIZE_MAX if there is no reply */
    struct render render;       /* renders the reply into out->frame */
    struct reply_record record; /* used instead of `render` if the other node inspects the reply */
    struct resp_buffer apart;   /* holds the reply instead of out->frame once execution has paused */
    bool is_apart;
};

struct proxy_request {
    struct exec_request request; /* must be the first member */
    struct wire_route route;     /* of the frame that brought the request */
    uint64_t came_us;            /* when that frame arrived */
    uint64_t number;             /* the number that the other node gave the request */
    struct store_tag tag;        /* storage for request.tag */
    bool has_agreed;             /* this node's prefixes and slots have matched those of `route` before */
};

/* --- Sessions ----------------------------------------------------------------------------------------------------- */

static uint64_t proxy_hash(uint64_t peer, uint64_t id)
{
    return ((id ^ peer << 32) * 0x9E3779B97F4A7C15u) >> 32;
}

static struct proxy *proxy_find(const struct proxies *proxies, uint64_t peer, uint64_t id)
{
    const struct buckets *all = &proxies->sessions;

    for (struct hashed *at = buckets_first(all, proxy_hash(peer, id)); at != NULL; at = buckets_next(all, at)) {
        struct proxy *p = LIST_OWNER(at, struct proxy, place);
        if (p->session.peer == peer && p->remote_id == id) {
            return p;
        }
    }
    return NULL;
}

/* Returns 0 or UINT64_MAX, not a real byte count: the caller only decides whether reads should wait. */
static uint64_t backlog_cb(const struct exec_session *session)
{
    const struct proxy *p = (const struct proxy *)session;

    return p->stopped || reply_queue_is_full(p->out) ? UINT64_MAX : 0;
}

/* Finds or creates the proxy for session `id` of a peer. Returns NULL if memory is exhausted. */
static struct proxy *proxy_get(struct executor *ex, struct reply_queue *out, uint64_t id)
{
    struct proxy *p = proxy_find(&ex->proxies, out->peer, id);

    if (p != NULL) {
        return p;
    }
    p = block_pool_get(&ex->proxies.spare_sessions, sizeof *p);
    if (p != NULL) {
        *p = (struct proxy){.remote_id = id, .out = out, .item = SIZE_MAX};
        exec_session_init(ex, &p->session);
        list_init(&p->holding);
        p->session.id = id; /* the same for each proxy that stands for this session */
        p->session.is_proxy = true;
        p->session.peer = out->peer;
        p->session.backlog = backlog_cb;
        out->sessions++;
        buckets_add(&ex->proxies.sessions, &p->place, proxy_hash(out->peer, id));
    }
    return p;
}

static void proxy_free(struct proxy *p)
{
    struct proxies *proxies = &p->session.executor->proxies;

    p->out->sessions--;
    buckets_remove(&proxies->sessions, &p->place);
    block_pool_put(&proxies->spare_sessions, p);
}

static void free_if_idle(struct proxy *p)
{
    if (list_empty(&p->session.queue) && list_empty(&p->holding)) {
        proxy_free(p);
    }
}

void proxy_decline_later(struct exec_session *session)
{
    assert(session->is_proxy);
    session->has_declined = true;
    list_move(&session->executor->proxies.holding, &((struct proxy *)session)->holding);
}

static void end_declining(struct proxy *p)
{
    list_remove(&p->holding);
    free_if_idle(p);
}

void proxies_parked(struct executor *ex, uint64_t peer, uint64_t session)
{
    struct proxy *p = proxy_find(&ex->proxies, peer, session);

    if (p != NULL) {
        end_declining(p);
    }
}

/* --- Replies ------------------------------------------------------------------------------------------------------ */

/* Finds or assigns a peer's reply queue. Node ids are never reused, so an idle queue may be reassigned to another node.
 * Returns NULL if there are too many nodes. */
static struct reply_queue *reply_queue_for(struct proxies *proxies, uint64_t peer)
{
    struct reply_queue *unused = NULL;

    for (unsigned i = 0; i < proxies->n_replies; i++) {
        struct reply_queue *q = &proxies->replies[i];
        if (q->peer == peer) {
            return q;
        }
        unused = q->sessions == 0 && q->frame_count == 0 && !reply_queue_waits(q) ? q : unused;
    }
    if (unused == NULL && proxies->n_replies < PROXY_PEERS_MAX) {
        unused = &proxies->replies[proxies->n_replies++];
        reply_queue_init(unused);
    }
    if (unused != NULL) {
        reply_queue_drop(unused);
        unused->peer = peer;
    }
    return unused;
}

static struct resp_buffer *frame_of(struct proxy *p)
{
    return p->is_apart ? &p->apart : &p->out->frame;
}

static struct store_reply *begin_cb(struct exec_request *request)
{
    struct proxy *p = (struct proxy *)request->session;

    p->item = wire_reply_begin(&p->out->frame);
    if (request->reads_reply) {
        reply_record_init(&p->record);
        return &p->record.reply;
    }
    render_init(&p->render, &p->out->frame, request->proto);
    return &p->render.reply;
}

static void append_recorded(struct resp_buffer *frame, const struct reply_record *record)
{
    resp_buffer_append(frame, record->data, record->len);
    frame->failed = frame->failed || record->failed;
}

/* Other replies may be written during the pause, so move this partial reply from the shared frame to `apart`. */
static void pause_cb(struct exec_request *request)
{
    struct proxy *p = (struct proxy *)request->session;
    struct resp_buffer *frame = &p->out->frame;

    if (p->is_apart || p->item == SIZE_MAX) {
        return;
    }
    if (!frame->failed) {
        resp_buffer_append(&p->apart, frame->data + p->item, frame->len - p->item);
        frame->len = p->item;
    }
    p->apart.failed = p->apart.failed || frame->failed;
    p->apart.max = p->record.max = APART_BYTES_MAX;
    render_move(&p->render, &p->apart, p->item);
    p->item = 0;
    p->is_apart = true;
}

static bool go_on_cb(struct exec_request *request)
{
    const struct proxy *p = (struct proxy *)request->session;

    return !p->apart.failed && !p->record.failed;
}

/* Replace a reply that is too large to send or to hold with an error. For a write, the other node gets the reply from
 * its log. */
static void replace_reply(struct proxy *p, struct exec_request *request)
{
    struct resp_buffer *frame = frame_of(p);
    const bool lacks_memory = (frame->failed && !frame->full) || p->record.lacks_memory;
    const char *text = exec_is_logged(request) ? ERROR_UNKNOWN : lacks_memory ? ERROR_NO_MEMORY : ERROR_REPLY_TOO_BIG;

    request->outcome = exec_is_logged(request) ? EXEC_NOT_KNOWN : EXEC_REFUSED;
    frame->failed = frame->full = false;
    frame->max = 0;
    wire_reply_clear(frame, p->item);
    resp_buffer_truncate(frame, frame->len);
    if (request->reads_reply) {
        reply_record_clear(&p->record);
        p->record.reply.ops->error(&p->record.reply, text, strlen(text));
        append_recorded(frame, &p->record);
    } else {
        resp_write_error(frame, text, strlen(text));
    }
}

/* Returns the outcome to report. Frames without a node session get only the outcomes that release 0.2.0 knows, and the
 * text of the error gives the details. */
static enum exec_outcome outcome_of(const struct executor *ex, const struct proxy_request *q)
{
    const enum exec_outcome outcome = (enum exec_outcome)q->request.outcome;
    /* After EXEC_NOT_LEADER the other node sends nothing more in this term. */
    const bool leads_on = outcome == EXEC_NOT_LEADER && ex->stage == EXEC_SERVING && !ex->stopping &&
                          route_leader(ex) == ex->config.id && replica_term(ex->replica) == q->route.term &&
                          replica_is_leader(ex->replica);

    if (outcome == EXEC_EXECUTED || (exec_outcome_declines(outcome) && !leads_on)) {
        return outcome;
    }
    if (q->route.node_session == 0) {
        return EXEC_EXECUTED;
    }
    return outcome == EXEC_NOT_KNOWN ? outcome : EXEC_REFUSED;
}

/* Complete the item of a finished reply. If memory ran out for the shared frame, that is dropped whole and the peer is
 * notified. */
static void reply_end(struct executor *ex, struct proxy *p, struct proxy_request *q, const struct trace_report *phases)
{
    struct resp_buffer *frame = frame_of(p);
    const bool was_cut =
        p->apart.full || (p->is_apart && p->record.failed) || (!frame->failed && p->record.len > WIRE_REPLY_BYTES_MAX);

    if (q->request.reads_reply && !was_cut) {
        append_recorded(frame, &p->record);
    }
    if (was_cut || (frame->failed ? p->apart.len > 0 : wire_reply_len(frame, p->item) > WIRE_REPLY_BYTES_MAX)) {
        replace_reply(p, &q->request);
    }
    if (!frame->failed) {
        wire_reply_end(frame, p->item,
                       &(struct wire_reply){.number = q->number,
                                            .revision = store_revision(ex->config.store),
                                            .outcome = outcome_of(ex, q),
                                            .has_written = q->request.written != 0,
                                            .clears = q->request.clears,
                                            .recorded = q->request.reads_reply,
                                            .phases = phases,
                                            .has_scratch = phases != NULL && phases->us[PHASE_SCRATCH] != 0 &&
                                                           !ex->stopping &&
                                                           replica_feature_level(ex->replica) >= LEVEL_SCRATCH_PHASES});
    }
    if (q->request.reads_reply) {
        reply_record_fini(&p->record);
    }
    if (p->is_apart) { /* the reply becomes a frame of its own */
        reply_queue_flush(p->out, &ex->config);
        resp_buffer_fini(&p->out->frame);
        p->out->frame = p->apart;
        resp_buffer_init(&p->apart);
    }
    p->item = SIZE_MAX;
    p->is_apart = false;
    p->out->frame_count++;
    if (p->out->frame.len > ex->limits.forward_bytes) {
        reply_queue_flush(p->out, &ex->config);
    }
}

static void end_cb(struct exec_request *request)
{
    struct proxy *p = (struct proxy *)request->session;
    struct executor *ex = p->session.executor;
    const bool is_timed = request->trace != NULL;
    struct trace_report phases;

    if (is_timed) {
        trace_end(request->trace);
        phases = trace_report_of(request->trace);
        free(request->trace);
    }
    p->is_outdated = p->is_outdated || request->outcome == EXEC_OTHER_PREFIXES;
    if (p->item != SIZE_MAX) {
        reply_end(ex, p, (struct proxy_request *)request, is_timed ? &phases : NULL);
    }
    block_pool_put(&ex->proxies.spare_requests, request);
    free_if_idle(p);
}

void proxy_report(const struct exec_request *request, struct wire_call call, const struct iovec *argv, unsigned argc)
{
    const struct proxy *p = (const struct proxy *)request->session;

    assert(p->session.is_proxy);
    call.number = ((const struct proxy_request *)request)->number;
    wire_call_append(&p->out->calls, &call, argv, argc);
    p->out->calls_count++;
    if (p->out->calls.len > WIRE_FRAME_BYTES) {
        reply_queue_send_calls(p->out, &p->session.executor->config);
    }
}

/* --- Requests ----------------------------------------------------------------------------------------------------- */

/* Returns a forwarded request as a record, or NULL if it is malformed. The caller frees *old after using the record. */
static const uint8_t *record_of(const struct wire_request *wire, struct store_record **old)
{
    *old = NULL;
    if (wire->form == WIRE_RECORD) {
        return store_record_check(wire->bytes, wire->len) == STORE_OK ? wire->bytes : NULL;
    }
    *old = level1_read(wire->bytes, wire->len, wire->form == WIRE_TRANSACTION_LEVEL1);
    return *old != NULL ? (*old)->bytes : NULL;
}

static enum exec_outcome check_user_rules(const struct executor *ex, const struct proxy_request *q,
                                          const struct store_request *in)
{
    const struct exec_user *user = &q->request.user;
    /* A node without a node session names a user only for that user's scripts. */
    const bool can_retry = q->route.node_session != 0;

    if (user->mark == 0 || ex->config.compare_user == NULL || (!can_retry && !store_request_has_script(in))) {
        return EXEC_UNDECIDED;
    }
    const enum executor_rules rules = ex->config.compare_user(ex->config.ctx, user->id, user->mark, q->came_us);
    if (rules == EXECUTOR_RULES_UNSURE) {
        return EXEC_LEADER_LACKS_USER;
    }
    return rules == EXECUTOR_RULES_NEWER && can_retry && !PLANT(PLANT_STALE_USER) ? EXEC_STALE_USER : EXEC_UNDECIDED;
}

/* Checks the ownership of a forwarded request's keys. If both nodes had to agree on all slots, any slot move would send
 * a request in the coordinator's backlog back to its node, and cost it its queue position. So such a request is checked
 * against this node's slots only, until some request of the session is sent back. */
static enum exec_outcome check_ownership(struct executor *ex, struct proxy_request *q, const struct store_request *in)
{
    struct proxy *p = (struct proxy *)q->request.session;
    const bool judges_alone = q->has_agreed && p->busy_due_us != 0 && !p->is_outdated && ex->ownership.is_sharded &&
                              ownership_allow_read(ex, in);
    const enum exec_outcome outcome =
        ownership_check_forwarded(ex, &q->request, in, judges_alone ? ex->ownership.digest : q->route.prefixes);

    q->has_agreed = q->has_agreed || outcome == EXEC_UNDECIDED;
    p->is_outdated = p->is_outdated || outcome == EXEC_OTHER_PREFIXES;
    return outcome;
}

bool proxy_is_given_up(const struct exec_request *request)
{
    const struct proxy_request *q = (const struct proxy_request *)request;
    const struct reply_queue *out = ((const struct proxy *)request->session)->out;
    const bool is_numbered = exec_is_logged(request) && request->number != 0 && !PLANT(PLANT_LATE_COPY);

    return is_numbered && (q->route.node_session != out->node_session || request->number < out->floor) &&
           !PLANT(PLANT_FLOOR_IGNORED);
}

enum exec_outcome proxy_check(struct executor *ex, struct exec_request *request, const struct store_request *in,
                              const struct exec_route *route)
{
    struct proxy_request *q = (struct proxy_request *)request;

    if (route->node != ex->config.id || route->term != q->route.term) {
        return EXEC_NOT_LEADER;
    }
    if (proxy_is_given_up(request)) {
        return EXEC_NOT_KNOWN; /* the client's node no longer waits for this outcome */
    }
    if (request->session->has_declined) {
        return EXEC_HELD_BACK;
    }
    /* With a node session, the floor shows when the other node has given up. */
    const bool is_awaited = ((const struct proxy *)request->session)->busy_due_us != 0 && q->route.node_session != 0;
    if (request->state == EXEC_PARKED && !is_awaited &&
        exec_now_us(ex) >= q->came_us + (uint64_t)ex->config.forward_timeout_ms * 1000) {
        return EXEC_REFUSED; /* the client may have got -UNKNOWN already, and moved on */
    }
    if (route_awaits_log(ex)) {
        return EXEC_NOT_READY;
    }
    const enum exec_outcome outcome =
        ex->ownership.needs_check || q->route.prefixes != 0 ? check_ownership(ex, q, in) : EXEC_UNDECIDED;
    return outcome == EXEC_UNDECIDED ? check_user_rules(ex, q, in) : outcome;
}

uint64_t proxy_arrival_us(const struct exec_request *request)
{
    return ((const struct proxy_request *)request)->came_us;
}

uint64_t proxy_keep_waiting(const struct exec_request *request, uint64_t now_us)
{
    struct proxy *p = (struct proxy *)request->session;
    const struct executor *ex = p->session.executor;
    const uint64_t interval_us = (uint64_t)ex->config.forward_timeout_ms * 1000 / BUSY_PART;
    const uint64_t first_us = proxy_arrival_us(request) + interval_us;

    p->busy_due_us = first_us > p->busy_due_us ? first_us : p->busy_due_us;
    if (now_us >= p->busy_due_us) {
        (void)wire_send(ex->config.env, p->session.peer, WIRE_BUSY, 0, 0, NULL);
        p->busy_due_us = now_us + interval_us / 2;
    }
    return (p->busy_due_us / interval_us + 1) * interval_us; /* all sessions wake together */
}

/* A frame of requests. */
struct arrival {
    const struct wire_route *route;
    struct reply_queue *out; /* the sender's reply queue, or NULL if there are too many nodes */
    uint64_t now_us;
};

static void execute(struct executor *ex, const struct arrival *frame, const struct wire_request *wire,
                    const struct store_request *in)
{
    static const struct exec_request_ops ops = {.begin = begin_cb, .pause = pause_cb, .go_on = go_on_cb, .end = end_cb};
    struct proxy_request *q = frame->out != NULL ? block_pool_get(&ex->proxies.spare_requests, sizeof *q) : NULL;
    struct proxy *p = q != NULL ? proxy_get(ex, frame->out, wire->session) : NULL;

    if (p == NULL) { /* send no reply: the other node gives the request up at its deadline */
        free(q);
        return;
    }
    exec_request_init(&q->request, &ops, wire->proto);
    q->request.reads_reply = wire->recorded;
    q->request.reach = (uint8_t)wire->reach;
    q->request.is_impatient = wire->is_impatient;
    q->request.trace = wire->is_timed ? malloc(sizeof(struct trace)) : NULL;
    if (q->request.trace != NULL) {
        trace_start(q->request.trace, NULL, NULL);
    }
    q->route = *frame->route;
    q->has_agreed = false;
    q->came_us = frame->now_us;
    q->number = wire->number;
    ex->stats.forwarded_in++;
    p->session.user = wire->user;
    p->session.reports = q->route.node_session != 0;
    p->session.wants =
        (uint8_t)(q->route.wants | (list_empty(&p->session.queue) ? 0 : p->session.wants & WIRE_WANTS_ARGS));
    queue_add(&p->session, &q->request, in->command);
    if (q->route.node_session != 0 && exec_is_logged(&q->request)) {
        p->session.node_session = q->route.node_session;
        q->request.number = wire->number;
        q->request.tag = wire->tag != NULL ? memcpy(&q->tag, wire->tag, sizeof q->tag) : NULL;
    }
    if (ex->stage != EXEC_SERVING) {
        queue_report(&q->request, EXEC_NOT_LEADER);
    } else {
        route_request(ex, &q->request, in);
    }
}

static void note_floor(struct reply_queue *out, const struct wire_route *route)
{
    if (route->node_session != out->node_session || route->floor > out->floor) {
        out->node_session = route->node_session;
        out->floor = route->floor;
    }
}

bool proxies_receive_requests(struct executor *ex, uint64_t from, struct wire_reader *reader)
{
    const struct arrival frame = {&reader->route, reply_queue_for(&ex->proxies, from), exec_now_us(ex)};
    struct wire_request wire;

    if (frame.out != NULL) {
        note_floor(frame.out, frame.route);
    }
    while (wire_next_request(reader, &wire)) {
        struct store_request_reader *requests = &ex->proxies.reader;
        struct store_record *old;
        const uint8_t *record = record_of(&wire, &old);
        if (record == NULL) {
            return false;
        }
        if (store_request_read(requests, record)) { /* an unreadable request gets no reply */
            execute(ex, &frame, &wire, &requests->request);
        }
        free(old);
    }
    return wire_is_complete(reader);
}

/* --- Events ------------------------------------------------------------------------------------------------------- */

void proxies_hang_up(struct executor *ex, uint64_t peer, uint64_t session)
{
    struct proxy *p = proxy_find(&ex->proxies, peer, session);

    if (p != NULL) {
        exec_session_hang_up(ex, &p->session);
    }
}

void proxies_stop(struct executor *ex, uint64_t peer, uint64_t session, bool stop)
{
    struct proxy *p = proxy_find(&ex->proxies, peer, session);

    if (p != NULL) {
        p->stopped = stop;
    }
}

static void go_cb(void *peer, struct hashed *place)
{
    struct proxy *p = LIST_OWNER(place, struct proxy, place);

    p->stopped = p->stopped && p->session.peer != *(const uint64_t *)peer;
}

void proxies_go(struct executor *ex, uint64_t peer)
{
    buckets_each(&ex->proxies.sessions, go_cb, &peer);
    for (struct list *l = ex->proxies.holding.next, *next; l != &ex->proxies.holding; l = next) {
        struct proxy *p = LIST_OWNER(l, struct proxy, holding);
        next = l->next;
        if (p->session.peer == peer) {
            end_declining(p);
        }
    }
}

void proxies_peer_state(struct executor *ex, uint64_t peer)
{
    for (unsigned i = 0; i < ex->proxies.n_replies; i++) {
        if (ex->proxies.replies[i].peer == peer) {
            reply_queue_drop(&ex->proxies.replies[i]); /* a new connection begins with a RESET */
        }
    }
    proxies_go(ex, peer);
}

void proxies_frame_arriving(struct executor *ex, uint64_t peer)
{
    if (replica_is_leader(ex->replica) && replica_feature_level(ex->replica) >= LEVEL_BUSY_NOTICES) {
        (void)wire_send(ex->config.env, peer, WIRE_BUSY, 0, 0, NULL);
    }
}

/* While a script, a large command or a lane runs, or writes take turns, send WIRE_BUSY so that the nodes that wait for
 * replies don't time out. */
static void notify_busy(struct executor *ex)
{
    struct proxies *proxies = &ex->proxies;
    const bool is_busy = executor_uses_store(ex) ||
                         (transactions_need_poll(ex) && lanes_are_busy(&ex->transactions->lanes)) ||
                         (scheduler_has_backlog(&ex->scheduler) &&
                          scheduler_is_advancing(ex, ex->config.forward_timeout_ms * UINT64_C(500)));

    if (!is_busy || replica_feature_level(ex->replica) < LEVEL_BUSY_NOTICES) {
        proxies->busy_us = 0;
        return;
    }
    const uint64_t now_us = exec_now_us(ex);
    if (proxies->busy_us == 0) {
        proxies->busy_us = now_us;
    }
    if (now_us - proxies->busy_us < (uint64_t)ex->config.forward_timeout_ms * 1000 / BUSY_PART) {
        return;
    }
    proxies->busy_us = now_us;
    for (unsigned i = 0; i < proxies->n_replies; i++) {
        if (proxies->replies[i].sessions > 0) {
            (void)wire_send(ex->config.env, proxies->replies[i].peer, WIRE_BUSY, 0, 0, NULL);
        }
    }
}

void proxies_flush(struct executor *ex)
{
    notify_busy(ex);
    long_script_notify(ex);
    for (unsigned i = 0; i < ex->proxies.n_replies; i++) {
        reply_queue_flush(&ex->proxies.replies[i], &ex->config);
    }
}

bool proxies_can_send(const struct executor *ex)
{
    bool has_room = false;

    for (unsigned i = 0; i < ex->proxies.n_replies; i++) {
        has_room = has_room || reply_queue_can_send(&ex->proxies.replies[i], &ex->config);
    }
    return has_room;
}

uint64_t proxies_reply_bytes(const struct executor *ex)
{
    uint64_t bytes = 0;

    for (unsigned i = 0; i < ex->proxies.n_replies; i++) {
        bytes += reply_queue_bytes(&ex->proxies.replies[i]);
    }
    return bytes;
}

void proxies_fini(struct executor *ex)
{
    assert(ex->queues.outstanding == 0); /* proxies end with their last requests, so none is left */
    for (unsigned i = 0; i < ex->proxies.n_replies; i++) {
        proxies_go(ex, ex->proxies.replies[i].peer);
    }
    buckets_fini(&ex->proxies.sessions);
    for (unsigned i = 0; i < ex->proxies.n_replies; i++) {
        reply_queue_fini(&ex->proxies.replies[i]);
    }
    store_request_reader_fini(&ex->proxies.reader);
    resp_buffer_fini(&ex->proxies.report);
    block_pool_fini(&ex->proxies.spare_sessions);
    block_pool_fini(&ex->proxies.spare_requests);
}
