/* Where the nodes of all shards run, as each has said in its gossip. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_SHARDS_PLACES_H
#define LOCKSTEP_LOCKSTEPD_NODE_SHARDS_PLACES_H

#include "cmd/lockstepd/node/shards/shards.h"
#include "cmd/topology/place.h"

/* Returns a node's place, borrowed until the loop iteration ends. Returns NULL if that node has not been linked since
 * this one started, or runs version 0.6.0 or older. */
const struct place *shards_place(const struct shards *shards, struct shard_peer peer);

#endif
