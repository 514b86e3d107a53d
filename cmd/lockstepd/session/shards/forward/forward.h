/* Serves the non-cluster clients (`port`) of a sharded cluster. The router takes each request to the shard of its keys.
 * The client's session keeps all state: its user and settings, queued commands, and watched revisions. So a remote
 * session can be replaced at any time. Loop thread only.
 *
 *   forward    which requests are forwarded; how the sessions follow the shards
 *   block      commands that may wait for keys, or for remote sessions
 *   positions  the ids of a blocking XREAD
 *   misrouted  requests from before the node knew of other shards
 *   remote     the sessions that serve tunnels */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_SHARDS_FORWARD_FORWARD_H
#define LOCKSTEP_LOCKSTEPD_SESSION_SHARDS_FORWARD_FORWARD_H

#include "cmd/lockstepd/session/dispatch.h"
#include "cmd/lockstepd/session/shards/forward/remote.h"
#include "cmd/lockstepd/session/submit.h"

struct sessions;

/* The forwarding state of one node. */
struct forwarding {
    /* public, read only */
    struct router *router;
    struct remotes remotes;
    struct list clients; /* a list of struct session_routing */
    bool has_misrouted;  /* an executor has parked a misrouted request (misrouted.h) */
    /* private */
    struct sessions *sessions;
    struct shards_module modules[CONFIG_GROUPS_MAX];
    uint64_t ticks;
    bool lacks_owners;      /* router_follow_owners ran out of memory, and must be retried */
    struct slot_set away[]; /* by node_number_of: slots that this node's replica does not own */
};

/* Sets sessions.forwarding, which the node's shards module frees. Returns false if out of memory. */
bool forward_attach(struct sessions *sessions);

/* True if this is a non-cluster client of several shards, and one request may use several slots. */
bool forward_spans(const struct session *session);
/* Sets `is_forwarded`, `slot` and `refusal` of a valid request. Requires session_forwards or session.routing. */
void forward_classify(const struct session *session, struct client_request *request);
/* After forward_classify: true if the request must wait for earlier ones, since the router can't order them. */
bool forward_must_wait(const struct session *session, const struct client_request *request);
/* As store_request_slot. A request that may publish gets another shard's slot while this one is being removed. */
unsigned forward_slot_of(const struct session *session, const struct store_request *request);
/* Execute a request with `is_forwarded`. An error is written to `out`; the reply comes later. */
void forward_command(struct session *session, const struct client_request *request, bool needs_session,
                     struct resp_buffer *out);

/* Call after the options of CLIENT TRACKING have changed. The session must have no request in a tunnel. */
void forward_tracking_changed(struct session *session);
/* Passes the options of CLIENT TRACKING ON to the client's remote sessions. */
void forward_tracking_on(struct session *session, bool was_on);
/* Notifies a blocked remote session that the client has closed its sending side. */
void forward_input_ended(struct session *session);

#endif
