#include "cmd/lockstepd/session/users/connection_limits.h"

#include "cmd/lockstepd/session/checks.h"
#include "cmd/lockstepd/session/permissions.h"
#include "cmd/lockstepd/session/users/accounting.h"

#define PENDING_MS 2000u
/* Client libraries recognise Redis's error by its beginning. */
#define ERROR_USER_FULL SERVER_ERROR_FULL " for this user: close some, or raise its connections in per-user-limits"

static bool is_administrator(const struct session *s)
{
    const struct permissions *permissions = s->owner->permissions;

    return s->is_trusted && (permissions_permit(permissions, s->user, "client", "kill") ||
                             permissions_permit(permissions, s->user, "config", "set"));
}

/* The command's row, if the request is valid; otherwise NULL. */
static const struct store_command *leaf_of(const struct client_request *r)
{
    return (r->conditions & WHEN_INVALID) == 0 ? command_leaf(r->entry, r->argv, r->argc)->row : NULL;
}

static bool administers(const struct session *s, const struct client_request *r)
{
    const struct store_command *leaf = leaf_of(r);

    return leaf != NULL && ((leaf->flags & COMMAND_ADMIN) != 0 || (leaf->traits & TRAIT_CLUSTER_STATUS) != 0) &&
           is_administrator(s) && checks_would_permit(s, r->entry, r->argv, r->argc);
}

static bool is_handshake(const struct store_command *leaf)
{
    return leaf != NULL && ((leaf->flags & COMMAND_NO_AUTH) != 0 || (leaf->traits & TRAIT_HANDSHAKE) != 0);
}

bool connection_limits_exempt(const struct session *s, const struct client_request *r)
{
    const struct store_command *leaf = leaf_of(r);

    return is_handshake(leaf) ? (leaf->traits & TRAIT_LOGIN) != 0 || is_administrator(s) : administers(s, r);
}

static void admit(struct session *s)
{
    conn_grant_reserved(s->conn);
    accounting_assign(s, accounting_row(s));
    session_update_conditions(s);
}

/* Admits a pending session if it fits under the limits. Otherwise gives the error. */
static const char *try_admit(struct session *s)
{
    const struct user_usage *row = accounting_row(s);

    if (conn_is_candidate(s->conn)) {
        return SERVER_ERROR_FULL;
    }
    if (row->connections_max != 0 && row->connections >= row->connections_max) {
        return ERROR_USER_FULL;
    }
    admit(s);
    return NULL;
}

static const char *reject(struct session *s, const char *error)
{
    accounting_row(s)->rejected_connections += !conn_is_candidate(s->conn); /* the server counts the others */
    return error;
}

/* Fires a second time if the client does not even take the error. */
static void deadline_cb(struct timeout *deadline)
{
    struct session *s = LIST_OWNER(deadline, struct session, pending_deadline);

    if (s->closes) {
        conn_close(s->conn, SERVER_ERROR_FULL);
        return;
    }
    const char *error = try_admit(s);
    if (error != NULL) {
        replies_error(s, reject(s, error));
        session_finish(s);
        timeout_set(&s->owner->timeouts, deadline, uv_now(s->owner->loop) + PENDING_MS);
    }
}

void connection_limits_update(struct session *s)
{
    struct user_usage *row = accounting_row(s);
    const bool was_pending = s->is_pending;

    s->is_pending = s->is_client && (conn_is_candidate(s->conn) || (row != s->usage && row->connections_max != 0));
    accounting_assign(s, s->is_pending ? NULL : row);
    if (s->is_pending && !was_pending) {
        s->pending_deadline.fired = deadline_cb;
        timeout_set(&s->owner->timeouts, &s->pending_deadline, uv_now(s->owner->loop) + PENDING_MS);
    } else if (!s->is_pending && was_pending) {
        timeout_clear(&s->owner->timeouts, &s->pending_deadline);
    }
}

void connection_limits_closed(struct session *s)
{
    timeout_clear(&s->owner->timeouts, &s->pending_deadline);
    accounting_assign(s, NULL);
}

const char *connection_limits_login(struct session *s)
{
    const char *error = s->is_pending ? try_admit(s) : NULL;

    return error != NULL && !is_administrator(s) ? reject(s, error) : NULL;
}

const char *connection_limits_check(struct session *s, const struct client_request *r)
{
    if (is_handshake(leaf_of(r))) {
        return NULL;
    }
    const char *error = try_admit(s);
    if (error != NULL && administers(s, r)) {
        admit(s);
        return NULL;
    }
    return error != NULL ? reject(s, error) : NULL;
}
