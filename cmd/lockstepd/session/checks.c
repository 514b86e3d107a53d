#include "cmd/lockstepd/session/checks.h"

#include <limits.h>
#include <stdio.h>

#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/executor/is_write.h"
#include "cmd/lockstepd/session/scatter_gather/scatter_gather.h"
#include "cmd/lockstepd/session/groups/keys.h"
#include "cmd/lockstepd/session/multi.h"
#include "cmd/lockstepd/session/permissions.h"
#include "cmd/lockstepd/session/search/search.h"
#include "cmd/lockstepd/session/shards/forward/forward.h"
#include "cmd/lockstepd/session/shards/outside.h"
#include "cmd/lockstepd/session/shards/redirect.h"
#include "cmd/lockstepd/session/users/connection_limits.h"
#include "cmd/lockstepd/session/waiting/follow.h"

/* The most arguments of a command that the node runs itself. All its clients wait during such a command. */
#define OWN_ARGS_MAX 65535u
/* How long a command that sets the connection's state waits for a joining node to learn the cluster's users. A login
 * waits only briefly, and only once the node has a leader, since tools that ask such a node for its status log in
 * first. */
#define USERS_WAIT_MS 5000u
#define USERS_LOGIN_WAIT_MS 500u

static enum check_result refuse_if(struct check_refusal *refusal, const char *error)
{
    refusal->error = error;
    return error != NULL ? CHECK_REFUSE : CHECK_PASS;
}

static enum check_result defer_if(bool is_deferred)
{
    return is_deferred ? CHECK_DEFER : CHECK_PASS;
}

static const struct store_command *leaf_of(const struct client_request *r)
{
    return command_leaf(r->entry, r->argv, r->argc)->row;
}

static struct store_request store_request_of(const struct client_request *r)
{
    return (struct store_request){.command = r->entry->row, .argv = r->argv, .argc = r->argc};
}

/* --- Limits ------------------------------------------------------------------------------------------------------- */

static enum check_result check_admitted(struct session *s, struct client_request *r, struct check_refusal *refusal)
{
    const char *error = connection_limits_check(s, r);

    refusal->closes = error != NULL;
    return refuse_if(refusal, error);
}

static enum check_result await_rate(struct session *s, struct client_request *r, struct check_refusal *refusal)
{
    (void)refusal;
    return defer_if(throttle_defers(s, r));
}

static bool has_leftovers(const struct session *s)
{
    bool has = false;

    for (unsigned i = 0; i < node_groups(s->owner->node) && !has; i++) {
        has = exec_user_has_leftovers(group_executor(node_group(s->owner->node, i)), s->first.exec.user);
    }
    return has;
}

static bool leftovers_are_done_cb(const struct wait *wait)
{
    return !has_leftovers(wait->session);
}

/* Defers a write while closed connections have left too many requests behind. Each connection may have one request in
 * flight, so clients that send and close could otherwise queue without limit. */
static enum check_result await_leftovers(struct session *s, struct client_request *r, struct check_refusal *refusal)
{
    const struct store_command *row = r->entry->row;
    const bool may_write = s->in_multi ? (row->traits & TRAIT_EXEC) != 0 : r->entry->stored && exec_is_write(row);

    (void)refusal;
    if (!has_leftovers(s)) {
        session_update_conditions(s);
        return CHECK_PASS;
    }
    if (!s->login.is_trusted || !may_write || !dispatch_later(s, r, dispatch_again)) {
        return CHECK_PASS;
    }
    s->wait->is_ready = leftovers_are_done_cb;
    s->wait->is_not_yet_blocked = true;
    return CHECK_DEFER;
}

/* --- Syntax ------------------------------------------------------------------------------------------------------- */

static bool has_too_many_args(const struct client_request *r)
{
    return r->entry != NULL && r->entry->run != NULL && r->argc > OWN_ARGS_MAX;
}

