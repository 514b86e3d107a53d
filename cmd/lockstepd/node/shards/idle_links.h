/* Closes the links between shards that nobody uses, and opens them again on demand. Loop thread only.
 *
 * Modules don't notice that. While a link is closed, its node counts as linked, and a view (views.h) says whether it
 * runs and leads. shards_send holds the frames, and opens the link. If that fails, the modules see the link go down. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_SHARDS_IDLE_LINKS_H
#define LOCKSTEP_LOCKSTEPD_NODE_SHARDS_IDLE_LINKS_H

#include "cmd/lockstepd/node/shards/shards.h"

/* Returns how long an unused link or tunnel stays open, or UINT64_MAX if a shard is below LEVEL_IDLE_LINKS. */
uint64_t idle_links_timeout_ms(const struct shards *shards);
/* Opens the link, and counts as a use of it, like a frame. A node may restart unnoticed while its link is closed. So a
 * module calls this at each tick for as long as it relies on state at that node. */
void idle_links_keep(struct shards *shards, struct shard_peer peer);
/* A link that is opening or closing is neither open nor closed. Frames are held unless the link is open. */
bool idle_links_is_open(const struct shards *shards, struct shard_peer peer);
bool idle_links_is_closed(const struct shards *shards, struct shard_peer peer);
/* True if this node leads a secondary shard, and so keeps its followers informed about the other shards. */
bool idle_links_informs_followers(const struct shards *shards);

#endif
