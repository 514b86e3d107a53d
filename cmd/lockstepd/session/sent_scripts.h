/* The scripts that this node's clients have sent. EVAL caches a script only in the Raft group of its keys, but clients
 * expect one cache: many send the text once, and then use EVALSHA with any keys, also in transactions and pipelines,
 * where they can't recover from -NOSCRIPT. So the node turns such an EVALSHA back into EVAL. Unlike a broadcast of the
 * script, that depends on no other shard or region, and covers shards that are added later. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_SENT_SCRIPTS_H
#define LOCKSTEP_LOCKSTEPD_SESSION_SENT_SCRIPTS_H

#include "cmd/lockstepd/session/dispatch.h"

struct sent_scripts;

/* Returns NULL if out of memory. */
struct sent_scripts *sent_scripts_new(void);
void sent_scripts_free(struct sent_scripts *all);

/* True if the command may run a script. For other commands, the next two functions do nothing. */
static inline bool sent_scripts_concern(const struct store_command *command)
{
    return (command->flags & (COMMAND_SCRIPT | COMMAND_GUARD)) != 0;
}
/* Cache the script that a request sends or uses. The request is valid, allowed, and about to be executed or queued. */
void sent_scripts_note(const struct session *session, const struct client_request *request);
/* Like sent_scripts_note, and rewrites the request as EVAL if its destination may lack the script. Returns the new
 * arguments, to be freed before the next request is dispatched, or NULL if the request is unchanged. */
struct iovec *sent_scripts_supply(const struct session *session, struct client_request *request);
/* Returns a script's text, borrowed until the next request is dispatched. iov_base is NULL for an unknown script. */
struct iovec sent_scripts_text(struct sent_scripts *all, struct iovec sha);

#endif
