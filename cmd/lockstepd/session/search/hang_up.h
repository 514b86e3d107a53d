/* Closes the connection of a client that has gone while its query runs, which ends the query in all groups. A client
 * that has only shut down its sending side still gets its reply, unless search-cancel-at-eof is set. Loop thread only.
 */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_SEARCH_HANG_UP_H
#define LOCKSTEP_LOCKSTEPD_SESSION_SEARCH_HANG_UP_H

struct session;

/* Call when the session's input has ended. */
void hang_up_watch(struct session *session);
/* Call when its connection has closed. */
void hang_up_forget(struct session *session);

#endif
