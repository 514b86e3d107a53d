/* Takes a snapshot when a shard has been added or retired.
 *
 * A node that restarts without a leader can't tell which entries are committed, so it knows only what its snapshot has.
 * Without this snapshot, the survivor of a lost shard could pass for a cluster without shards. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_SHARDS_EARLY_SNAPSHOT_H
#define LOCKSTEP_LOCKSTEPD_NODE_SHARDS_EARLY_SNAPSHOT_H

#include "cmd/lockstepd/node/shards/shards.h"

/* Starts as zeros. */
struct early_snapshot {
    /* private */
    struct shards *shards;
    struct shards_module module;
    struct replica_snapshot_request request;
    bool is_taking;
    uint64_t await_until_us; /* a time shortly after this process last saw that shards were off */
    uint64_t saved, taking;  /* digests of the shards: in the newest snapshot, and at the request */
    uint64_t retry_us;
};

/* `shards` must be the first group's object. */
void early_snapshot_attach(struct early_snapshot *early, struct shards *shards);
/* True from the moment when shards are turned on until that snapshot has ended, but for at most two seconds. The shard
 * is `joining` meanwhile. */
bool early_snapshot_is_awaited(const struct shards *shards);

#endif
