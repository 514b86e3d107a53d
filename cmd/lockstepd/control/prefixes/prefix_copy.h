/* Keeps the prefixes of all shards equal (docs/internals/SHARDS.md, section Prefixes). The leader of each group of the
 * first shard sends its whole table to the groups of that name in the other shards, until each has confirmed it. Loop
 * thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_CONTROL_PREFIXES_PREFIX_COPY_H
#define LOCKSTEP_LOCKSTEPD_CONTROL_PREFIXES_PREFIX_COPY_H

#include "cmd/lockstepd/node/shards/shards.h"

#define PREFIX_COPY_ERROR_MAX 200u

/* Attaches this module to the group's `shards`, which owns and frees it. Returns false if memory runs out. */
bool prefix_copy_attach(struct shards *shards);
/* True if a shard that seems to own slots of this group has no leader. `error` then says so. */
bool prefix_copy_lacks_shard(const struct shards *shards, char error[PREFIX_COPY_ERROR_MAX]);

/* `error` is borrowed until return. If it is NULL, the owners of all slots have frozen the prefix, and the secondary
 * shards among them have found it empty. `revision` and `token` are upper bounds of their revisions and tokens. */
typedef void prefix_copy_cb(void *ctx, const char *error, uint64_t revision, uint64_t token);
/* Waits for the other shards after this node has frozen a prefix in the first shard, at the revision `freeze`. `done`
 * is called exactly once: perhaps inside this call, and at the latest when the freeze ends. */
void prefix_copy_await(struct shards *shards, uint64_t freeze, prefix_copy_cb *done, void *ctx);

#endif
