#include "cmd/lockstepd/session/session.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/session/checks.h"
#include "cmd/lockstepd/session/multi.h"
#include "cmd/lockstepd/session/permissions.h"
#include "cmd/lockstepd/session/messages/tracking.h"
#include "cmd/lockstepd/session/shards/redirect.h"
#include "cmd/lockstepd/session/shards/forward/forward.h"
#include "cmd/lockstepd/session/users/connection_limits.h"
#include "cmd/lockstepd/session/watch.h"

/* --- Pausing ------------------------------------------------------------------------------------------------------ */

void session_pause(struct session *s, enum session_pause reason)
{
    s->paused |= reason;
}

void session_unpause(struct session *s, enum session_pause reason)
{
    if ((s->paused & reason) == 0) {
        return;
    }
    s->paused &= ~(unsigned)reason;
    if (s->paused == 0 && s->conn != NULL) {
        conn_resume(s->conn);
    }
}

void session_answered(struct session *s)
{
    if (s->wait != NULL) {
        wait_begin(s->wait);
    }
    if (s->closes) {
        conn_close_after_write(s->conn);
    }
}

void session_finish(struct session *s)
{
    session_pause(s, SESSION_PAUSE_CLOSING);
    s->closes = true;
    if (s->replies.n_pending == 0) {
        session_answered(s);
    }
}

/* --- Settings ----------------------------------------------------------------------------------------------------- */

static const struct session_settings default_settings = {.proto = 2, .reply_mode = SESSION_REPLY_ON};

void session_update_conditions(struct session *s)
{
    if (s->conn != NULL) {
        conn_set_strict(s->conn, !s->login.is_trusted);
        connection_limits_update(s);
    }
    s->conditions = checks_session_conditions(s);
}

void session_set_text(char **field, struct iovec value)
{
    free(*field);
    *field = value.iov_len > 0 ? strndup(value.iov_base, value.iov_len) : NULL;
}

void session_reset(struct session *s)
{
    multi_discard(s);
    list_remove(&s->monitor_link);
    subscribe_reset(s);
    tracking_end(s);
    forward_tracking_changed(s);
    session_set_text(&s->name, (struct iovec){.iov_len = 0});
    s->state = (struct client_state){0};
    s->settings = default_settings;
    permissions_begin(s);
    (void)parts_set_read_mode(s, &s->owner->config->read_mode_parsed); /* it has no token, so it needs no memory */
    session_update_conditions(s);
}

/* --- Life --------------------------------------------------------------------------------------------------------- */

struct session *session_new(struct sessions *owner, struct conn *conn, enum session_kind kind)
{
    struct session *s = calloc(1, sizeof *s);

    if (s == NULL) {
        return NULL;
    }
    s->owner = owner;
    s->conn = conn;
    s->usage = &owner->observer.users.nobody;
    s->kind = kind;
    s->settings = default_settings;
    s->last_ms = uv_now(owner->loop);
    reply_record_init(&s->replies.record);
    list_init(&s->monitor_link);
    list_init(&s->subscriptions);
    list_init(&s->redirected);
    list_push(&owner->all, &s->link);
    buckets_add(&owner->by_id, &s->by_id, conn_id(conn));
    parts_init(s);
    (void)parts_set_read_mode(s, &owner->config->read_mode_parsed);
    permissions_begin(s);
    return s;
}

void session_check(const struct session *s)
{
    assert((s->kind == SESSION_REMOTE) == (s->remote != NULL));
    assert((s->replies.n_pending == 0) == (s->replies.youngest == NULL));
    assert(s->wait == NULL || (s->paused & SESSION_PAUSE_WAIT) != 0); /* a canceled wait leaves it paused */
    assert(((s->paused & SESSION_PAUSE_CLOSING) != 0) == s->closes);
    assert((s->paused & SESSION_PAUSE_BUDGET) == 0 || s->replies.n_pending > 0); /* the end of a request resumes it */
    assert((s->paused & SESSION_PAUSE_ORDER) == 0);
    assert(s->login.is_trusted == ((s->conditions & WHEN_UNAUTHENTICATED) == 0));
    for (const struct session_part *part = &s->first; part != NULL; part = part->next) {
        exec_session_check(&part->exec);
    }
}

