/* Relays pub/sub messages between shards (docs/internals/SHARDS.md). A message goes through the log of one shard. A
 * node with subscribers asks all nodes of the other shards for messages. Each of them sends, as it applies its log,
 * those that match the asking node's subscriber counts (node/subscriber_counts.h). So a message arrives once from each
 * replica, and none is lost while one of them stays. If some may be, the subscribers are disconnected. Each group has
 * its own log, and so its own relay. That of the first group also carries those counts.
 *
 *   relay          the nodes of other shards; asking them, and delivering what they send
 *   relay_merge    makes one stream of those of a shard's nodes
 *   relay_source   sends this shard's messages
 *
 * Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_SHARDS_RELAY_RELAY_H
#define LOCKSTEP_LOCKSTEPD_SESSION_SHARDS_RELAY_RELAY_H

#include <stdbool.h>

struct sessions;

/* Creates the relays of all groups, which the node's shards module frees. False: out of memory. */
bool relay_attach(struct sessions *sessions);

#endif
