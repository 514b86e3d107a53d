/* The pool of nodes that all shards share (docs/internals/POOL.md). Every node has this object, and answers the nodes
 * that wait. At the first shard's leader it also runs the planner, once a second while there is a pool. All that it
 * must remember is in settings, and in the shards' configurations. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_POOL_POOL_H
#define LOCKSTEP_LOCKSTEPD_POOL_POOL_H

#include "cmd/lockstepd/node/shards/calls.h"
#include "cmd/lockstepd/session/sessions.h"
#include "net/tls/tls.h"

struct pool;

/* Creates the pool, or returns NULL if out of memory. It needs the gate. The node's shards free the pool. */
struct pool *pool_attach(struct sessions *sessions);
/* Implements node_sessions.query for the pool's messages. Returns 0 for others, or if `pool` is NULL. */
size_t pool_query(struct pool *pool, const void *frame, size_t len, const struct tls *tls, void *answer);

/* True for the first argument after LOCKSTEP SHARD if the pool serves it: HOSTS, DRAIN or TAKE. */
bool pool_has_action(struct iovec word);
/* Serves such a request at the first shard's leader. It gets -TRYAGAIN until its change is stored. */
void pool_serve(struct pool *pool, const struct iovec *argv, unsigned argc, struct store_reply *reply);
/* Sends such a request to that leader, like shard_call. */
bool pool_call(struct pool *pool, const struct iovec *argv, unsigned argc, shard_call_cb *done, void *ctx);

#endif