static enum check_result check_syntax(struct session *s, struct client_request *r, struct check_refusal *refusal)
{
    if ((r->conditions & WHEN_INVALID) == 0 && !has_too_many_args(r)) {
        return CHECK_PASS;
    }
    refusal->error = refusal->text;
    if (r->entry != NULL && (r->entry->row->traits & TRAIT_EXEC) != 0) {
        refusal->error = MULTI_EXEC_ARITY;
    } else if (has_too_many_args(r)) {
        snprintf(refusal->text, sizeof refusal->text, "ERR '%s' takes at most %u arguments", r->entry->name,
                 OWN_ARGS_MAX - 1);
    } else if (r->entry != NULL) {
        (void)call_format_wrong_arity(refusal->text, r->entry->name);
    } else if (arg_is_http(r->argv[0])) {
        node_log(s->owner->node, 1, "HTTP on the port for clients, from %s: the connection is closed",
                 conn_peer_name(s->conn));
        conn_close(s->conn, "HTTP");
        refusal->error = NULL;
    } else {
        (void)call_format_unknown_command(refusal->text, r->argv, r->argc);
    }
    return CHECK_REFUSE;
}

struct error_sink {
    struct store_reply reply; /* must be the first member */
    struct check_refusal *refusal;
};

static void error_cb(struct store_reply *reply, const char *text, size_t len)
{
    struct check_refusal *refusal = ((struct error_sink *)reply)->refusal;

    snprintf(refusal->text, sizeof refusal->text, "%.*s", (int)len, text);
}

/* The store checks subcommands and options when it executes them, which is too late for a queued or forwarded command.
 */
static enum check_result check_subcommand(struct session *s, struct client_request *r, struct check_refusal *refusal)
{
    static const struct store_reply_ops ops = {.error = error_cb};
    struct error_sink sink = {{.ops = &ops}, refusal};

    (void)s;
    const bool is_valid = !r->entry->stored || store_command_check(r->entry->row, r->argv, r->argc, &sink.reply);
    return refuse_if(refusal, is_valid ? NULL : refusal->text);
}

/* --- Who the client is -------------------------------------------------------------------------------------------- */

/* The error for a client that has not logged in, or NULL. A joining node does not know the cluster's users yet, so it
 * accepts only commands that no user's rules could forbid, or that show how far the node is. */
static const char *auth_error(const struct session *s, const struct client_request *r)
{
    const struct store_command *leaf = leaf_of(r);
    const bool needs_no_login = (leaf->flags & COMMAND_NO_AUTH) != 0;
    const char *error = s->owner->permissions->users_unknown ? ERROR_LOADING : ERROR_NOAUTH;

    if (!s->login.is_trusted && s->in_multi) { /* the client may leave its transaction, but not add to it */
        return (leaf->traits & TRAIT_DISCARD) != 0 || (needs_no_login && (leaf->flags & COMMAND_IN_MULTI) != 0) ? NULL
                                                                                                                : error;
    }
    if (s->owner->permissions->users_unknown) {
        return (leaf->traits & TRAIT_BEFORE_USERS) != 0 ? NULL : error;
    }
    return s->login.is_trusted || needs_no_login ? NULL : error;
}

static bool users_are_known_cb(const struct wait *wait)
{
    return !wait->session->owner->permissions->users_unknown;
}

static void users_waited_cb(struct wait *wait)
{
    if (users_are_known_cb(wait)) {
        dispatch_again(wait);
    } else {
        wait_fail(wait, ERROR_LOADING);
    }
}

/* Defers a command that sets the connection's state, such as SELECT, until the node knows the users. Redis accepts such
 * commands while it loads, and client libraries rely on that. */
static enum check_result await_users(struct session *s, struct client_request *r, struct check_refusal *refusal)
{
    const struct store_command *leaf = leaf_of(r);
    const bool is_login = (leaf->flags & COMMAND_NO_AUTH) != 0;

