#include "cmd/lockstepd/session/sessions.h"

#include <assert.h>
#include <stdlib.h>
#include <time.h>

#include "cmd/lockstepd/calls/table.h"
#include "cmd/lockstepd/node/subscriber_counts.h"
#include "cmd/lockstepd/node/links/deliver.h"
#include "cmd/lockstepd/node/merge/merge_groups.h"
#include "cmd/lockstepd/session/waiting/block.h"
#include "cmd/lockstepd/session/waiting/remote_waiters.h"
#include "cmd/lockstepd/session/waiting/fill.h"
#include "cmd/lockstepd/session/client_memory.h"
#include "cmd/lockstepd/session/dispatch.h"
#include "cmd/lockstepd/session/permissions.h"
#include "cmd/lockstepd/session/script_calls.h"
#include "cmd/lockstepd/session/search/cursors.h"
#include "cmd/lockstepd/session/search/merger.h"
#include "cmd/lockstepd/session/sent_scripts.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/session/shards/forward/forward.h"
#include "cmd/lockstepd/session/slow_calls.h"
#include "cmd/lockstepd/session/users/accounting.h"
#include "cmd/lockstepd/session/messages/missed_changes.h"
#include "cmd/lockstepd/session/messages/tracking.h"
#include "cmd/lockstepd/util/channels.h"

#define CRON_MS 1000u

static struct session *session_at(const struct sessions *owner, const struct list *link)
{
    return link != &owner->all ? LIST_OWNER(link, struct session, link) : NULL;
}

void sessions_restart(struct sessions *sessions)
{
    sessions->restarts = true;
    sessions->hooks.stop(sessions->hooks.stop_ctx);
}

bool sessions_restarts(const struct sessions *sessions)
{
    return sessions->restarts;
}

struct session *sessions_first(const struct sessions *owner)
{
    return session_at(owner, owner->all.next);
}

struct session *sessions_next(const struct session *s)
{
    return session_at(s->owner, s->link.next);
}

struct session *sessions_find(const struct sessions *sessions, uint64_t id)
{
    struct hashed *at = buckets_first(&sessions->by_id, id);

    return at != NULL ? LIST_OWNER(at, struct session, by_id) : NULL;
}

void sessions_follow_shards(struct sessions *sessions, bool is_sharded, bool is_outside)
{
    if (is_sharded == sessions->is_sharded && is_outside == sessions->is_outside) {
        return;
    }
    sessions->is_sharded = is_sharded;
    sessions->is_outside = is_outside;
    for (struct session *s = sessions_first(sessions); s != NULL; s = sessions_next(s)) {
        session_update_conditions(s);
    }
}

static void paused_cb(void *ctx, const char *why)
{
    const struct sessions *owner = ctx;

    node_log(owner->node, 1, "accepting no clients for a second: %s", why);
}

static void tls_failed_cb(void *ctx, const char *peer_name, const char *why)
{
    const struct sessions *owner = ctx;

    node_log(owner->node, 1, "TLS with the client at %s failed: %s", peer_name, why);
}

static void close_idle(struct sessions *owner, uint64_t now_ms)
{
    const uint64_t limit_ms = (uint64_t)owner->config->timeout_s * 1000;

    for (struct session *s = limit_ms != 0 ? sessions_first(owner) : NULL; s != NULL; s = sessions_next(s)) {
        const bool listens = !list_empty(&s->subscriptions) || !list_empty(&s->monitor_link) || s->remote != NULL;
        if (s->replies.n_pending == 0 && s->paused == 0 && !listens && now_ms - s->last_ms > limit_ms) {
            conn_close(s->conn, "idle");
        }
    }
}

/* A connection is not read while much input is queued after a blocked command, so EOF goes unnoticed. Ask the socket
 * whether the client has gone: otherwise the next element would be popped for it, and lost. */
