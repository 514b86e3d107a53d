#include "cmd/lockstepd/session/shards/forward/remote.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/executor/is_write.h"
#include "cmd/lockstepd/executor/outcome.h"
#include "cmd/lockstepd/executor/remote/calls.h"
#include "cmd/lockstepd/executor/remote/in_doubt.h"
#include "cmd/lockstepd/node/merge/merge_groups.h"
#include "cmd/lockstepd/router/destination.h"
#include "cmd/lockstepd/router/legacy.h"
#include "cmd/lockstepd/session/client_memory.h"
#include "cmd/lockstepd/session/dispatch.h"
#include "cmd/lockstepd/session/messages/missed_changes.h"
#include "cmd/lockstepd/session/messages/tracking.h"
#include "cmd/lockstepd/session/messages/tracking_options.h"
#include "cmd/lockstepd/session/permissions.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/session/shards/forward/reports.h"
#include "cmd/lockstepd/session/waiting/shards/proxy_waiter.h"
#include "consensus/plant.h"

#define REMOTES_MAX ((size_t)256 * 1024)
#define MESSAGES_AT_ONCE 128u
#define REPORTS_PART 16u /* reports may fill 1/REPORTS_PART of the client's output limit */
#define STACK_ARGS_MAX 16u

struct remote {
    struct remotes *all;
    struct tunnel *tunnel;
    struct conn_carrier carrier;
    struct session *session; /* NULL before FORWARD_OPEN */
    struct proxy_waiter *proxy_waiter;
    struct store_tag tag;
    struct list link;      /* in all->ending, once it accepts no further request */
    struct tunnel_end end; /* why it is ending */
    uint8_t protocol, reach;
    enum exec_outcome outcome; /* for the next reply in the connection's output */
    bool is_declining;         /* it has declined the last request */
    struct resp_buffer own;    /* the buffer of remote_reply_buffer */
    struct resp_buffer held;   /* declined replies that legacy_reply_write holds back */
    struct phase_reports phases;
};

static bool is_ending(const struct remote *r)
{
    return !list_empty(&r->link);
}

/* True if the tunnel is about to close without its output. */
static bool is_dropped(const struct remote *r)
{
    return is_ending(r) && r->end.reason < TUNNEL_CLOSED;
}

/* Marks the session as ending. The first reason is kept, unless a later one says that bytes are lost. */
static void end_soon(struct remote *r, enum tunnel_reason reason)
{
    if (!is_ending(r) || (reason < TUNNEL_CLOSED && r->end.reason >= TUNNEL_CLOSED)) {
        r->end.reason = (uint8_t)reason;
        list_move(&r->all->ending, &r->link);
    }
}

/* --- Replies ------------------------------------------------------------------------------------------------------ */

/* A session that ends declines what it has not executed, so that the client's node sends it elsewhere. */
static void send_reply(struct remote *r, struct forward_reply reply)
{
    if (reply.kind == FORWARD_REPLY) {
        reply.outcome = reply.outcome == EXEC_REFUSED ? legacy_refusal_outcome(reply.resp) : reply.outcome;
        r->is_declining =
            reply.outcome == EXEC_UNDECIDED ? r->is_declining : is_ending(r) && reply.outcome >= EXEC_REFUSED;
        reply.kind = r->is_declining ? FORWARD_DECLINED : FORWARD_REPLY;
    }
    if (reply.resp.iov_len + r->held.len + tunnel_unsent(r->tunnel) > r->all->sessions->config->client_output_bytes) {
        end_soon(r, TUNNEL_OVERFLOW);
    } else if (!is_dropped(r) && r->protocol != 0) {
        forward_reply_write(&r->tunnel->out, &reply);
    } else if (!is_dropped(r)) {
        legacy_reply_write(&r->tunnel->out, &r->held, &reply);
    }
    r->carrier.unsent_bytes = tunnel_unsent(r->tunnel);
    tunnel_wake(r->tunnel);
}

void remote_request_ended(struct remote *r, enum exec_outcome outcome)
{
    const struct sessions *owner = r->all->sessions;
    const struct session_part *part = r->session->at;

    r->outcome = outcome;
    if (part->exec.has_declined && part->exec.declined_slot < KEY_SLOTS) {
        r->end.slot = part->exec.declined_slot;
        r->end.owner = (uint8_t)shards_owner(shards_of(owner->shards, part->group), r->end.slot, &r->end.epoch);
        r->end.group = (uint8_t)destination_position_of(owner->node, part->group);
    }
    if (part->exec.has_declined || executor_is_draining(owner->executor)) {
        end_soon(r, part->exec.has_declined ? TUNNEL_MOVED : TUNNEL_UNFIT);
    }
}

