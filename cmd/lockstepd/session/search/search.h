/* Runs FT.* where one store can't answer alone: with several groups or shards, for cursors, and for a user who may use
 * only some keys (docs/internals/SEARCH.md, section Across groups and shards). Loop thread only.
 *
 * A query goes to all groups. Each replies with its rows, its slots and its definition of the index, all of one moment.
 * The rows are merged if every slot is there exactly once, and every definition is the catalog's. Otherwise the query
 * is repeated, after the catalog has been copied to all groups if they differ. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_SEARCH_SEARCH_H
#define LOCKSTEP_LOCKSTEPD_SESSION_SEARCH_SEARCH_H

#include "cmd/lockstepd/session/dispatch.h"

static inline bool search_may_concern(const struct store_command *command)
{
    return (command->categories & CATEGORY_SEARCH) != 0 || (command->flags & COMMAND_GUARD) != 0;
}
/* True for FT.CURSOR, and for FT.AGGREGATE with WITHCURSOR. */
bool search_uses_cursor(const struct command_entry *entry, const struct iovec *argv, unsigned argc);
/* Call for a valid request if search_may_concern holds, also in a transaction. Returns true if the request is handled
 * here, with an error in `out` or a later reply. Otherwise it takes the ordinary path. */
bool search_takes_over(struct session *session, const struct client_request *request, struct resp_buffer *out);

#endif
