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
    struct list ending; /* sessions that wait for their last replies before closing */
    struct store_request_reader reader;
};

void remotes_init(struct remotes *remotes, struct sessions *sessions);
/* Call after all tunnels have ended. */
void remotes_fini(struct remotes *remotes);
/* These two are for router_config. */
bool remotes_are_fit(void *remotes, struct group *group);
bool remotes_accept(void *remotes, struct tunnel *tunnel);
/* Call it every 100 ms or so. */
void remotes_tick(struct remotes *remotes);

/* Evicts the client (client_memory.c): drops the unsent replies now, and has the client's node disconnect it. */
void remote_evict(struct remote *remote);
/* Updates the session's share of client memory. May evict this session, or others. */
void remote_count_memory(struct remote *remote);
/* Returns the tag of the session's latest request, for replies.c. All tries of a blocking command share it. */
const struct store_tag *remote_tag(const struct remote *remote);
/* Returns the enum exec_reach of the session's latest request. */
uint8_t remote_reach(const struct remote *remote);
/* True if the session has a proxy waiter for a blocked client (waiting/shards/proxy_waiter.h). */
bool remote_has_proxy_waiter(const struct remote *remote);
/* For exec_owner.report. Reports are dropped while the tunnel is congested. */
void remote_report(struct remote *remote, struct iovec report);
/* For wait.c: reports to the client's node that the command has begun to block. */
void remote_blocked(struct remote *remote);
/* For push.c: sends an invalidation of tracked keys to the client's node. */
void remote_invalidate(struct remote *remote, struct iovec keys);

/* --- For replies.c: each reply gets a header ---------------------------------------------------------------------- */

/* Notes the outcome of a request. Call remote_flush once its reply, if any, is in the connection's output. */
void remote_request_ended(struct remote *remote, enum exec_outcome outcome);
void remote_flush(struct remote *remote);
/* As replies_reserve and replies_written. */
struct resp_buffer *remote_reply_buffer(struct remote *remote);
void remote_written(struct remote *remote);
/* Sends replies that were written at replies_next, now that the earlier requests have been answered. */
void remote_release(struct remote *remote, struct iovec replies);

#endif
