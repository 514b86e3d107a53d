/* Requests at a node whose shard is not part of the cluster, as far as its copy shows. It answers only what needs no
 * data. After a restart, the entry that admitted the shard may be among those that are not applied yet. So requests
 * wait until the copy is current, for as long as they would wait for a leader. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_SHARDS_OUTSIDE_H
#define LOCKSTEP_LOCKSTEPD_SESSION_SHARDS_OUTSIDE_H

#include "cmd/lockstepd/session/dispatch.h"

struct sessions;

/* The error of such a node. It says that the shard is outside only if that is certain. */
const char *outside_error(const struct sessions *sessions);
/* True: the request waits, and is routed again. */
bool outside_takes(struct session *session, struct client_request *request);
/* NULL, or the error for a request that is not taken. */
const char *outside_refusal(const struct session *session, const struct client_request *request);
/* Both, for a command of the node that needs the cluster. True: it runs again later, or the error has been replied. */
bool outside_stops(struct call *call);

#endif