static void close_gone(struct sessions *owner)
{
    for (struct session *s = sessions_first(owner); s != NULL; s = sessions_next(s)) {
        if (s->wait != NULL && conn_query_bytes(s->conn) > 0 && conn_has_hung_up(s->conn)) {
            wait_input_ended(s->wait);
            forward_input_ended(s);
        }
    }
}

static void cron_cb(uv_timer_t *timer)
{
    struct sessions *owner = timer->data;

    close_idle(owner, uv_now(owner->loop));
    close_gone(owner);
    missed_changes_tick(owner);
    subscriptions_tick(owner->subscriptions);
    trackings_trim(owner->trackings);
    permissions_tick(owner->permissions);
    accounting_tick(owner);
    audit_tick(owner);
    owner->hooks.tick(owner);
}

static bool frame_cb(void *ctx, struct group *group, uint64_t peer, struct iovec frame)
{
    struct sessions *owner = ctx;

    switch (*(const uint8_t *)frame.iov_base) {
    case SUBSCRIBERS_CHANNEL:
        return subscriptions_receive(owner->subscriptions, peer, frame.iov_base, frame.iov_len);
    case WAITERS_CHANNEL:
        return remote_waiters_receive(owner->blocks, group, peer, frame.iov_base, frame.iov_len);
    default:
        return owner->hooks.frame(owner, group, peer, frame);
    }
}

static void note_change(const struct sessions *owner)
{
    if (owner->hooks.changed != NULL) {
        owner->hooks.changed(owner->hooks.changed_ctx);
    }
}

static void linked_cb(void *ctx, struct group *group, uint64_t peer, bool connected)
{
    struct sessions *owner = ctx;

    remote_waiters_linked(owner->blocks, group, peer, connected);
    if (group == owner->first_group) {
        subscriptions_linked(owner->subscriptions, peer, connected);
    }
    note_change(owner);
}

static void leaders_changed_cb(void *ctx)
{
    remote_waiters_leaders_changed(((struct sessions *)ctx)->blocks);
    note_change(ctx);
}

struct sessions *sessions_new(const struct sessions_hooks *hooks)
{
    struct sessions *owner = calloc(1, sizeof *owner);

    if (owner == NULL) {
        return NULL;
    }
    owner->hooks = *hooks;
    list_init(&owner->all);
    list_init(&owner->monitors);
    list_init(&owner->cursors);
    mergers_init(owner);
    user_usages_init(&owner->observer.users);
    sampler_init(&owner->observer.sampler);
    owner->commands = command_table_new(hooks->commands);
    owner->blocks = blocks_new(owner);
    owner->fillers = fillers_new(owner);
    owner->sent_scripts = sent_scripts_new();
    owner->subscriptions = subscriptions_new(owner);
    owner->trackings = trackings_new(owner);
    owner->permissions = permissions_new(owner);
    if (!meter_init(&owner->observer.meter, hooks->commands->n_rows) || owner->commands == NULL ||
        owner->blocks == NULL || owner->fillers == NULL || owner->subscriptions == NULL || owner->trackings == NULL ||
        owner->sent_scripts == NULL || owner->permissions == NULL) {
        sessions_free(owner);
        return NULL;
    }
    owner->script_node = script_calls_node(owner);
    return owner;
}

static void config_changed_cb(void *ctx)
{
    struct sessions *sessions = ctx;

    accounting_follow_limits(sessions);
    if (sessions->config != NULL) { /* the node may still be starting */
        slow_calls_configure(sessions);
    }
}

static bool checkpoint_cb(struct deferred_queue *steps)
{
    return client_memory_checkpoint(LIST_OWNER(steps, struct sessions, steps));
}

static void transferred_cb(void *sessions, uint64_t bytes)
{
    account_allocated_bytes += bytes; /* the kernel may have, for its buffers */
    (void)client_memory_checkpoint(sessions);
}