void remote_flush(struct remote *r)
{
    struct resp_buffer *output = &r->carrier.output;

    if (output->failed) {
        end_soon(r, TUNNEL_OVERFLOW);
    } else if (output->len > 0) {
        send_reply(r, (struct forward_reply){FORWARD_REPLY, r->outcome, {output->data, output->len}});
        r->outcome = EXEC_UNDECIDED;
        resp_buffer_clear(output);
    }
}

/* Flushes replies made without an executor request, as of reads from memory. A pending one may be half written. */
static void flush_if_idle(struct remote *r)
{
    if (r->session != NULL && (r->session->replies.n_pending == 0 || r->carrier.output.failed)) {
        remote_flush(r);
    }
}

static void send_in_order(struct remote *r, enum forward_reply_kind kind, struct iovec resp)
{
    const struct forward_reply reply = {kind, EXEC_UNDECIDED, resp};
    const struct reply_position place = replies_next(r->session);

    if (place.waits) {
        forward_reply_write(place.out, &reply);
        replies_written(r->session, &place);
    } else {
        remote_flush(r);
        send_reply(r, reply);
    }
}

void remote_release(struct remote *r, struct iovec replies)
{
    struct forward_reply reply;
    size_t len;

    while (forward_reply_read(replies, &reply, &len) == FORWARD_WHOLE) {
        send_reply(r, reply);
        replies = (struct iovec){(char *)replies.iov_base + len, replies.iov_len - len};
    }
}

void remote_invalidate(struct remote *r, struct iovec keys)
{
    send_in_order(r, FORWARD_INVALIDATION, keys);
}

static void send_report(struct remote *r, enum forward_reply_kind kind, struct iovec report)
{
    if (tunnel_unsent(r->tunnel) + report.iov_len <= r->all->sessions->config->client_output_bytes / REPORTS_PART) {
        send_reply(r, (struct forward_reply){kind, EXEC_UNDECIDED, report});
    }
}

void remote_report(struct remote *r, struct iovec report)
{
    send_report(r, FORWARD_CALL, report);
}

static void send_phases_cb(struct phase_reports *reports, struct forward_phases phases)
{
    const size_t len = reports->has_scratch ? sizeof phases : FORWARD_PHASES_SHORT_BYTES;

    send_report(LIST_OWNER(reports, struct remote, phases), FORWARD_PHASES, (struct iovec){&phases, len});
}

void remote_blocked(struct remote *r)
{
    if (r->protocol != 0) {
        send_reply(r, (struct forward_reply){FORWARD_BLOCKED, EXEC_UNDECIDED, arg_of("_")});
    }
}

struct resp_buffer *remote_reply_buffer(struct remote *r)
{
    return &r->own;
}

void remote_written(struct remote *r)
{
    if (r->own.failed) {
        end_soon(r, TUNNEL_OVERFLOW);
        tunnel_wake(r->tunnel);
    } else if (r->own.len > 0) {
        send_in_order(r, FORWARD_REPLY, (struct iovec){r->own.data, r->own.len});
        resp_buffer_clear(&r->own);
    }
}

/* --- Requests ----------------------------------------------------------------------------------------------------- */

const struct store_tag *remote_tag(const struct remote *r)
{
    return &r->tag;
}

uint8_t remote_reach(const struct remote *r)
{
    return r->reach;
}

bool remote_has_proxy_waiter(const struct remote *r)
{
    return r->proxy_waiter != NULL;
}

/* True if this node can serve tunnels. Merge keys don't need the first group, which may load only after a partition. */
static bool is_fit(const struct sessions *owner)
{
    return !executor_is_draining(owner->executor) &&
           (owner->has_merge_groups || !replica_is_loading(group_replica(owner->first_group))) &&
           !owner->permissions->users_unknown &&
           ((!owner->is_outside && !missed_changes_are_permanent(owner)) || PLANT(PLANT_RETIRED_DENIES));
}

static bool is_served(struct group *group)
{
    return !replica_is_loading(group_replica(group)) && !group_is_retired(group);
}

