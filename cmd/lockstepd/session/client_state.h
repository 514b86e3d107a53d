/* Keeps a connection from silently differing from what its client believes. Commands such as SELECT, AUTH and WATCH set
 * the state of the connection (TRAIT_SETS_STATE). Here they can fail where Redis would accept them, for example at a
 * node that is still joining, and client libraries often ignore that error. So the failure is remembered until the
 * command succeeds, and the checks (checks.c) refuse what depends on it:
 *
 *   WATCH       EXEC is aborted. UNWATCH and the end of a transaction forget the failure, as they do watched keys
 *   all others  the first command that needs data or changes the cluster is refused, and the connection closes
 *
 * Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_CLIENT_STATE_H
#define LOCKSTEP_LOCKSTEPD_SESSION_CLIENT_STATE_H

#include <stdint.h>
#include <sys/uio.h>

struct client_request;
struct session;

/* Starts as zeros. A set of commands has the `state_bit` of each (calls/table.h). All logins share one bit. */
struct client_state {
    uint32_t running;       /* the command whose reply is due */
    uint32_t failed;        /* the commands other than WATCH that have failed */
    uint64_t running_watch; /* a hash of the keys, if the running command is WATCH; otherwise 0 */
    uint64_t failed_watch;  /* that hash of a WATCH that has failed; UINT64_MAX: several have; 0: none has */
};

/* Call it before the checks for each valid request for a command of the node, also when it is dispatched again. */
void client_state_begin(struct session *session, const struct client_request *request);
/* Call it when such a request has been answered. `error` is the text of the error, or null after a success. */
void client_state_end(struct session *session, struct iovec error);
/* The running command gets an -ERR that Redis would give too. Without this call, each -ERR counts as a failure. */
void client_state_excuse(struct session *session);
/* Call it for a command in a transaction that is refused with this error, or whose EXEC is. */
void client_state_end_queued(struct session *session, const struct client_request *request, struct iovec error);

#endif
