/* Inside the executor: flow control for clients of this node that don't read their replies.
 *
 * If too much waits for such a client, this node sends the leader a STOP: reads of that session wait there. A GO to the
 * same node follows each STOP, when the client has taken enough, when the leader has nothing of the session any more,
 * or when the client has gone. If the link between the two nodes breaks, the leader forgets the STOP by itself. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_REMOTE_STOPS_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_REMOTE_STOPS_H

#include "cmd/lockstepd/executor/request.h"

struct stops {
    struct list all; /* STOPs for which no GO was sent yet */
};

void stops_init(struct executor *ex);
void stops_fini(struct executor *ex);

/* Call after a reply from the leader: sends a STOP if the session's client has too much unread output. */
void stops_check_backlog(struct executor *ex, struct exec_session *session);
/* True if a STOP is in force at the node that has the session's requests, so that no reply is expected. */
bool stops_apply_to(const struct exec_session *session);
/* Send each GO that is due. */
void stops_iteration_end(struct executor *ex);
bool stops_are_due(const struct executor *ex);
/* Call when the owner of the session is gone. */
void stops_session_ends(struct executor *ex, struct exec_session *session);
/* Call when the link to `peer` has broken, or is new. */
void stops_forget(struct executor *ex, uint64_t peer);

#endif