    (void)refusal;
    if (!s->owner->permissions->users_unknown || s->in_multi || (leaf->traits & TRAIT_SETS_STATE) == 0 ||
        auth_error(s, r) == NULL || (is_login && !executor_has_leader(s->owner->executor)) ||
        !dispatch_later(s, r, users_waited_cb)) {
        return CHECK_PASS;
    }
    s->wait->is_ready = users_are_known_cb;
    s->wait->is_not_yet_blocked = true; /* the client is not blocked */
    s->wait->deadline_ms = uv_now(s->owner->loop) + (is_login ? USERS_LOGIN_WAIT_MS : USERS_WAIT_MS);
    return CHECK_DEFER;
}

static enum check_result check_auth(struct session *s, struct client_request *r, struct check_refusal *refusal)
{
    return refuse_if(refusal, auth_error(s, r));
}

/* The audit log gets the commands that pass. permissions_check logs those that don't. */
static enum check_result check_permission(struct session *s, struct client_request *r, struct check_refusal *refusal)
{
    const char *error = permissions_check(s, r->entry, r->argv, r->argc);

    if (error == NULL && s->remote == NULL && (s->is_audited || audit_is_always_logged(r->entry->row))) {
        audit_command(s, r->entry, r->argv, r->argc);
    }
    return refuse_if(refusal, error);
}

bool checks_would_permit(const struct session *s, const struct command_entry *entry, const struct iovec *argv,
                         unsigned argc)
{
    const struct client_request r = {.entry = entry, .argv = argv, .argc = argc};

    return entry != NULL && store_command_arity_ok(entry->row, argc) && !has_too_many_args(&r) &&
           auth_error(s, &r) == NULL && permissions_allow(s, entry, argv, argc);
}

/* --- The state of the connection ---------------------------------------------------------------------------------- */

/* Refuses the request and closes the connection if a command such as SELECT has failed, and the client has carried on
 * as if it had worked. The client repeats that command on its new connection. */
static enum check_result check_state(struct session *s, struct client_request *r, struct check_refusal *refusal)
{
    const struct store_command *leaf = leaf_of(r);
    const bool administers = (leaf->flags & COMMAND_ADMIN) != 0 && (leaf->traits & TRAIT_SETS_STATE) == 0;

    if (s->state.failed == 0 || (!command_needs_data(r->entry) && !administers)) {
        return CHECK_PASS;
    }
    refusal->closes = true;
    return refuse_if(refusal, ERROR_STATE_FAILED);
}

static enum check_result check_watch(struct session *s, struct client_request *r, struct check_refusal *refusal)
{
    const bool is_unguarded = s->state.failed_watch != 0 && s->in_multi && (r->entry->row->traits & TRAIT_EXEC) != 0;

    return refuse_if(refusal, is_unguarded ? "a WATCH has failed, so the transaction would not be guarded" : NULL);
}

/* In RESP2, replies can't be told from messages, so a subscriber may send only a few commands. */
static enum check_result check_subscriber(struct session *s, struct client_request *r, struct check_refusal *refusal)
{
    const uint32_t traits = r->entry->row->traits;

    if (s->settings.proto == 3 || (traits & TRAIT_WHILE_SUBSCRIBED) != 0) {
        return s->settings.proto == 2 && (traits & TRAIT_PING) != 0 ? CHECK_ACCEPT : CHECK_PASS;
    }
    snprintf(refusal->text, sizeof refusal->text,
             "ERR Can't execute '%s': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this "
             "context",
             r->entry->name);
    client_state_excuse(s);
    return refuse_if(refusal, refusal->text);
}

static enum check_result check_feed(struct session *s, struct client_request *r, struct check_refusal *refusal)
{
    (void)s;
    return refuse_if(refusal, follow_is_wanted(r->entry, r->argv, r->argc) ? ERROR_FEED_MULTI : NULL);
}

/* --- The state of the node ---------------------------------------------------------------------------------------- */

/* True if the command must be refused because the dataset is loading. As in Redis, commands that don't need the dataset
 * are answered. */
