#include "cmd/lockstepd/session/feature_level.h"

#include "cmd/lockstepd/session/session.h"

bool feature_level_may_be(const struct sessions *owner, unsigned level)
{
    bool have = true;

    for (unsigned i = 0; have && i < node_groups(owner->node); i++) {
        have = replica_feature_level_may_be(group_replica(node_group(owner->node, i)), level);
    }
    for (unsigned i = 0; have && owner->is_sharded && i < STORE_SHARDS_MAX; i++) {
        const struct shard *shard = shards_get(owner->shards, i);
        have = shard == NULL || shard->level == 0 || shard->level >= level;
    }
    return have;
}

bool feature_level_is_known(const struct sessions *owner)
{
    bool knows = true;

    for (unsigned i = 0; knows && owner->is_sharded && i < STORE_SHARDS_MAX; i++) {
        const struct shard *shard = shards_get(owner->shards, i);
        knows = shard == NULL || shard->level != 0 || i == shards_own(owner->shards);
    }
    return knows;
}
