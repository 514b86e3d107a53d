#include "cmd/lockstepd/node/shards/early_snapshot.h"

#include <xxhash.h>

#include "cmd/lockstepd/node/shards/shards_private.h"
#include "cmd/lockstepd/util/uuid.h"
#include "store/settings.h"

#define RETRY_US 30000000u
#define AWAIT_US 2000000u

/* Returns a hash of the shards' uuids, or 0 if shards are off. A change of members does not affect it. */
static uint64_t digest_of_shards(const struct store *store)
{
    char name[SHARD_SETTING_NAME_BYTES];
    struct store_setting row;
    uint64_t digest = 0;

    for (unsigned number = 0; number < STORE_SHARDS_MAX && store_is_sharded(store); number++) {
        shard_setting_name(number, name);
        if (store_setting_find(store, name, &row) && row.value.iov_len >= UUID_TEXT_BYTES) {
            digest = XXH3_64bits_withSeed(row.value.iov_base, UUID_TEXT_BYTES, digest);
        }
    }
    return digest;
}

static void taken_cb(struct replica_snapshot_request *request, enum replica_status status,
                     const struct replica_snapshot_info *info)
{
    struct early_snapshot *early = request->data;

    (void)info;
    early->is_taking = false;
    early->await_until_us = 0;
    if (status == REPLICA_OK) {
        early->saved = early->taking;
        early->retry_us = 0;
    }
}

/* Records the digest of a snapshot that has just been loaded. */
static void changed_cb(void *ctx)
{
    struct early_snapshot *early = ctx;
    struct group *group = shards_group(early->shards);
    struct replica_info info;

    if (store_is_sharded(group_store(group)) && early->saved == 0) {
        replica_info(group_replica(group), &info);
        early->saved = info.applied == info.snapshot.index ? digest_of_shards(group_store(group)) : 0;
    }
}

static void tick_cb(void *ctx)
{
    struct early_snapshot *early = ctx;
    struct group *group = shards_group(early->shards);

    if (early->is_taking || group_now_us(group) < early->retry_us || replica_is_loading(group_replica(group)) ||
        replica_lacks_dataset(group_replica(group)) || group_is_retired(group)) {
        return;
    }
    if (!store_is_sharded(group_store(group)) && group_is_current(group)) {
        early->await_until_us = group_now_us(group) + AWAIT_US;
    }
    early->taking = digest_of_shards(group_store(group));
    if (early->taking != early->saved) {
        early->retry_us = group_now_us(group) + RETRY_US;
        early->is_taking = replica_snapshot_take(group_replica(group), &early->request) == REPLICA_OK;
    }
}

static void stop_cb(void *ctx)
{
    struct early_snapshot *early = ctx;

    if (early->is_taking) {
        replica_snapshot_cancel(group_replica(shards_group(early->shards)), &early->request);
        early->is_taking = false;
    }
}

void early_snapshot_attach(struct early_snapshot *early, struct shards *shards)
{
    early->shards = shards;
    early->request = (struct replica_snapshot_request){.data = early, .cb = taken_cb};
    early->module = (struct shards_module){.ctx = early, .changed = changed_cb, .tick = tick_cb, .stop = stop_cb};
    shards_attach(shards, &early->module);
}

bool early_snapshot_is_awaited(const struct shards *shards)
{
    const struct early_snapshot *early = &shards->first->early_snapshot;

    return group_now_us(shards_group(shards->first)) < early->await_until_us &&
           (early->is_taking || digest_of_shards(group_store(shards_group(shards->first))) != early->saved);
}