static bool must_be_loaded(const struct session *s, const struct client_request *r)
{
    const struct command_entry *entry = r->entry;

    if (!replica_is_loading(group_replica(s->at->group)) ||
        (entry->run == NULL && scatter_gather_spans_groups(s, entry->row))) {
        return false; /* a command over all groups checks each of them */
    }
    if (entry->is_container && r->argc > 1) { /* HELP and unknown subcommands get their usual replies */
        const struct command_entry *sub = command_find_sub(entry, r->argv[1]);
        return sub != NULL && (sub->row->flags & COMMAND_LOADING) == 0;
    }
    return entry->run == NULL || (entry->row->flags & COMMAND_LOADING) == 0;
}

static enum check_result check_loaded(struct session *s, struct client_request *r, struct check_refusal *refusal)
{
    return refuse_if(refusal, must_be_loaded(s, r) ? ERROR_LOADING : NULL);
}

static enum check_result await_unpause(struct session *s, struct client_request *r, struct check_refusal *refusal)
{
    (void)refusal;
    return defer_if(s->remote == NULL && client_pause_defers(s, r));
}

static enum check_result await_membership(struct session *s, struct client_request *r, struct check_refusal *refusal)
{
    (void)refusal;
    return defer_if(s->remote == NULL && r->refusal == NULL && auth_error(s, r) == NULL && !must_be_loaded(s, r) &&
                    outside_defers(s, r));
}

static enum check_result check_membership(struct session *s, struct client_request *r, struct check_refusal *refusal)
{
    const struct store_request request = store_request_of(r);
    const char *error = outside_refusal(s, r);

    if (error != NULL && redirect_from_outside(s, &request, refusal->text)) {
        refusal->aborts_exec = false; /* cluster clients must see -MOVED */
        error = refusal->text;
    }
    return refuse_if(refusal, error);
}

static bool misses_group(const struct session *s, const struct client_request *r)
{
    const struct store_request request = store_request_of(r);

    return (r->entry->row->flags & COMMAND_ALL_KEYS) != 0 && scatter_gather_misses_group(s, &request);
}

static enum check_result check_groups(struct session *s, struct client_request *r, struct check_refusal *refusal)
{
    return refuse_if(refusal, misses_group(s, r) ? ERROR_NO_GROUP : NULL);
}

static enum check_result check_busy(struct session *s, struct client_request *r, struct check_refusal *refusal)
{
    return refuse_if(refusal, dispatch_is_for_own_shard(s, r) ? busy_refusal(s, r->entry, r->argv, r->argc) : NULL);
}

/* --- Where the request goes --------------------------------------------------------------------------------------- */

/* Chooses the shard and the group. The request waits if earlier ones must be answered first. */
static enum check_result await_destination(struct session *s, struct client_request *r, struct check_refusal *refusal)
{
    (void)refusal;
    if (s->remote != NULL || r->refusal != NULL) {
        return CHECK_PASS;
    }
    if (session_forwards(s) || s->routing != NULL) {
        forward_classify(s, r);
        if (r->refusal == NULL && forward_must_wait(s, r) && dispatch_later(s, r, dispatch_again)) {
            return CHECK_DEFER;
        }
    }
    return defer_if(r->refusal == NULL && node_groups(s->owner->node) > 1 && !keys_select_group(s, r));
}

static enum check_result await_catch_up(struct session *s, struct client_request *r, struct check_refusal *refusal)
{
    (void)refusal;
    return defer_if(r->refusal == NULL && catch_up_defers(s, r));
}

static enum check_result await_barrier(struct session *s, struct client_request *r, struct check_refusal *refusal)
{
    (void)refusal;
    return defer_if(confirm_defers(s, r));
}

/* Refuses the request for a reason that a deferring check has noted. Redis's own reasons, such as -NOAUTH, come
 * first. */
static enum check_result check_noted(struct session *s, struct client_request *r, struct check_refusal *refusal)
{
    (void)s;
    return refuse_if(refusal, r->refusal);
}

/* --- The table ---------------------------------------------------------------------------------------------------- */

#define WHEN_ANY UINT_MAX /* the check applies unless the request takes the fast path */