static void iteration_end_cb(void *ctx)
{
    struct sessions *sessions = ctx;

    (void)client_memory_checkpoint(sessions);
    sessions->hooks.iteration_end(sessions);
}

void sessions_callbacks(struct sessions *sessions, struct node_sessions *callbacks)
{
    *callbacks = (struct node_sessions){
        .accepted = session_accepted,
        .request = dispatch_request,
        .preview = dispatch_preview,
        .closed = session_closed,
        .eof = session_eof,
        .outlives_socket = session_outlives_socket,
        .malformed = session_malformed,
        .paused = paused_cb,
        .tls_failed = tls_failed_cb,
        .memory = client_memory_bytes,
        .crowded = client_memory_evict,
        .checkpoint = transferred_cb,
        .is_over_budget = session_is_over_budget,
        .script_node = &sessions->script_node,
        .observer = &sessions->observer,
        .check_user = permissions_check_script,
        .compare_user = permissions_compare_user,
        .frame = frame_cb,
        .linked = linked_cb,
        .iteration_end = iteration_end_cb,
        .leaders_changed = leaders_changed_cb,
        .config_changed = config_changed_cb,
        .ctx = sessions,
    };
}

bool sessions_attach(struct sessions *sessions, struct node *node, uv_loop_t *loop)
{
    sessions->node = node;
    sessions->first_group = node_first_group(node);
    sessions->has_merge_groups = node_count_groups(node, group_merges) > 0;
    sessions->executor = group_executor(sessions->first_group);
    sessions->shards = node_shards(node);
    sessions->config = node_config(node);
    if (sessions->config->redirect && node_groups(node) > 1) {
        sessions->config->redirect = false;
        node_log(node, 1, "redirect yes has no effect: each region has a leader of its own");
    }
    sessions->loop = loop;
    slow_calls_configure(sessions);
    accounting_follow_limits(sessions);
    sessions->saves.start_s = (uint64_t)time(NULL);
    timeouts_init(&sessions->timeouts, loop);
    deferred_queue_init(&sessions->steps, loop);
    sessions->steps.checkpoint = checkpoint_cb;
    watchers_init(&sessions->watchers, loop, &sessions->steps);
    (void)uv_timer_init(loop, &sessions->cron);
    sessions->cron.data = sessions;
    (void)uv_timer_start(&sessions->cron, cron_cb, CRON_MS, CRON_MS);
    permissions_attach(sessions->permissions);
    return sessions->hooks.attach(sessions);
}

void sessions_stop(struct sessions *sessions)
{
    if (sessions->loop == NULL || uv_is_closing((uv_handle_t *)&sessions->cron)) {
        return;
    }
    shards_stop(sessions->shards);
    cursors_free(sessions);
    permissions_detach(sessions->permissions);
    remote_waiters_stop(sessions->blocks);
    audit_tick(sessions);
    uv_close((uv_handle_t *)&sessions->cron, NULL);
    timeouts_close(&sessions->timeouts);
    watchers_close(&sessions->watchers);
    deferred_queue_close(&sessions->steps);
}

void sessions_free(struct sessions *sessions)
{
    assert(list_empty(&sessions->all));
    assert(list_empty(&sessions->cursors));
    block_pool_fini(&sessions->spare);
    resp_buffer_fini(&sessions->scratch);
    meter_fini(&sessions->observer.meter);
    user_usages_fini(&sessions->observer.users);
    sampler_fini(&sessions->observer.sampler);
    for (unsigned i = 0; i < SLOWLOG_KINDS; i++) {
        slowlog_trim(&sessions->observer.logs[i], 0);
    }
    permissions_free(sessions->permissions);
    command_table_free(sessions->commands);
    blocks_free(sessions->blocks);
    sent_scripts_free(sessions->sent_scripts);
    fillers_free(sessions->fillers);
    subscriptions_free(sessions->subscriptions);
    trackings_free(sessions->trackings);
    buckets_fini(&sessions->by_id);
    free(sessions);
}
