/* FUNCTION and SCRIPT in a sharded cluster. Libraries are part of the state that all shards share (copies.h). Scripts
 * are a cache that each shard has for itself: cluster clients fill and empty those of all shards on their own, and for
 * other clients the node does. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_COPIES_SCRIPTS_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_COPIES_SCRIPTS_H

#include "cmd/lockstepd/session/dispatch.h"

/* As sessions.takes_shared. */
bool copies_scripts_take(struct session *session, const struct client_request *request, struct resp_buffer *out);

#endif
