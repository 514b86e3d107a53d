#include "cmd/lockstepd/session/submit.h"

#include <stdlib.h>

#include "cmd/lockstepd/acl/user.h"
#include "cmd/lockstepd/executor/remote/calls.h"
#include "cmd/lockstepd/session/scatter_gather/scatter_gather.h"
#include "cmd/lockstepd/session/groups/keys.h"
#include "cmd/lockstepd/session/messages/tracking.h"
#include "cmd/lockstepd/session/messages/tracking_options.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/session/shards/forward/forward.h"
#include "cmd/lockstepd/session/watch.h"
#include "store/idmp.h"

/* Most bytes of one client's queued requests. Above it, the connection is not read until half is left. */
#define REQUEST_BYTES_MAX ((size_t)1024 * 1024)

/* --- What the router calls ---------------------------------------------------------------------------------------- */

static struct session *session_of(struct router_queue *queue)
{
    return ((struct session_routing *)queue)->session;
}

static struct exec_session *local_cb(struct router_queue *queue, struct group *group)
{
    struct session_part *part = parts_get(session_of(queue), group);

    return part != NULL ? &part->exec : NULL;
}

static void closed_cb(struct router_queue *queue)
{
    struct session *s = session_of(queue);

    staging_fini(&s->routing->staging);
    free(s->routing);
    s->routing = NULL;
    if (s->conn == NULL) {
        session_release(s);
    }
}

static struct router_client describe_cb(struct router_queue *queue)
{
    const struct session *s = session_of(queue);
    struct router_client client = {.address = conn_peer_name(s->conn)};

    if (s->tracking != NULL) {
        client.flags = FORWARD_TRACKS | (tracking_own_changes(s) != NULL ? FORWARD_NOLOOP : 0);
    }
    if (tracking_is_bcast(s)) {
        client.flags |= FORWARD_BCAST;
        client.prefixes = tracking_scope_of(s)->prefixes;
        client.n_prefixes = tracking_scope_of(s)->n_prefixes;
    }
    return client;
}

static void invalidate_cb(struct router_queue *queue, struct iovec keys)
{
    tracking_pass_on(session_of(queue), keys);
}

static void tracked_cb(struct router_queue *queue, const struct store_request *in, bool is_tracked)
{
    tracking_mirror(session_of(queue), in, is_tracked);
}

static void blocked_cb(struct router_queue *queue)
{
    struct wait *wait = session_of(queue)->wait;

    if (wait != NULL) {
        wait->is_not_yet_blocked = false;
    }
}

/* The session follows a rerouted request to its group, unless a later command has already selected one. */
static void rerouted_cb(struct router_queue *queue, struct group *group)
{
    struct session *s = session_of(queue);
    struct session_part *part = s->wait == NULL || wait_has_begun(s->wait) ? parts_get(s, group) : NULL;

    s->at = part != NULL && s->routing->staging.n_requests == 0 ? part : s->at;
}

bool submit_reads_ahead(const struct session *s)
{
    return session_forwards(s) || (s->input_ended && s->tracking == NULL && s->remote == NULL);
}

void submit_apply_backpressure(struct session *s)
{
    const struct router_queue *queue = &s->routing->queue;
    const size_t bytes = queue->request_bytes + s->routing->staging.request_bytes;

    if (bytes > REQUEST_BYTES_MAX || (router_queue_waits(queue) && !submit_reads_ahead(s))) {
        session_pause(s, SESSION_PAUSE_ROUTER);
    } else if (bytes <= REQUEST_BYTES_MAX / 2) {
        session_unpause(s, SESSION_PAUSE_ROUTER);
    }
}

static size_t advanced_cb(struct router_queue *queue)
{
    struct session *s = session_of(queue);

    if (queue->has_overflowed) {
        conn_close(s->conn, "output buffer limit reached");
    } else if (queue->is_broken && !s->closes) {
        session_finish(s);
    }
    submit_apply_backpressure(s);
    conn_count(s->conn);
    return conn_backlog(s->conn);
}

/* --- What sessions call ------------------------------------------------------------------------------------------- */

struct router_queue *submit_queue(struct session *s)
{
    static const struct router_queue_ops ops = {local_cb,    closed_cb,   describe_cb, invalidate_cb,
                                                rerouted_cb, advanced_cb, tracked_cb,  blocked_cb};

    if (s->routing == NULL) {
        s->routing = malloc(sizeof *s->routing);
        if (s->routing == NULL) {
            return NULL;
        }
        router_queue_init(&s->routing->queue, s->owner->forwarding->router, &ops);
        s->routing->queue.id = conn_id(s->conn);
        s->routing->queue.keeps_order = s->remote == NULL;
        s->routing->session = s;
        staging_init(&s->routing->staging, s);
        list_init(&s->routing->link);
        if (s->input_ended) {
            forward_input_ended(s);
        }
        session_update_conditions(s);
    }
    if (session_forwards(s) && list_empty(&s->routing->link)) {
        list_push(&s->owner->forwarding->clients, &s->routing->link);
    }
    return &s->routing->queue;
}

size_t submit_bytes(const struct session *s)
{
    const struct session_routing *r = s->routing;

    if (r == NULL) {
        return 0;
    }
    return router_queue_bytes(&r->queue) + r->staging.request_bytes + r->staging.replies.capacity +
           r->staging.part_bytes;
}