static const struct check {
    enum check_result (*run)(struct session *s, struct client_request *r, struct check_refusal *refusal);
    unsigned when;    /* the check applies if the request meets one of these conditions */
    bool aborts_exec; /* as in struct check_refusal */
} checks[] = {
    /* Limits come first, since they apply to invalid requests, too. */
    {check_admitted, WHEN_PENDING, false},
    {await_rate, WHEN_PENDING | WHEN_RATE_LIMITED, false},
    {check_syntax, WHEN_INVALID | WHEN_OWN_COMMAND, true},
    /* These checks may defer the request. */
    {await_unpause, WHEN_PAUSED, false},
    {await_leftovers, WHEN_LEFTOVERS, false},
    {await_users, WHEN_UNAUTHENTICATED, false},
    {await_membership, WHEN_OUTSIDE, false},
    {await_destination, WHEN_ROUTED, false},
    {await_catch_up, WHEN_ANY, false},
    {await_barrier, WHEN_OWN_COMMAND, false},
    /* These checks may refuse the request, in the same order as in Redis. */
    {check_auth, WHEN_ANY, false},
    {check_permission, WHEN_ANY, true},
    {check_subscriber, WHEN_SUBSCRIBED, false},
    {check_loaded, WHEN_LOADING | WHEN_ROUTED, false},
    {check_subcommand, WHEN_ANY, false},
    {check_membership, WHEN_OUTSIDE, true},
    {check_groups, WHEN_ANY, true},
    {check_busy, WHEN_ANY, true},
    {check_noted, WHEN_ANY, false},
    {check_feed, WHEN_IN_MULTI, false},
    /* These come last: a request that is refused anyway shows nothing about what its client believes. */
    {check_state, WHEN_STATE_FAILED, false},
    {check_watch, WHEN_STATE_FAILED, true},
};

enum check_result checks_run(struct session *s, struct client_request *r, struct check_refusal *refusal)
{
    refusal->closes = false;
    for (const struct check *check = checks; check < checks + sizeof checks / sizeof checks[0]; check++) {
        if (check->when == WHEN_ANY || (check->when & r->conditions) != 0) {
            refusal->aborts_exec = check->aborts_exec;
            const enum check_result result = check->run(s, r, refusal);
            if (result != CHECK_PASS) {
                return result == CHECK_ACCEPT ? CHECK_PASS : result;
            }
        }
    }
    return CHECK_PASS;
}

bool checks_is_suspect(const struct session *s, const struct command_entry *entry, const struct iovec *argv,
                       unsigned argc)
{
    return (s->first.exec.user.is_restricted && !permissions_allow(s, entry, argv, argc)) ||
           audit_is_always_logged(entry->row) || search_uses_cursor(entry, argv, argc) ||
           misses_group(s, &(struct client_request){.entry = entry, .argv = argv, .argc = argc}) ||
           busy_refusal(s, entry, argv, argc) != NULL;
}

unsigned checks_session_conditions(const struct session *s)
{
    const struct sessions *owner = s->owner;
    const bool is_routed = node_groups(owner->node) > 1 || session_forwards(s) || s->routing != NULL;
    const bool is_indirect = s->tracking != NULL || s->is_audited || s->settings.reply_mode != SESSION_REPLY_ON ||
                             owner->config->prefix_modes.n > 0 || redirect_checks_together(s);
    const bool has_failed = s->state.failed != 0 || s->state.failed_watch != 0;

    return (s->login.is_trusted ? 0u : WHEN_UNAUTHENTICATED) | (list_empty(&s->subscriptions) ? 0u : WHEN_SUBSCRIBED) |
           (s->in_multi ? WHEN_IN_MULTI : 0u) | (has_failed ? WHEN_STATE_FAILED : 0u) |
           (owner->pause.end_ms != 0 ? WHEN_PAUSED : 0u) | (owner->is_outside ? WHEN_OUTSIDE : 0u) |
           (is_routed ? WHEN_ROUTED : 0u) | (is_indirect ? WHEN_INDIRECT : 0u) | (s->is_pending ? WHEN_PENDING : 0u) |
           (s->usage->requests_max != 0 ? WHEN_RATE_LIMITED : 0u) | (has_leftovers(s) ? WHEN_LEFTOVERS : 0u);
}
