/* Relays pub/sub messages between shards (docs/internals/SHARDS.md). A message goes through the log of one shard. A
 * node with subscribers asks all nodes of the other shards for messages. Each of them selects, as it applies its log,
 * those that match the asking node's subscriber counts (node/subscriber_counts.h). One replica of each shard, the
 * *speaker*, sends them. The others are standbys (source.h), and send only those that the node does not confirm in
 * time. So a message arrives once, and none is lost while one replica stays. If some may be, the subscribers are
 * disconnected. Each group has its own log, and so its own relay. The first group's also carries the subscriber counts.
 *
 *   relay          the nodes of other shards; asking them, choosing speakers, and delivering what they send
 *   relay_merge    makes one stream of those of a shard's nodes
 *   relay_source   sends this shard's messages
 *
 * Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_SHARDS_RELAY_RELAY_H
#define LOCKSTEP_LOCKSTEPD_SESSION_SHARDS_RELAY_RELAY_H

#include <stdbool.h>

struct sessions;

/* Creates the relays of all groups, which the node's shards module frees. Returns false if out of memory. */
bool relay_attach(struct sessions *sessions);

#endif
