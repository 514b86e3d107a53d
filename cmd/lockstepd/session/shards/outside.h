/* Requests at a node whose shard is not part of the cluster, as far as its replica shows. It answers only what needs no
 * data. After a restart, the entry that admitted the shard may be among those that are not applied yet. So requests
 * wait until the replica is current, for as long as they would wait for a leader. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_SHARDS_OUTSIDE_H
#define LOCKSTEP_LOCKSTEPD_SESSION_SHARDS_OUTSIDE_H

#include "cmd/lockstepd/session/dispatch.h"

struct sessions;

/* The error that such a node replies. It says that the shard is outside the cluster only if that is certain. */
const char *outside_error(const struct sessions *sessions);
/* True: the request is deferred until the replica is current, and is then dispatched again. */
bool outside_defers(struct session *session, struct client_request *request);
/* NULL, or the error for a request that was not deferred. */
const char *outside_refusal(const struct session *session, const struct client_request *request);
/* Defers or refuses a node command that needs the cluster. True: it runs again later, or has got the error. */
bool outside_defers_or_refuses(struct call *call);

#endif
