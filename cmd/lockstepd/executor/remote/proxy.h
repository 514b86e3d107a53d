/* Inside the executor: sessions of other nodes, whose requests this node executes because it leads.
 *
 * A proxy stands for such a session while the session has unfinished requests here. So these requests keep their order,
 * like those of a local session. Replies are rendered into the frame that goes back (reply_queue.h). Reads wait before
 * they are executed, while the link is full or after the session's own node has sent a STOP, because the client does
 * not take its replies. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_REMOTE_PROXY_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_REMOTE_PROXY_H

#include "cmd/lockstepd/executor/outcome.h"
#include "cmd/lockstepd/executor/remote/reply_queue.h"
#include "cmd/lockstepd/executor/remote/wire.h"
#include "cmd/lockstepd/util/buckets.h"
#include "cmd/lockstepd/util/block_pool.h"

/* The maximum number of members of a cluster, and the same number of former members whose requests are still
 * unfinished. */
#define PROXY_PEERS_MAX (2 * REPLICA_SERVERS_MAX)

struct proxies {
    struct buckets sessions; /* struct proxy, by node and session */
    struct reply_queue replies[PROXY_PEERS_MAX];
    unsigned n_replies;
    struct list holding; /* proxies between proxy_decline_later and proxies_parked */
    struct block_pool spare_sessions, spare_requests;
    uint64_t busy_us;                   /* when this node became busy, or last reported that; 0: it is not */
    struct store_request_reader reader; /* scratch for requests as they arrive */
    struct resp_buffer report;          /* scratch for calls.c */
};

void proxies_fini(struct executor *ex);

/* Executes the requests of a frame. Returns false if the frame is malformed. */
bool proxies_receive_requests(struct executor *ex, uint64_t from, struct wire_reader *reader);
/* Returns why this node can't execute a proxy's request now, or EXEC_UNDECIDED. */
enum exec_outcome proxy_check(struct executor *ex, struct exec_request *request, const struct store_request *input,
                              const struct exec_route *route);
uint64_t proxy_arrival_us(const struct exec_request *request);
/* While a proxy's request waits for long, keep its node from timing out. Returns when to call again. */
uint64_t proxy_keep_waiting(const struct exec_request *request, uint64_t now_us);
/* Send the call to the node of a proxy's request, ahead of the reply. */
void proxy_report(const struct exec_request *request, struct wire_call call, const struct iovec *argv, unsigned argc);
/* Call when a request of this proxy is returned to its node. Later requests, which may be in flight, are returned too,
 * until that node reports that it has parked the session, or its link is reset. */
void proxy_decline_later(struct exec_session *session);
/* True if the client's node no longer waits for this write, and may send it again. It must not be logged. */
bool proxy_is_given_up(const struct exec_request *request);
void proxies_parked(struct executor *ex, uint64_t peer, uint64_t session);
void proxies_hang_up(struct executor *ex, uint64_t peer, uint64_t session);
/* Handle a STOP or GO for a session of `peer` (stops.h). */
void proxies_stop(struct executor *ex, uint64_t peer, uint64_t session, bool stop);
/* Resume all sessions of `peer`: their STOPs were for requests that they have since given up. */
void proxies_go(struct executor *ex, uint64_t peer);
/* Call when the link to `peer` has come up or gone down. */
void proxies_peer_state(struct executor *ex, uint64_t peer);
/* Call when part of a large frame has arrived from `peer`: the requests after it are delayed, not lost. */
void proxies_frame_arriving(struct executor *ex, uint64_t peer);
/* Send the replies that were given. */
void proxies_flush(struct executor *ex);
/* True if replies wait for a link that can take them now. */
bool proxies_can_send(const struct executor *ex);
/* The size of all replies that wait for a link. */
uint64_t proxies_reply_bytes(const struct executor *ex);

#endif
