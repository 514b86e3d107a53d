/* FUNCTION and SCRIPT in a sharded cluster. Libraries are part of the state that all shards share (copies.h). Each
 * shard has its own script cache: cluster clients fill and flush the caches of all shards themselves, and the node does
 * so for non-cluster clients. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_COPIES_SCRIPTS_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_COPIES_SCRIPTS_H

#include "cmd/lockstepd/session/dispatch.h"

/* Implements sessions.takes_shared. */
bool copies_scripts_take(struct session *session, const struct client_request *request, struct resp_buffer *out);

#endif
