/* Executes the operator's requests about shards, and rebalances them automatically with `shard-balance`
 * (docs/internals/SHARDS.md). It runs at the leader of the first shard. Loop thread only.
 *
 *   admin.h        the operator's requests: they change the list of shards, or the goal
 *   goal.h         the desired state, stored as a setting of the first shard
 *   job.h          the work for a goal: moves, failures, retiring shards
 *   plan.h         which shard should own which slot
 *   watch.h        when the balancer sets a goal by itself; elastic.h has the rules of `elastic`
 *   shard_poll.h   poll rounds, in which every shard is asked for a report
 *   reporter.h     each node's answers to polls; report.h is their encoding
 *   status.h       the replies to STATUS and to a dry run */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_BALANCER_BALANCER_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_BALANCER_BALANCER_H

#include "cmd/lockstepd/node/shards/calls.h"
#include "cmd/lockstepd/control/move/move.h"

#define BALANCER_ARGS_MAX (6u + 4u * REPLICA_SERVERS_MAX)

struct balancer;

/* Creates the balancer, and attaches it to the node's shards, which free it. Returns NULL if memory runs out. */
struct balancer *balancer_attach(struct node *node);

/* Sends a request to the node that runs the balancer. `argv` has the 1 to BALANCER_ARGS_MAX arguments after LOCKSTEP
 * SHARD. While sharding is off, this node must be the leader. Otherwise it works like shard_call. */
bool balancer_call(struct balancer *balancer, const struct iovec *argv, unsigned argc, shard_call_cb *done, void *ctx);
/* Replies to STATUS from local state. Used when sharding is off, or the first shard does not answer. */
void balancer_own_status(struct balancer *balancer, bool is_unconfirmed, struct store_reply *reply);
/* For the console, which can't wait: returns the JSON of the last STATUS reply, and requests a newer one. The text is
 * borrowed until the next loop event. It is empty if there is no recent reply, or sharding is off. */
struct iovec balancer_recent_status(struct balancer *balancer);
/* True at the first shard's leader if `shard-balance` is `elastic`, and the shards have been nearly full or busy for a
 * while. It stays true until the list of shards has grown, or the need has passed. A new shard gets slots by itself. */
bool balancer_wants_shard(const struct balancer *balancer);

#endif
