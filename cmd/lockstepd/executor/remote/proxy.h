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
#include "cmd/lockstepd/util/spares.h"

/* The maximum number of members of a cluster, and the same number of former members whose requests are still
 * unfinished. */
#define PROXY_PEERS_MAX (2 * REPLICA_SERVERS_MAX)

struct proxies {
    struct buckets sessions; /* struct proxy, by node and session */
    struct reply_queue replies[PROXY_PEERS_MAX];
    unsigned n_replies;
    struct list holding; /* proxies between proxy_hold_back and proxies_parked */
    struct spares spare_sessions, spare_requests;
    uint64_t busy_us;                   /* when this node became busy, or last told the others so; 0: it is not */
    struct store_request_reader reader; /* scratch for requests as they arrive */
    struct resp_buffer report;          /* scratch for calls.c */
};

void proxies_fini(struct executor *ex);

/* Execute the requests of a frame. False: malformed. */
bool proxies_receive_requests(struct executor *ex, uint64_t from, struct wire_reader *reader);
/* What keeps this node from executing a request of a proxy now? EXEC_UNDECIDED: nothing. */
enum exec_outcome proxy_judge(struct executor *ex, struct exec_request *request, const struct store_request *input,
                              const struct exec_route *route);
uint64_t proxy_arrival_us(const struct exec_request *request);
/* A request of a proxy waits for another shard: keep its node from giving up. Returns when to call again. */
uint64_t proxy_await_shard(const struct exec_request *request, uint64_t now_us);
/* Send the call to the node of a proxy's request, ahead of the reply. */
void proxy_report(const struct exec_request *request, struct wire_call call, const struct iovec *argv, unsigned argc);
/* A request of this proxy goes back to its node. Later ones may be on their way: give them back, too, until that node
 * says that it has parked the session, or its link is reset. */
void proxy_hold_back(struct exec_session *session);
void proxies_parked(struct executor *ex, uint64_t peer, uint64_t session);
/* A session of that node says STOP, or GO. */
void proxies_stop(struct executor *ex, uint64_t peer, uint64_t session, bool stop);
/* All sessions of that node go on, since their STOP was for requests that they gave up. */
void proxies_go(struct executor *ex, uint64_t peer);
/* The link to that node came up or went down. */
void proxies_peer_state(struct executor *ex, uint64_t peer);
/* Part of a large frame has come from that node: requests behind it are not lost. */
void proxies_frame_arriving(struct executor *ex, uint64_t peer);
/* Send the replies that were given. */
void proxies_flush(struct executor *ex);
/* Do replies wait for a link that has room now? */
bool proxies_have_room(const struct executor *ex);
/* Of all replies that wait for a link. */
uint64_t proxies_reply_bytes(const struct executor *ex);

#endif
