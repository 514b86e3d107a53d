/* Remote sessions: each executes the requests of one client of any node, this one included, in this node's shard. It is
 * a session with `is_routed`, whose connection is carried by a tunnel. Every request brings its user, database,
 * protocol and read mode. Loop thread only.
 *
 * A remote session never redirects. If a slot has left, or this node is unfit or stops, it takes no further request,
 * answers or declines those that it has, and closes the tunnel. From TUNNEL_CLOSED on, the reason promises that no
 * request without a reply was executed, or ever will be. So the client's node may send them elsewhere, in their order.
 */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_SHARDS_FORWARD_REMOTE_H
#define LOCKSTEP_LOCKSTEPD_SESSION_SHARDS_FORWARD_REMOTE_H

#include "cmd/lockstepd/router/tunnel.h"

struct remote;
struct sessions;
struct store_tag;

/* All remote sessions of a node. Embedded by its owner. */
struct remotes {
    /* public, read only */
    size_t n;
    /* private */
    struct sessions *sessions;
    struct list ending; /* they wait until what they have begun is answered */
    struct store_request_reader reader;
};

void remotes_init(struct remotes *remotes, struct sessions *sessions);
/* After all tunnels have ended. */
void remotes_fini(struct remotes *remotes);
/* These two are for router_config. */
bool remotes_are_fit(void *remotes, struct group *group);
bool remotes_accept(void *remotes, struct tunnel *tunnel);
/* Call it every 100 ms or so. */
void remotes_tick(struct remotes *remotes);

/* For crowd.c: drop the unsent replies now, and have the client's node disconnect the client. */
void remote_evict(struct remote *remote);
/* For replies.c: the tag of the request that the session has taken last. All tries of a command that waits have it. */
const struct store_tag *remote_tag(const struct remote *remote);
/* The same for its enum exec_reach. */
uint8_t remote_reach(const struct remote *remote);
/* True if it holds the position of a blocked client (waiting/shards/stand_in.h). */
bool remote_has_stand_in(const struct remote *remote);
/* For exec_owner.report. Reports are dropped while the tunnel is congested. */
void remote_report(struct remote *remote, struct iovec report);
/* For wait.c: the client counts as blocked from now on. */
void remote_blocked(struct remote *remote);
/* For push.c: tracked keys have changed. */
void remote_invalidate(struct remote *remote, struct iovec keys);

/* --- For replies.c: each reply gets a header ---------------------------------------------------------------------- */

/* A request has ended. Call remote_flush when its reply, if it gives the client one, is in the connection's output. */
void remote_request_ended(struct remote *remote, enum exec_outcome outcome);
void remote_flush(struct remote *remote);
/* As replies_place and replies_written. */
struct resp_buffer *remote_place(struct remote *remote);
void remote_written(struct remote *remote);
/* What was written at replies_next is due. */
void remote_release(struct remote *remote, struct iovec replies);

#endif
