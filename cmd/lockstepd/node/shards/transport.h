/* The links between the nodes of all shards: the only place where shards.h meets sockets. node/links/shard_links.c
 * implements the first part, and the simulator replaces that file. Loop thread only.
 *
 * A link has one direction. It comes up if this node wants the peer, and the peer runs and belongs to the same cluster
 * (shard_uuid.h), whether or not the peer wants this node. So frames also arrive from nodes that are not wanted. The
 * frames of a link keep their order, and are lost only if the sender then sees the link go down. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_SHARDS_TRANSPORT_H
#define LOCKSTEP_LOCKSTEPD_NODE_SHARDS_TRANSPORT_H

#include "cmd/lockstepd/node/shards/shards.h"

/* Nodes of all shards, and some of retired ones. */
#define SHARD_LINKS_MAX (STORE_SHARDS_MAX * REPLICA_SERVERS_MAX + 16u)

struct shard_node {
    uint8_t uuid[16]; /* the uuid of the node's shard */
    uint64_t id;
};

/* A node whose link is closed (idle_links.h) is known, but not wanted. */
enum shard_link_wish {
    SHARD_LINK_OPEN,
    SHARD_LINK_CLOSE_OWN, /* this node's link ends */
    SHARD_LINK_CLOSE_BOTH /* the other node's ends with it. That node may connect again later */
};

struct shard_address {
    struct shard_node node;
    const char *shard_name, *host; /* borrowed until the call returns */
    unsigned peer_port;
    enum shard_link_wish wish;
};

/* --- Downwards. None of these calls upwards ----------------------------------------------------------------------- */

/* Keep links to exactly these nodes, of which this node is none. Other links end in both directions, and no state is
 * reported for them. `own_name` is that of this node's shard, or "". Returns false if out of memory: retry then. */
bool shard_transport_want(struct node *node, const char *own_name, const struct shard_address *peers, unsigned n);
/* Sends one frame, concatenated from `pieces` (copied). Returns false, and drops it, if the link is down or full. */
bool shard_transport_send(struct node *node, const struct shard_node *to, const struct iovec *pieces, unsigned n);
/* Returns the bytes that are queued for that node and not sent yet. */
uint64_t shard_transport_bytes(struct node *node, const struct shard_node *to);
/* Returns how often the link has failed, or failed to come up, since the node became wanted. */
unsigned shard_transport_failures(struct node *node, const struct shard_node *to);

/* --- Upwards. A loop iteration ends after them -------------------------------------------------------------------- */

/* Delivers a frame, which is 8-byte aligned and borrowed until return. Returns false if it is malformed. */
bool shards_receive(struct shards *shards, const struct shard_node *from, const void *frame, size_t len);
/* The link to a wanted node came up or went down. */
void shards_link_state(struct shards *shards, const struct shard_node *to, bool connected);
/* True if the next change of this link's state is expected, since it closes or opens on demand. */
bool shards_link_is_on_demand(const struct shards *shards, const struct shard_node *to);

#endif
