/* Scatter-gather for commands over all keys, such as KEYS, SCAN and FLUSHALL, and for SCRIPT and FUNCTION with several
 * groups. The session asks one group after the other, and makes one reply of theirs (reducers.h). In each Raft group
 * the command is atomic. Loop thread only.
 *
 * For a plain client it asks all shards of a group at once. Each also names its slots, before and after. Unless that
 * shows every slot exactly once, a read is repeated, and a flush fails. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_GATHER_GATHER_H
#define LOCKSTEP_LOCKSTEPD_SESSION_GATHER_GATHER_H

#include "cmd/lockstepd/session/dispatch.h"
#include "store/store.h"

/* Is this a command over all keys, and are there several groups? A remote session is told the group. */
bool gather_spans_groups(const struct session *session, const struct store_command *command);
/* Does a plain client's command go to all shards in this way? */
bool gather_spans_shards(const struct store_command *command);
/* True if the request needs all groups, and would miss one that was added while the client's node was down. */
bool gather_misses_group(const struct session *session, const struct store_request *request);
/* For a plain client. NULL, or the error for SWAPDB, and for such a command in IDMP, CHECK or a transaction if no
 * coordinator has all keys. */
const char *gather_shards_refusal(const struct session *session, const struct store_request *command);
/* Does the request have such a command in IDMP, CHECK or a transaction? */
bool gather_needs_coordinator(const struct store_request *request);
/* Its arity is checked. An error is written to `out`; the reply comes later. */
void gather_start(struct session *session, const struct client_request *request, struct resp_buffer *out);

#endif
