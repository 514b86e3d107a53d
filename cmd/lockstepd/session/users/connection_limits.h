/* Decides whether a client may stay connected. A session is *pending* while that is open:
 *
 *   - it has a reserved connection, above `maxclients` (net/conn_reserve.c), or
 *   - its user has a limit of connections (the option `per-user-limits`), and the session has no place in it yet.
 *
 * A pending session is admitted as soon as it turns out to fit under the limits. An administrator that does not fit is
 * admitted by its first administrative command, so that it can always repair the cluster. Logging in does not suffice:
 * without ACL users, every application is an administrator. Everybody else gets Redis's error and is disconnected: at
 * the login, at its first other command, or after two seconds.
 *
 * A client library must get that error in its handshake, or it reconnects without backoff. Libraries ignore errors of
 * some commands there, but not of the login. So an administrator that does not fit can log in only as redis-cli does:
 * with AUTH, and with no request pipelined after it. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_USERS_CONNECTION_LIMITS_H
#define LOCKSTEP_LOCKSTEPD_SESSION_USERS_CONNECTION_LIMITS_H

#include <stdbool.h>

struct client_request;
struct session;

/* Call it whenever the session's user or that user's limits may have changed. Sets session.is_pending. */
void connection_limits_update(struct session *session);
/* Call it when the connection closes. */
void connection_limits_closed(struct session *session);

/* The next two return NULL if the client may stay, or a static error after which the connection must close. */
/* Call it when the session has just passed AUTH or HELLO. */
const char *connection_limits_login(struct session *session, bool is_hello);
/* Call it when a pending session has sent this request, which may be invalid. */
const char *connection_limits_check(struct session *session, const struct client_request *request);

/* True if no limit may delay the request: it logs in, or an administrator needs it to inspect or repair the cluster. */
bool connection_limits_exempt(const struct session *session, const struct client_request *request);

#endif
