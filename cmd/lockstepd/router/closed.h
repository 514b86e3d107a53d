/* Keeps later writes from overtaking those of a closed connection (executor/fairness/key_holds.h). The writes of one
 * connection wait for each other at a change of shard, and two connections may use different nodes of a shard.
 *
 * Once a client's input has ended, each of its unfinished writes holds its keys. A later write of another client to
 * such a key stays queued until the holder is done. If that client has gone too, its write follows as soon as the
 * holder is sent, to the same node: otherwise each of many such clients would cost a round trip.
 *
 * A holder may wait for a shard that hangs, or for a client that does not read. So it counts only for
 * router_timeout_ms. A write that this node's executor has is ordered there. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_ROUTER_CLOSED_H
#define LOCKSTEP_LOCKSTEPD_ROUTER_CLOSED_H

#include "cmd/lockstepd/executor/fairness/key_holds.h"

struct router;
struct router_queue;

/* Embedded in a request. Starts as zeros. */
struct router_hold {
    /* private */
    struct key_holder holder; /* must be first */
    uint64_t until_ms;
    uint64_t queue_id;
};

/* Holds the keys of a request that is, or will be, in the queue. Does nothing unless the queue's input has ended. */
void router_hold_begin(struct router_hold *hold, struct router_queue *queue, const struct store_request *request);
/* Call when the request is sent, and when it is queued again. */
void router_hold_set_sent(struct router_hold *hold, bool is_sent);
/* Call when the request has ended. */
void router_hold_end(struct router_hold *hold, struct router *router);

#endif
