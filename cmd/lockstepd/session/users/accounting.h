/* Attributes connections, requests and CPU time to users (observe/user_usage.h), and keeps each user's limits in its
 * row. Sessions that have not logged in, or stand in for other nodes or for jobs, count for nobody. Loop thread only.
 */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_USERS_ACCOUNTING_H
#define LOCKSTEP_LOCKSTEPD_SESSION_USERS_ACCOUNTING_H

#include <stdint.h>

struct meter_call;
struct session;
struct sessions;
struct user_usage;

/* Returns the row of the session's user, or `nobody`. It is borrowed until the next tick, unless it is assigned. */
struct user_usage *accounting_row(const struct session *session);
/* Makes the session count in this row from now on, or for nobody if `row` is NULL. */
void accounting_assign(struct session *session, struct user_usage *row);
/* Implements meter.timed. */
void accounting_add_time(void *sessions, const struct meter_call *call, uint64_t ns);
/* Implements node_sessions.config_changed: follows the option `per-user-limits`. */
void accounting_follow_limits(void *sessions);
/* Removes the rows of deleted users. Call it every second. */
void accounting_tick(struct sessions *sessions);

#endif