bool remotes_are_fit(void *all, struct group *group)
{
    return is_fit(((struct remotes *)all)->sessions) && is_served(group);
}

/* Returns the group that a request names, or NULL if this node lacks it. An empty name means the first group. */
static struct group *group_named(struct node *node, const struct forward_head *head)
{
    for (unsigned i = 0; i < node_groups(node); i++) {
        if (head->group[0] == '\0' || strncmp(group_name(node_group(node, i)), head->group, sizeof head->group) == 0) {
            return node_group(node, i);
        }
    }
    return NULL;
}

/* Switches the session to the request's group. Returns false if another node must serve the request. */
static bool enter_group(struct remote *r, const struct forward_head *head)
{
    struct session *s = r->session;
    struct node *node = s->owner->node;
    struct group *group = head->protocol == 0 ? legacy_group_of(node, head) : group_named(node, head);

    if (group == NULL || merge_group_is_foreign(node, group) || (group != s->at->group && s->replies.n_pending > 0) ||
        (head->kind != FORWARD_PING && !is_served(group))) {
        return false;
    }
    struct session_part *part = parts_get(s, group);
    if (part != NULL) {
        part->exec.declines_later = true;
        s->at = part;
    }
    return part != NULL;
}

/* Applies the request's user and settings. The client's node may have checked the password against outdated users, so
 * this returns false if there is no such user here, or the password is not the user's. */
static bool take_settings(struct session *s, const struct forward_head *head)
{
    if (s->login.user->id != head->user || !s->login.is_trusted) {
        struct acl_user *user = acl_users_find_id(&s->owner->permissions->users, head->user);
        if (user == NULL) {
            return false;
        }
        permissions_delegate(s, user);
    }
    if ((head->flags & FORWARD_PROVISIONAL) != 0 && !acl_user_check_fingerprint(s->login.user, head->password_mark)) {
        return false;
    }
    s->last_ms = uv_now(s->owner->loop);
    s->settings.proto = head->proto;
    s->settings.no_evict = (head->flags & FORWARD_NO_EVICT) != 0;
    s->settings.database = head->database;
    s->read_mode = (enum exec_read_mode)head->read_mode;
    s->stale_max_us = head->stale_max_us;
    s->settings.read_mode_is_chosen = (head->flags & FORWARD_MODE_CHOSEN) != 0;
    parts_update(s);
    if (s->remote->protocol != 0 && (head->options & FORWARD_REPORTS) != 0) {
        calls_relay(&s->at->exec, head->options & FORWARD_WANTS);
    }
    tracking_set_next(s, (head->flags & FORWARD_TRACKS) != 0 && !exec_reach_crosses(s->remote->reach));
    return true;
}

/* Checks the ACL. Internal commands that the client's node has made count as the client command that they serve. */
static bool is_allowed(const struct session *s, const struct iovec *argv, unsigned argc, unsigned database)
{
    if (s->login.user->allows_all) {
        return true;
    }
    const struct iovec name = arg_is(argv[0], "lockstep.revision")     ? arg_of("watch")
                              : arg_is(argv[0], "lockstep.conditions") ? arg_of("exec")
                                                                       : argv[0];
    const struct command_entry *entry = command_table_find(s->owner->commands, name.iov_base, name.iov_len);
    return entry == NULL || (entry->row->flags & COMMAND_INTERNAL) != 0 || !store_command_arity_ok(entry->row, argc) ||
           permissions_allow_queued(s, entry, &(struct store_queued){argv, argc, database});
}

/* Denies a request that the client's node allowed: one of them has old users. A follower leaves it to the leader. */
static void forbid(struct remote *r)
{
    if (replica_is_leader(group_replica(r->session->first.group))) {
        replies_error(r->session, ERROR_RULES_CHANGED);
    } else {
        end_soon(r, TUNNEL_UNFIT);
    }
}

/* Invalidates what the coordinator reads for a tracking client: this replica won't see other shards' changes. */
static void invalidate_coordinated_reads(const struct remote *r, const struct forward_head *head,
                                         const struct store_request *in)
{
    if (exec_reach_crosses(r->reach) && (head->flags & FORWARD_TRACKS) != 0 && !PLANT(PLANT_BATCH_UNTRACKED)) {
        tracking_invalidate_reads(r->session, in);
    }
}

