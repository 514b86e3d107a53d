/* Attributes connections, requests and CPU time to users (observe/user_usage.h). A session counts for its user while it
 * is the logged-in connection of a client. Sessions that stand in for other nodes or for jobs count for nobody. Loop
 * thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_USERS_ACCOUNTING_H
#define LOCKSTEP_LOCKSTEPD_SESSION_USERS_ACCOUNTING_H

#include <stdint.h>

struct acl_user;
struct meter_call;
struct session;
struct sessions;

/* From now on the session counts for this user; NULL: for nobody. */
void accounting_assign(struct session *session, const struct acl_user *user);
/* As meter.timed. */
void accounting_add_time(void *sessions, const struct meter_call *call, uint64_t ns);
/* Removes the rows of deleted users. Call it every second. */
void accounting_tick(struct sessions *sessions);

#endif