void *session_accepted(void *ctx, struct conn *conn)
{
    struct session *s = session_new(ctx, conn, SESSION_CLIENT);

    if (s != NULL) {
        s->is_routed = redirect_is_port_of(ctx, conn);
        for (struct session_part *part = &s->first; part != NULL; part = part->next) {
            part->exec.wants_all_shards = !s->is_routed;
        }
        session_update_conditions(s);
        permissions_protect(s);
    }
    return s;
}

static void session_free(struct session *s)
{
    free(s->name);
    free(s->lib_name);
    free(s->lib_version);
    multi_free(s->multi);
    watch_free(s->watch);
    parts_free(s);
    free(s);
}

void session_release(struct session *s)
{
    assert(s->conn == NULL);
    if (s->replies.n_pending == 0 && s->routing == NULL) {
        session_free(s);
    }
}

void session_closed(void *data, struct conn *conn, const char *why)
{
    struct session *s = data;

    (void)conn;
    (void)why;
    if (s->wait != NULL) {
        wait_cancel(s->wait);
    }
    list_remove(&s->monitor_link);
    subscribe_reset(s);
    tracking_closed(s);
    list_remove(&s->link);
    buckets_remove(&s->owner->by_id, &s->by_id);
    replies_closed(s);
    connection_limits_closed(s);
    hang_up_forget(s);
    s->conn = NULL;
    parts_detach(s);
    if (s->routing != NULL) {
        list_remove(&s->routing->link);
        router_queue_close(&s->routing->queue); /* releases the session */
    } else {
        session_release(s);
    }
}

/* While the session is paused there may be requests left to hand out; then this is called again after them. */
bool session_eof(void *data, struct conn *conn)
{
    struct session *s = data;
    const unsigned was_paused = s->paused;

    parts_hang_up(s);
    if (s->wait != NULL) {
        wait_input_ended(s->wait);
    }
    forward_input_ended(s);
    hang_up_watch(s);
    if (s->replies.n_pending <= dispatch_ended_pending_max(s)) {
        session_unpause(s, SESSION_PAUSE_BUDGET);
    }
    if (s->wait != NULL && !session_forwards(s) && s->routing != NULL) {
        dispatch_again_if_deferred(s->wait);
    }
    if ((s->paused & SESSION_PAUSE_ROUTER) != 0) {
        submit_apply_backpressure(s);
    }
    if (was_paused != 0 && s->paused == 0) {
        return true;
    }
    if (s->paused == 0 && s->replies.n_pending > 0) {
        session_finish(s);
    }
    if ((s->wait == NULL && conn_query_bytes(conn) == 0) || (s->conditions & WHEN_LEFTOVERS) != 0) {
        conn_yield(conn);
    }
    return s->paused != 0;
}

/* The executor finishes its requests without the connection. Only requests that it does not have yet still need one. */
bool session_outlives_socket(void *data, struct conn *conn)
{
    const struct session *s = data;
    const struct session_routing *r = s->routing;

    return conn_query_bytes(conn) > 0 || (s->wait != NULL && (r != NULL || s->wait->run == dispatch_again)) ||
           (r != NULL && (r->staging.n_requests > 0 || router_queue_has_writes(&r->queue)));
}

bool session_is_over_budget(const void *data)
{
    const struct session *s = data;

    return exec_user_is_over_budget(s->at->executor, s->at->exec.user);
}

void session_malformed(void *data, struct conn *conn, const char *text)
{
    struct session *s = data;

    (void)conn;
    /* Until a new node knows the users, the size limits before a login apply to all clients. So a retry may succeed. */
    replies_error(s, s->owner->permissions->users_unknown ? ERROR_LOADING : text);
    session_finish(s);
}
