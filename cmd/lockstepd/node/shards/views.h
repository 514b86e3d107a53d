/* A view is what a leader sees of one shard: which members it reaches, and which of them leads. Views stand in for the
 * gossip of nodes whose links are closed (idle_links.h). Loop thread only.
 *
 *   the leader of shard X  -- its view of X -->  the leader of shard Y  -- its view of X -->  the followers in Y
 *
 * A view is sent when it changes, and when a link comes up. It *vouches* for a member if it shows the member as
 * reachable, with the addresses and the place that the receiver knows. A link may be closed only while a view vouches
 * for its node. So a node finds out by itself about failures and new addresses, as it does with all links open. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_SHARDS_VIEWS_H
#define LOCKSTEP_LOCKSTEPD_NODE_SHARDS_VIEWS_H

#include "cmd/lockstepd/node/shards/shards.h"

/* Format: docs/internals/FORMATS.md, section Shards. */
struct wire_view {
    uint8_t channel, kind, shard, level, unused[4];
    uint8_t uuid[16];
    uint64_t term, leader;                 /* both are 0 if the shard has no leader */
    uint64_t ids;                          /* a digest of the ids of all members */
    uint64_t members[REPLICA_SERVERS_MAX]; /* a digest of each, in the order of the row; 0: it is unreachable */
};

/* The views of one shard. Private, and starts as zeros. */
struct views {
    struct wire_view received, sent;
    struct shard_peer source; /* the sender of `received`; its id is 0 if there is none */
    unsigned orphan_ticks;    /* for how long the source has not been the leader that this node listens to */
    bool has_changed;         /* this node's own view may differ from `sent` */
};

/* Part of directory_review: updates the contacts of a shard from the received view. */
void views_apply(struct shards *shards, unsigned number);
/* Handles a view from another node. Returns false if the frame is malformed. */
bool views_receive(struct shards *shards, struct shard_peer from, const uint8_t *frame, size_t len);
/* Sends all views that this node owes the peer. Returns false if the link has refused one of them. */
bool views_send_all(struct shards *shards, struct shard_peer to);
/* Sends the views that have changed. */
void views_flush(struct shards *shards);
void views_tick(struct shards *shards);

#endif
