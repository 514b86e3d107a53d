/* The links between shards (shards/transport.h), on the peer port of the node's first group. They are opened when the
 * first one is wanted, or when a node of another shard connects: a cluster with one shard has none. Loop thread only.
 */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_LINKS_SHARD_LINKS_H
#define LOCKSTEP_LOCKSTEPD_NODE_LINKS_SHARD_LINKS_H

#include "cmd/lockstepd/node/links/links.h"
#include "cmd/lockstepd/node/node.h"

struct shard_links;

/* Borrows `port`, the links that listen, until shard_links_close. Returns NULL if out of memory. */
struct shard_links *shard_links_new(struct node *node, uv_loop_t *loop, struct node_links *port);
struct shard_links *node_shard_links(struct node *node);
/* Send queued frames now, instead of later in this loop iteration. */
void shard_links_flush(struct shard_links *links);
/* Closes the links, and no callback follows. Call shard_links_free when the loop has run empty. */
void shard_links_close(struct shard_links *links);
void shard_links_free(struct shard_links *links);
/* Returns the redirect port of a member of this shard, or 0 if unknown. Works without links between shards. */
unsigned shard_links_redirect_port(const struct shard_links *links, uint64_t member);

#endif