/* A remote session needs no router, since the client's node has chosen the destination of its requests. */
bool submit_reserve(struct session *s)
{
    const bool needs_router =
        s->routing != NULL || session_forwards(s) || (s->remote == NULL && node_groups(s->owner->node) > 1);

    return !needs_router || (submit_queue(s) != NULL && staging_reserve(&s->routing->staging) &&
                             router_reserve(s->owner->forwarding->router));
}

/* Reads of a client that watches keys must be as new as the revisions that it has. */
struct router_input submit_input(const struct session *s, enum forward_kind kind, const struct store_request *in,
                                 unsigned slot)
{
    const bool watches = watch_group(s) != NULL;
    const unsigned flags = (tracking_covers_request(s) ? FORWARD_TRACKS : 0u) |
                           (s->login.is_provisional ? FORWARD_PROVISIONAL : 0u) |
                           (s->settings.no_evict ? FORWARD_NO_EVICT : 0u) |
                           (s->settings.read_mode_is_chosen || watches ? FORWARD_MODE_CHOSEN : 0u);

    return (struct router_input){
        .in = in,
        .to = {.group = s->at->group, .slot = slot, .shard = shards_own(s->owner->shards)},
        .flags =
            (session_pipeline_order(s) == PIPELINE_ORDER_SLOT ? ROUTER_SLOT_ORDER : 0u) |
            (s->tracking != NULL ? ROUTER_NEEDS_SESSION : 0u) |
            (slot == STORE_SEVERAL_SLOTS && s->conn != NULL && conn_query_bytes(s->conn) > 0 ? ROUTER_FOLLOWED : 0u) |
            (in != NULL && scatter_gather_needs_coordinator(in) ? ROUTER_COORDINATED : 0u),
        .head = {.kind = (uint8_t)kind,
                 .flags = (uint8_t)flags,
                 .proto = (uint8_t)s->settings.proto,
                 .database = (uint8_t)s->settings.database,
                 .read_mode = (uint8_t)(watches ? EXEC_LINEARIZABLE : s->read_mode),
                 .options = (uint8_t)(in != NULL ? calls_wanted(&s->at->exec, in) : 0),
                 .user = s->login.user->id,
                 .password_mark = s->login.is_provisional ? s->login.password_mark : 0,
                 .stale_max_us = s->stale_max_us},
        .user = s->at->exec.user,
        .mode = watches ? EXEC_LINEARIZABLE : s->at->exec.mode,
        .stale_max_us = s->at->exec.stale_max_us};
}

void submit_routed(struct session *s, struct exec_request *request, const struct router_input *input)
{
    if (!staging_takes_over(&s->routing->staging, request, input)) {
        router_submit(&s->routing->queue, request, input);
    }
    submit_apply_backpressure(s);
    if ((input->flags & ROUTER_HERE) == 0) {
        dispatch_check_load(s);
    }
}

void submit_here(struct session *s, struct exec_request *request, struct exec_user user, enum exec_read_mode mode,
                 const struct store_request *in)
{
    if (s->routing == NULL) {
        executor_submit_as(&s->at->exec, request, user, mode, in);
        return;
    }
    submit_routed(s, request,
                  &(struct router_input){.in = in,
                                         .to.group = s->at->group,
                                         .flags = ROUTER_HERE,
                                         .head = {.kind = in->command != NULL ? FORWARD_COMMAND : FORWARD_RECORD,
                                                  .database = (uint8_t)in->database},
                                         .user = user,
                                         .mode = mode,
                                         .stale_max_us = s->at->exec.stale_max_us});
}

/* True for IDMP without keys after WATCH. It needs a record in slot 0, too: a retry may come without the WATCH. */
static bool needs_slot_0(const struct session *s, const struct store_request *in)
{
    struct store_request unwatched = *in;

    unwatched.n_watches = 0;
    return in->n_watches > 0 && store_request_has_idmp(in) && forward_spans(s) && forward_slot_of(s, &unwatched) == 0;
}

bool submit_record(struct session *s, const struct store_request *in, replies_reader *reader, void *data)
{
    struct exec_request *request = replies_expect(s, reader);

    if (request == NULL) {
        return false;
    }
    replies_give_data(request, data);
    if (session_forwards(s)) {
        struct router_input input = submit_input(s, FORWARD_RECORD, in, forward_slot_of(s, in));
        struct group *group = in->n_watches == 0 && node_groups(s->owner->node) > 1 ? keys_locate(s, in).group : NULL;
        input.to.group = group != NULL ? group : input.to.group;
        input.flags |= input.to.slot != 0 && needs_slot_0(s, in) ? ROUTER_COORDINATED : 0u;
        router_stats(s->owner->forwarding->router)->requests++;
        submit_routed(s, request, &input);
        return true;
    }
    for (unsigned i = 0; i < in->n_commands; i++) {
        const struct store_request one = store_request_at(in, i);
        tracking_read(s, one.command, one.argv, one.argc);
    }
    submit_here(s, request, s->at->exec.user, s->at->exec.mode, in);
    dispatch_check_load(s);
    return true;
}
