/* Finds the group to which a client's request belongs, on a node with several groups. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_GROUPS_KEYS_H
#define LOCKSTEP_LOCKSTEPD_SESSION_GROUPS_KEYS_H

#include "cmd/lockstepd/router/destination.h"
#include "cmd/lockstepd/session/dispatch.h"

struct destination_keys keys_locate(const struct session *session, const struct store_request *request);
/* Finds the group of a request that is about to be executed or queued; `*group` is NULL if it names no key. Returns
 * NULL, or the error with which the request must be refused at once. */
const char *keys_check(struct session *session, const struct client_request *request, struct group **group);
/* Returns this region's merge group if the request publishes to a channel with a merge prefix, and else NULL. */
struct group *keys_channel_group(struct session *session, const struct client_request *request);
/* Sets session.at to the group of a valid request, if it has one, or else sets `request->refusal`. Returns false if the
 * request is deferred until earlier ones in another group, or an election, have ended. Only when it is dispatched again
 * does CLIENT PAUSE apply, and the lifetime of IDMP begin. */
bool keys_select_group(struct session *session, struct client_request *request);

#endif
