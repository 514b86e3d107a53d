/* Blocking commands, such as BLPOP, of non-cluster clients. They block at a remote session. At this node the client has
 * a wait (waiting/wait.h), so that it counts as blocked, gets push messages meanwhile, and keeps its deadline when the
 * command is sent again. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_SHARDS_FORWARD_BLOCK_H
#define LOCKSTEP_LOCKSTEPD_SESSION_SHARDS_FORWARD_BLOCK_H

#include "net/resp.h"
#include "store/store.h"

struct call;
struct session;

bool forward_block_is_wanted(const struct store_request *command);
/* Forwards a blocking command, unless its keys are in several slots: then it blocks in this session (waiting/block.h).
 * An error is written to `out`; any other reply comes later. */
void forward_block_start(struct session *session, const struct store_request *command, struct resp_buffer *out);
/* For CLIENT TRACKING with BCAST: reply OK when the client has a remote session in all shards that can be reached. */
void forward_block_for_tracking(struct call *call);

#endif
