#include "cmd/lockstepd/session/users/connection_limits.h"

#include "cmd/lockstepd/session/checks.h"
#include "cmd/lockstepd/session/permissions.h"
#include "cmd/lockstepd/session/users/accounting.h"

#define PENDING_MS 2000u

static bool is_administrator(const struct session *s)
{
    const struct permissions *permissions = s->owner->permissions;

    return s->login.is_trusted && (permissions_permit(permissions, s->login.user, "client", "kill") ||
                                   permissions_permit(permissions, s->login.user, "config", "set"));
}

/* The command's row, if the request is valid; otherwise NULL. */
static const struct store_command *leaf_of(const struct client_request *r)
{
    return (r->conditions & WHEN_INVALID) == 0 ? command_leaf(r->entry, r->argv, r->argc)->row : NULL;
}

/* True if the request is an administrative command. INFO counts only with a section: without one, libraries send it to
 * check that the server is ready. */
static bool administers(const struct session *s, const struct client_request *r)
{
    const struct store_command *leaf = leaf_of(r);

    return leaf != NULL &&
           ((leaf->flags & COMMAND_ADMIN) != 0 || ((leaf->traits & TRAIT_CLUSTER_STATUS) != 0 && r->argc > 1)) &&
           is_administrator(s) && checks_would_permit(s, r->entry, r->argv, r->argc);
}

bool connection_limits_exempt(const struct session *s, const struct client_request *r)
{
    const struct store_command *leaf = leaf_of(r);

    if (leaf != NULL && ((leaf->flags & COMMAND_NO_AUTH) != 0 || (leaf->traits & TRAIT_HANDSHAKE) != 0)) {
        return (leaf->traits & TRAIT_LOGIN) != 0 || is_administrator(s);
    }
    return administers(s, r);
}

static void admit(struct session *s)
{
    conn_grant_reserved(s->conn);
    accounting_assign(s, accounting_row(s));
    session_update_conditions(s);
}

/* Admits a pending session if it fits under the limits. */
static bool try_admit(struct session *s)
{
    const struct user_usage *row = accounting_row(s);

    if (conn_is_candidate(s->conn) || (row->connections_max != 0 && row->connections >= row->connections_max)) {
        return false;
    }
    admit(s);
    return true;
}

/* Both limits give Redis's error, since redis-py compares the whole text. */
static const char *reject(struct session *s)
{
    accounting_row(s)->rejected_connections += !conn_is_candidate(s->conn); /* the server counts the others */
    return SERVER_ERROR_FULL;
}

/* Admits or rejects a pending session at its deadline. If the client does not even read the error, this fires a second
 * time, and closes the connection. */
static void deadline_cb(struct timeout *deadline)
{
    struct session *s = LIST_OWNER(deadline, struct session, pending_deadline);

    if (s->closes) {
        conn_close(s->conn, SERVER_ERROR_FULL);
        return;
    }
    if (!try_admit(s)) {
        replies_error(s, reject(s));
        session_finish(s);
        timeout_set(&s->owner->timeouts, deadline, uv_now(s->owner->loop) + PENDING_MS);
    }
}

void connection_limits_update(struct session *s)
{
    struct user_usage *row = accounting_row(s);
    const bool was_pending = s->is_pending;

    s->is_pending =
        s->kind == SESSION_CLIENT && (conn_is_candidate(s->conn) || (row != s->usage && row->connections_max != 0));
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

const char *connection_limits_login(struct session *s, bool is_hello)
{
    if (!s->is_pending || try_admit(s)) {
        return NULL;
    }
    const bool may_be_tool = !is_hello && conn_query_bytes(s->conn) == 0;
    return may_be_tool && is_administrator(s) ? NULL : reject(s);
}

const char *connection_limits_check(struct session *s, const struct client_request *r)
{
    const struct store_command *leaf = leaf_of(r);

    if ((leaf != NULL && (leaf->flags & COMMAND_NO_AUTH) != 0) || try_admit(s)) {
        return NULL;
    }
    if (!administers(s, r)) {
        return reject(s);
    }
    admit(s);
    return NULL;
}
