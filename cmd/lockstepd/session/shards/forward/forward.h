/* Plain clients of a sharded cluster: those of `port`. The router takes each request to the shard of its keys. The
 * client's session keeps all state: its user and settings, queued commands, and watched revisions. So a remote session
 * can be replaced at any time. Loop thread only.
 *
 *   forward    which requests are forwarded; how the sessions follow the shards
 *   block      commands that may wait for keys, or for remote sessions
 *   positions  the ids of a blocking XREAD
 *   strays     requests from before the node knew of other shards
 *   remote     the sessions that serve tunnels */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_SHARDS_FORWARD_FORWARD_H
#define LOCKSTEP_LOCKSTEPD_SESSION_SHARDS_FORWARD_FORWARD_H

#include "cmd/lockstepd/session/dispatch.h"
#include "cmd/lockstepd/session/shards/forward/remote.h"
#include "cmd/lockstepd/session/submit.h"

struct sessions;

/* Of one node. */
struct forwarding {
    /* public, read only */
    struct router *router;
    struct remotes remotes;
    struct list clients; /* session_routing */
    bool has_strays;     /* strays.c */
    /* private */
    struct sessions *sessions;
    struct shards_module modules[CONFIG_GROUPS_MAX];
    uint64_t ticks;
    bool lacks_owners;      /* the router had no memory for them */
    struct slot_set away[]; /* by node_number_of: slots that this node's copy does not own */
};

/* Sets sessions.forwarding, which the shards free. False: out of memory. */
bool forward_attach(struct sessions *sessions);

/* Is this a plain client of several shards, whose requests may use any slots? */
bool forward_spans(const struct session *session);
/* For a valid request, if session_forwards holds or session.routing is set. Sets `is_forwarded`, `slot` and `refusal`.
 */
void forward_classify(const struct session *session, struct client_request *request);
/* Afterwards: must the request wait until the earlier ones have ended? The router orders only what passes through it.
 */
bool forward_must_wait(const struct session *session, const struct client_request *request);
/* store_request_slot. Messages leave through another shard from the start of this shard's removal. */
unsigned forward_slot_of(const struct session *session, const struct store_request *request);
/* Execute a request with `is_forwarded`. An error is written to `out`; the reply comes later. */
void forward_command(struct session *session, const struct client_request *request, bool needs_session,
                     struct resp_buffer *out);

/* The options of CLIENT TRACKING are others now. The session has no request in a tunnel. */
void forward_tracking_changed(struct session *session);
/* CLIENT TRACKING ON has set its options, which the remote sessions need. */
void forward_tracking_on(struct session *session, bool was_on);
/* The client can send nothing more. */
void forward_input_ended(struct session *session);

#endif
