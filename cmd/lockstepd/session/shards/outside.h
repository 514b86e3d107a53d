/* Requests at a node whose shard is not part of the cluster, as far as its replica shows. It answers only what needs no
 * data. After a restart, the entry that admitted the shard may be among those that are not applied yet. So requests
 * wait until the replica is current, for as long as they would wait for a leader. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_SHARDS_OUTSIDE_H
#define LOCKSTEP_LOCKSTEPD_SESSION_SHARDS_OUTSIDE_H

#include "cmd/lockstepd/session/dispatch.h"

struct sessions;

/* Returns the error that such a node replies. It says that the shard is outside the cluster only if that is certain. */
const char *outside_error(const struct sessions *sessions);
/* Returns true if it defers the request until the replica is current. The request is then dispatched again. */
bool outside_defers(struct session *session, struct client_request *request);
/* Returns the error for a request that was not deferred, or NULL if the request may go on. */
const char *outside_refusal(const struct session *session, const struct client_request *request);
/* Defers or refuses a node command that needs the cluster. Returns true if it has done either. */
bool outside_defers_or_refuses(struct call *call);

#endif
