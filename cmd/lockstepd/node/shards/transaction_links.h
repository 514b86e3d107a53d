/* Connects a group's executor with those of other shards, for transactions across shards. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_SHARDS_TRANSACTION_LINKS_H
#define LOCKSTEP_LOCKSTEPD_NODE_SHARDS_TRANSACTION_LINKS_H

#include "cmd/lockstepd/node/shards/shards.h"

/* Returns false if out of memory. */
bool transaction_links_attach(struct shards *shards);

#endif
