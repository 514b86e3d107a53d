#include "cmd/lockstepd/node/shards/host_leaders.h"

#include <string.h>

#include "cmd/lockstepd/node/shards/places.h"

static const char *host_of(const struct shards *shards, const struct shard *shard, unsigned i)
{
    const struct place *place = shards_place(shards, (struct shard_peer){shard->number, shard->members[i].id});

    return place != NULL ? place->host : shard->members[i].host;
}

/* Returns the host of the shard's leader, or NULL if it has no leader. */
static const char *host_of_leader(const struct shards *shards, const struct shard *shard)
{
    for (unsigned i = 0; shard != NULL && shard->is_led && i < shard->n_members; i++) {
        if (shard->members[i].id == shard->leader) {
            return host_of(shards, shard, i);
        }
    }
    return NULL;
}

void host_leaders_tick(const struct shards *shards)
{
    const struct shard *own = shards_get(shards, shards_own(shards));
    unsigned counts[REPLICA_SERVERS_MAX] = {0};

    if (own == NULL) {
        return;
    }
    for (unsigned number = 0; number < STORE_SHARDS_MAX; number++) {
        const char *host = number != own->number ? host_of_leader(shards, shards_get(shards, number)) : NULL;
        for (unsigned i = 0; host != NULL && i < own->n_members; i++) {
            counts[i] += strcmp(host_of(shards, own, i), host) == 0;
        }
    }
    for (unsigned i = 0; i < own->n_members; i++) {
        replica_set_host_leaders(group_replica(shards_group(shards)), own->number, own->members[i].id, counts[i]);
    }
}
