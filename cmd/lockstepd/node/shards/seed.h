/* Finds the cluster again when the stored addresses of other shards are all out of date.
 *
 * While a node has no link to the first shard, and `shard-of` names an address that no listed node has, it dials one
 * unreachable node after the other at that address. The handshake succeeds for the one that is there, and gossip then
 * spreads the other addresses. `shard-of` has only the client port, so the peer port must have kept its distance. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_SHARDS_SEED_H
#define LOCKSTEP_LOCKSTEPD_NODE_SHARDS_SEED_H

#include "cmd/lockstepd/node/shards/transport.h"

/* Private. Starts as zeros. */
struct seed {
    struct shard_peer peer; /* the node being dialled at the seed's address; id 0: none */
    char host[SHARD_HOST_MAX + 1];
    unsigned peer_port;
    unsigned ticks; /* how long this attempt has lasted */
    unsigned next;  /* the index of the next candidate among the member entries of all shards */
};

/* Call it with the first group's object, once that has a directory. */
void seed_tick(struct shards *shards);
/* Replaces the address if this node is dialled at the seed's. The host is borrowed from `seed`. */
void seed_divert(const struct seed *seed, struct shard_peer peer, struct shard_address *address);
/* Adopt the members that an operator names for a listed shard. Ignored while the shard's leader is linked. */
void seed_introduce(struct shards *shards, unsigned number, const struct shard *members);

#endif
