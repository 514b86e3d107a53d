/* A command counts, with its time, at the node of its client (observe/meter.h).
 *
 * That node counts a single command when the reply comes, or when it applies the command before that. What it can't
 * know, the leader reports ahead of the reply: the time of a call that was timed, the commands of a transaction, and
 * those that a script has called. Reports are dropped while the link is congested. Below the feature level of node
 * sessions, the leader counts the commands instead.
 *
 * The same holds for a tunnel between shards. The remote session's node then counts nothing, and passes reports on. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_REMOTE_CALLS_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_REMOTE_CALLS_H

#include "cmd/lockstepd/executor/remote/wire.h"

/* --- At the leader ------------------------------------------------------------------------------------------------ */

/* Report a call of a session with `reports`, unless the client's node does not need it. `request` is as for
 * exec_meter_end. `call.number` is set here. */
void calls_report(const struct exec_session *session, const struct exec_request *request, struct wire_call call,
                  const struct iovec *argv, unsigned argc);

/* --- At the node of the client ------------------------------------------------------------------------------------ */

/* The details that the leader should report for this request: bits of enum wire_wants. */
unsigned calls_wanted(const struct exec_session *session, const struct store_request *input);
/* Handles a frame of reports. Returns false if it is malformed. */
bool calls_receive(struct executor *ex, uint64_t from, struct wire_reader *reader);
/* Count a forwarded request that the leader has executed or refused. */
void calls_answered(struct executor *ex, const struct exec_request *request, const struct wire_reply *reply);

/* --- At the ends of a tunnel -------------------------------------------------------------------------------------- */

/* From now on, calls of the session go to exec_owner.report. `wants` is from calls_wanted at the client's node. */
void calls_relay(struct exec_session *session, unsigned wants);
/* Counts a relayed report for the client's session. Returns false if the report is malformed. */
bool calls_take_report(struct exec_session *session, struct iovec report);
/* Count a single command by its reply, which is RESP. Its arguments may be missing unless calls_need_args. */
void calls_take_reply(struct exec_session *session, const struct store_request *input, enum exec_outcome outcome,
                      struct iovec reply);
bool calls_need_args(const struct exec_session *session, const struct store_command *command, size_t request_bytes,
                     size_t reply_bytes);

#endif