/* A blocked client needs no permission for the reads with which its node checks its keys. */
static bool needs_permission(const struct store_command *command, bool is_internal_read)
{
    return !is_internal_read || exec_is_write(command) || (command->flags & COMMAND_BLOCKING) != 0;
}

static void serve_record(struct remote *r, const struct forward_head *head, struct iovec body)
{
    struct session *s = r->session;
    const struct store_request *in = &r->all->reader.request;
    const bool is_internal_read = (head->flags & FORWARD_INTERNAL_READ) != 0;

    if (store_record_check(body.iov_base, body.iov_len) != STORE_OK) {
        end_soon(r, TUNNEL_LOST);
        return;
    }
    if (!store_request_read(&r->all->reader, body.iov_base)) {
        replies_error(s, ERROR_NO_MEMORY);
        return;
    }
    for (unsigned i = 0; i < store_request_count(in); i++) {
        const struct store_request one = store_request_at(in, i);
        if (needs_permission(one.command, is_internal_read) && !is_allowed(s, one.argv, one.argc, one.database)) {
            forbid(r);
            return;
        }
    }
    struct exec_request *request = replies_expect(s, NULL);
    if (request == NULL) {
        replies_error(s, ERROR_NO_MEMORY);
        return;
    }
    s->in_multi = true; /* for tracking_read: a read may follow a write */
    for (unsigned i = 0; i < in->n_commands; i++) {
        const struct store_request one = store_request_at(in, i);
        if (one.command != NULL) {
            tracking_read(s, one.command, one.argv, one.argc);
        }
    }
    s->in_multi = false;
    request->is_internal_read =
        in->command != NULL ? (in->command->flags & COMMAND_INTERNAL) != 0 : in_doubt_is_barrier(request);
    request->is_internal_read = request->is_internal_read || is_internal_read;
    request->is_impatient = head->protocol != 0 && (head->options & FORWARD_IMPATIENT) != 0;
    executor_submit_as(&s->at->exec, request, s->at->exec.user, s->at->exec.mode, in);
    invalidate_coordinated_reads(r, head, in);
    dispatch_check_load(s);
}

static void serve(struct remote *r, const struct forward_head *head, struct iovec body, const struct iovec *words)
{
    struct session *s = r->session;

    r->tag = head->tag;
    r->reach = head->protocol != 0 ? head->reach : EXEC_REACH_SLOT;
    r->outcome = EXEC_UNDECIDED;
    if (!enter_group(r, head)) {
        end_soon(r, TUNNEL_UNFIT);
    } else if (!take_settings(s, head) ||
               (head->kind == FORWARD_COMMAND && !is_allowed(s, words, head->n_words, s->settings.database))) {
        forbid(r);
    } else if (exec_reach_crosses(r->reach) && !shards_have_transactions(shards_of(s->owner->shards, s->at->group))) {
        replies_error(s, ERROR_SLOTS_NOT_YET);
    } else if (head->kind == FORWARD_COMMAND && arg_equal(words[0], arg_of(PROXY_WAITER_COMMAND))) {
        proxy_waiter_serve(&r->proxy_waiter, s, words, head->n_words);
    } else if (head->kind == FORWARD_COMMAND) {
        (void)dispatch_request(s, s->conn, words, head->n_words);
        invalidate_coordinated_reads(
            r, head,
            &(struct store_request){.commands = &(struct store_queued){words, head->n_words, 0}, .n_commands = 1});
    } else if (head->kind == FORWARD_RECORD) {
        serve_record(r, head, body);
    } else {
        const struct reply_position place = replies_reserve(s);
        resp_write_status(place.out, "OK");
        replies_written(s, &place);
    }
}

/* --- Messages ----------------------------------------------------------------------------------------------------- */

/* Applies the client's tracking options. Returns false if memory runs out. */
static bool take_tracking(struct session *s, const struct forward_head *head, struct iovec *words)
{
    const struct tracking_scope scope = {.mode = (head->flags & FORWARD_BCAST) != 0 ? TRACKING_BCAST : TRACKING_OPTIN,
                                         .n_prefixes = head->n_words - 1,
                                         .prefixes = words + 1};

    return tracking_begin(s, &scope, (head->flags & FORWARD_NOLOOP) != 0);
}

