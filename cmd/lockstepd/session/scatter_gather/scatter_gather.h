/* Scatter-gather for commands over all keys, such as KEYS, SCAN and FLUSHALL, and for SCRIPT and FUNCTION with several
 * groups. The session asks one group after the other, and makes one reply of theirs (reducers.h). In each Raft group
 * the command is atomic. Loop thread only.
 *
 * For a non-cluster client it asks all shards of a group at once. Each shard reports its slots, before and after.
 * Unless that shows every slot exactly once, a read is repeated, and a flush fails. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_SCATTER_GATHER_SCATTER_GATHER_H
#define LOCKSTEP_LOCKSTEPD_SESSION_SCATTER_GATHER_SCATTER_GATHER_H

#include "cmd/lockstepd/session/dispatch.h"
#include "store/store.h"

/* True if the command covers all keys and there are several groups. A remote session is given one, and gets false. */
bool scatter_gather_spans_groups(const struct session *session, const struct store_command *command);
/* True if a non-cluster client's command is scattered to all shards. */
bool scatter_gather_spans_shards(const struct store_command *command);
/* True if the request needs all groups, and would miss one that was added while the client's node was down. */
bool scatter_gather_misses_group(const struct session *session, const struct store_request *request);
/* Returns the error for a non-cluster client's SWAPDB, or for its command over all keys inside IDMP, CHECK or a
 * transaction if no coordinator has all keys. Returns NULL for any other command. */
const char *scatter_gather_shards_refusal(const struct session *session, const struct store_request *command);
/* True if the request has a command over all keys inside IDMP, CHECK or a transaction. */
bool scatter_gather_needs_coordinator(const struct store_request *request);
/* Starts a command whose arity has been checked. An error is written to `out`; any other reply comes later. */
void scatter_gather_start(struct session *session, const struct client_request *request, struct resp_buffer *out);

#endif
