/* Carries out what the operator asks of the shards, and balances them by itself with `shard-balance auto`
 * (docs/internals/SHARDS.md). It works at the leader of the first shard. Loop thread only.
 *
 *   balancer_admin      the operator's requests: they change the list of shards, or the goal
 *   balancer_goal       what is wanted, as a setting of the first shard
 *   balancer_job        the work for a goal: moves, failures, retiring shards
 *   balancer_plan       which shard should own which slot
 *   balancer_survey     rounds in which all shards are asked for reports
 *   balancer_reporter   each node's side of that; balancer_report has the bytes
 *   balancer_status     the replies to STATUS and to a dry run */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_BALANCER_BALANCER_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_BALANCER_BALANCER_H

#include "cmd/lockstepd/node/shards/calls.h"
#include "cmd/lockstepd/control/move/move.h"

#define BALANCER_WORDS_MAX (6u + 4u * REPLICA_SERVERS_MAX)

struct balancer;

/* Attaches itself to the shards of the node, which free it. NULL: out of memory. */
struct balancer *balancer_attach(struct node *node);

/* Have the balancer execute a request, wherever it works: the words after LOCKSTEP SHARD, from 1 to BALANCER_WORDS_MAX.
 * While shards are off, this node must lead. Otherwise as shard_call. */
bool balancer_call(struct balancer *balancer, const struct iovec *argv, unsigned argc, shard_call_cb *done, void *ctx);
/* The reply to STATUS from what this node knows: for when shards are off, or the first shard does not answer. */
void balancer_own_status(struct balancer *balancer, bool is_unconfirmed, struct store_reply *reply);
/* For the console, which can't wait: the JSON text of the last reply to STATUS, borrowed until the loop goes on. Empty
 * if there is no recent one, or shards are off. Asks for a newer one. */
struct iovec balancer_recent_status(struct balancer *balancer);

#endif