/* FORWARD_OPEN comes first. It comes again when a tracking client changes its options, which never changes BCAST. */
static bool is_expected(const struct remote *r, const struct forward_head *head)
{
    const struct session *s = r->session;

    if (head->kind != FORWARD_OPEN) {
        return s != NULL;
    }
    return s == NULL ||
           (r->protocol != 0 && s->tracking != NULL && tracking_is_bcast(s) == ((head->flags & FORWARD_BCAST) != 0));
}

/* Handles FORWARD_OPEN. Returns false if memory runs out. */
static bool open_session(struct remote *r, const struct forward_head *head, struct iovec *words)
{
    struct sessions *owner = r->all->sessions;
    char address[128];

    assert(head->n_words > 0);
    (void)arg_text(words[0], address, sizeof address);
    struct conn *conn = conn_new_carried(node_server(owner->node), &r->carrier, address);
    struct session *s = conn != NULL ? session_new(owner, conn, SESSION_REMOTE) : NULL;
    if (s == NULL) {
        if (conn != NULL) {
            conn_free_carried(conn);
        }
        return false;
    }
    r->session = s;
    r->protocol = head->protocol;
    s->remote = r;
    s->is_routed = true;
    if ((head->flags & FORWARD_TRACKS) != 0 && !take_tracking(s, head, words)) {
        return false;
    }
    if (s->tracking != NULL && (head->flags & FORWARD_INVALIDATES) != 0) {
        tracking_invalidate_all(s);
    }
    session_update_conditions(s);
    return true;
}

static void take_message(struct remote *r, const struct forward_head *head, struct iovec body)
{
    struct iovec few[STACK_ARGS_MAX];
    struct iovec *words = head->n_words <= STACK_ARGS_MAX ? few : malloc(head->n_words * sizeof *words);

    if (words == NULL) {
        end_soon(r, TUNNEL_UNFIT);
    } else if ((head->n_words > 0 && !forward_args_read(body, words, head->n_words)) || !is_expected(r, head) ||
               (head->kind == FORWARD_OPEN && head->n_words > 1 + TRACKING_PREFIXES_MAX)) {
        end_soon(r, TUNNEL_LOST);
    } else if (head->kind == FORWARD_OPEN) {
        if (!(r->session == NULL ? open_session(r, head, words) : take_tracking(r->session, head, words))) {
            end_soon(r, TUNNEL_UNFIT);
        }
    } else if (head->kind == FORWARD_UNBLOCK) {
        (void)session_unblock(r->session, (head->flags & FORWARD_WITH_ERROR) != 0);
    } else if (head->kind == FORWARD_INPUT_ENDED) {
        parts_hang_up(r->session);
        if (r->session->wait != NULL) {
            wait_input_ended(r->session->wait);
        }
    } else {
        struct latency_sampler *sampler = &r->all->sessions->observer.sampler;
        if (r->protocol != 0 && (head->options & FORWARD_TIMED) != 0) {
            r->phases.has_scratch = (head->options & FORWARD_SCRATCH) != 0;
            phase_reports_begin(&r->phases, sampler);
        }
        serve(r, head, body, words);
        sampler_routed(sampler);
        flush_if_idle(r);
    }
    if (words != few) {
        free(words);
    }
}

static bool accepts_requests(const struct remote *r)
{
    return r->session == NULL || (r->session->paused == 0 && conn_backlog(r->session->conn) <= EXEC_BACKLOG_BYTES);
}

/* Handles a limited number of messages. Returns true if more are waiting. */
static bool take_messages(struct remote *r)
{
    for (unsigned n = 0; !is_ending(r); n++) {
        const struct iovec input = tunnel_input(r->tunnel);
        struct forward_head head;
        const enum forward_parsed parsed = forward_head_read(input, &head);
        if (parsed == FORWARD_MALFORMED || input.iov_len > 2 * FORWARD_MESSAGE_BYTES_MAX) {
            end_soon(r, TUNNEL_LOST);
        } else if (parsed == FORWARD_PARTIAL || (head.kind >= FORWARD_COMMAND && !accepts_requests(r))) {
            return false;
        } else if (n == MESSAGES_AT_ONCE) {
            return true;
        } else {
            assert(input.iov_base != NULL);
            take_message(r, &head, (struct iovec){(char *)input.iov_base + forward_head_bytes(&head), head.len});
            tunnel_consume(r->tunnel, forward_head_bytes(&head) + head.len);
        }
    }
    return false;
}

/* --- Life --------------------------------------------------------------------------------------------------------- */

