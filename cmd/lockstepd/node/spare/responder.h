/* Answers challenges (node/join/profile.h) on the peer port while a spare waits. The spare's offers block the main
 * thread for seconds if a member hangs, so this has a thread and a loop of its own. Call it from the main thread. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_SPARE_RESPONDER_H
#define LOCKSTEP_LOCKSTEPD_NODE_SPARE_RESPONDER_H

#include "cmd/lockstepd/node/spare/pool_node.h"

struct responder;

/* Borrows `config`, which must keep its options, and `pool`, which is NULL unless the node is in the pool. On failure
 * it returns NULL, and `error` (CONFIG_ERROR_MAX bytes) says what to do. */
struct responder *responder_open(const struct config *config, struct pool_node *pool, char *error);
/* The peer port is free when this returns. */
void responder_close(struct responder *responder);

#endif
