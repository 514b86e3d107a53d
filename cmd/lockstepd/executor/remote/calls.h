/* Inside the executor: a command counts, with its time, at the node of its client (observe/meter.h).
 *
 * That node counts a single command when the reply comes, or when it applies the command before that. What it can't
 * know, the leader reports ahead of the reply: the time of a call that was timed, the commands of a transaction, and
 * those that a script has called. Reports are dropped while the link is congested. Below the feature level of node
 * sessions, the leader counts the commands instead. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_REMOTE_CALLS_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_REMOTE_CALLS_H

#include "cmd/lockstepd/executor/remote/wire.h"

/* --- At the leader ------------------------------------------------------------------------------------------------ */

/* Report a call of a proxy's request, unless its node can do without. `call.number` is set here. */
void calls_report(const struct exec_request *request, struct wire_call call, const struct iovec *argv, unsigned argc);

/* --- At the node of the client ------------------------------------------------------------------------------------ */

/* What the leader is to report of this request: bits of enum wire_wants. */
unsigned calls_wanted(const struct executor *ex, const struct store_request *input);
/* A frame of reports. False: malformed. */
bool calls_receive(struct executor *ex, uint64_t from, struct wire_reader *reader);
/* The leader has executed or refused the request. */
void calls_answered(struct executor *ex, const struct exec_request *request, const struct wire_reply *reply);

#endif
