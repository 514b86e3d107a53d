/* Reads and changes the whole list of shards, beyond shards.h. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_SHARDS_LIST_CHANGES_H
#define LOCKSTEP_LOCKSTEPD_NODE_SHARDS_LIST_CHANGES_H

#include "cmd/lockstepd/node/shards/shard_list.h"

/* Returns this node's list, borrowed until the loop iteration ends, or NULL if this node's shard is not listed. */
const struct shard_list *shards_list(const struct shards *shards);
/* For the leader of the first shard: replace the uuid and the members of a lost secondary shard by those of `shard`.
 * Otherwise like shards_put. */
const char *shards_replace(struct shards *shards, const uint8_t lost[16], const struct shard *shard);

#define SHARD_TOGETHER_IS_FIXED                                                                                        \
    "ERR --together can change only while there is one shard: leave it out, or first remove the other shards"
/* Like shards_put, with the prefixes that stay together. Adding the second shard fixes these prefixes. In later calls,
 * `together` must be equal to them, or empty. */
const char *shards_put_together(struct shards *shards, const struct shard *shard, const struct together *together);

#endif