static void remote_free(struct remote *r)
{
    struct session *s = r->session;

    phase_reports_fini(&r->phases);
    if (s != NULL) {
        struct conn *conn = s->conn;
        proxy_waiter_free(r->proxy_waiter);
        s->remote = NULL;
        session_closed(s, conn, "the tunnel has ended");
        conn_free_carried(conn);
    }
    list_remove(&r->link);
    resp_buffer_fini(&r->carrier.output);
    resp_buffer_fini(&r->own);
    resp_buffer_fini(&r->held);
    r->all->n--;
    free(r);
}

/* True if closing the session loses no reply. A blocked client without a request in progress has taken nothing. */
static bool is_quiet(const struct remote *r)
{
    const struct session *s = r->session;

    return s == NULL || (s->replies.n_pending == 0 && (s->wait == NULL || s->wait->endless));
}

void remote_count_memory(struct remote *r)
{
    if (r->session != NULL && !PLANT(PLANT_REMOTE_UNCOUNTED)) {
        r->carrier.memory =
            is_dropped(r) ? 0 : client_memory_bytes(r->session) + r->carrier.output.capacity + tunnel_bytes(r->tunnel);
        conn_count(r->session->conn);
    }
}

void remote_evict(struct remote *r)
{
    end_soon(r, TUNNEL_OVERFLOW);
    tunnel_discard(r->tunnel);
    r->carrier.unsent_bytes = r->carrier.memory = 0;
    conn_close(r->session->conn, "maxmemory-clients reached");
    conn_count(r->session->conn);
}

/* A session that ends stays while its client leaves replies unread, so that their memory still counts. */
static bool work_cb(void *ctx)
{
    struct remote *r = ctx;

    if (!is_fit(r->all->sessions)) {
        end_soon(r, TUNNEL_UNFIT);
    }
    if (r->carrier.unsent_bytes > tunnel_unsent(r->tunnel)) { /* reads may be waiting for output space */
        r->carrier.unsent_bytes = tunnel_unsent(r->tunnel);
        executor_check_buffers(r->session != NULL ? r->session->at->executor : r->all->sessions->executor);
    }
    flush_if_idle(r);
    const bool again = take_messages(r);
    remote_count_memory(r);
    if (!is_dropped(r) && (!is_ending(r) || !is_quiet(r) || tunnel_awaits_window(r->tunnel))) {
        return again;
    }
    tunnel_close(r->tunnel, r->end);
    remote_free(r);
    return false;
}

static void ended_cb(void *ctx, const struct tunnel_end *end)
{
    (void)end;
    remote_free(ctx);
}

/* If the connection is closed with requests pending, a reply may be lost, so the tunnel ends as TUNNEL_LOST. */
static void wake_cb(struct conn_carrier *carrier)
{
    struct remote *r = LIST_OWNER(carrier, struct remote, carrier);

    if (carrier->is_closed && r->session != NULL) {
        end_soon(r, r->session->replies.n_pending > 0 ? TUNNEL_LOST : TUNNEL_CLOSED);
    }
    tunnel_wake(r->tunnel);
}

bool remotes_accept(void *ctx, struct tunnel *tunnel)
{
    static const struct tunnel_ops ops = {work_cb, ended_cb};
    struct remotes *all = ctx;
    struct remote *r = all->n < REMOTES_MAX ? malloc(sizeof *r) : NULL;

    if (r == NULL) {
        return false;
    }
    *r = (struct remote){.all = all, .tunnel = tunnel, .carrier.wake = wake_cb};
    list_init(&r->link);
    phase_reports_init(&r->phases, send_phases_cb);
    tunnel->ops = &ops;
    tunnel->owner = r;
    all->n++;
    return true;
}

/* Rechecks the ending sessions: a command may have begun to block, which produces no output that would wake them. */
void remotes_tick(struct remotes *all)
{
    store_request_reader_trim(&all->reader);
    for (struct list *l = all->ending.next; l != &all->ending; l = l->next) {
        tunnel_wake(LIST_OWNER(l, struct remote, link)->tunnel);
    }
}

void remotes_init(struct remotes *all, struct sessions *sessions)
{
    *all = (struct remotes){.sessions = sessions};
    list_init(&all->ending);
}

void remotes_fini(struct remotes *all)
{
    assert(all->n == 0);
    store_request_reader_fini(&all->reader);
}
