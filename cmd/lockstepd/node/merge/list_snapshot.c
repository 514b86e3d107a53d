#include "cmd/lockstepd/node/merge/list_snapshot.h"

#include <stdlib.h>

#include "cmd/lockstepd/node/merge/merge_groups.h"
#include "cmd/lockstepd/node/shards/shard_list.h"
#include "cmd/lockstepd/node/shards/shards.h"
#include "store/recovery.h"

#define RETRY_US 60000000u /* the delay before a failed snapshot is retried */

/* The state of the first group that routing depends on. */
struct standing {
    uint64_t list_version;
    uint32_t level;
    bool has_slots, is_recovering;
};

struct list_snapshot {
    struct shards_module module;
    struct group *group;
    struct standing seen;
    uint64_t wanted_index; /* a snapshot at this index includes `seen`; 0 if the newest snapshot already does */
    struct replica_snapshot_request request;
    bool is_requested;
    uint64_t retry_us;
};

/* This callback also runs when a snapshot has just been loaded, so that a restart does not cause another snapshot. */
static void changed_cb(void *ctx)
{
    struct list_snapshot *l = ctx;
    const struct store *store = group_store(l->group);
    const struct standing now = {shard_list_stored_version(store), replica_feature_level(group_replica(l->group)),
                                 store_is_sharded(store), store_is_recovering(store)};

    if (now.list_version != 0 && (now.list_version != l->seen.list_version || now.level != l->seen.level ||
                                  now.has_slots != l->seen.has_slots || now.is_recovering != l->seen.is_recovering)) {
        const uint64_t applying = executor_applying(group_executor(l->group));
        l->seen = now;
        l->wanted_index = applying != 0 ? applying : replica_applied(group_replica(l->group));
    }
}

static void taken_cb(struct replica_snapshot_request *request, enum replica_status status,
                     const struct replica_snapshot_info *info)
{
    struct list_snapshot *l = request->data;

    (void)info;
    l->is_requested = false;
    l->retry_us = status == REPLICA_OK ? 0 : group_now_us(l->group) + RETRY_US;
}

static void tick_cb(void *ctx)
{
    struct list_snapshot *l = ctx;
    struct replica *replica = group_replica(l->group);
    struct replica_info info;

    changed_cb(l);
    if (l->wanted_index == 0 || l->is_requested || replica_is_loading(replica) || group_is_retired(l->group)) {
        return;
    }
    replica_info(replica, &info);
    if (info.snapshot.index >= l->wanted_index) {
        l->wanted_index = 0;
    } else if (group_now_us(l->group) >= l->retry_us) {
        l->is_requested = replica_snapshot_take(replica, &l->request) == REPLICA_OK;
    }
}

static void stop_cb(void *ctx)
{
    struct list_snapshot *l = ctx;

    if (l->is_requested) {
        replica_snapshot_cancel(group_replica(l->group), &l->request);
    }
}

bool list_snapshot_attach(struct node *node)
{
    if (node_count_groups(node, group_merges) == 0) {
        return true;
    }
    struct list_snapshot *l = malloc(sizeof *l);
    if (l == NULL) {
        return false;
    }
    *l = (struct list_snapshot){
        .module = {.ctx = l, .changed = changed_cb, .tick = tick_cb, .stop = stop_cb, .free = free},
        .group = node_first_group(node),
        .request = {.data = l, .cb = taken_cb}};
    shards_attach(node_shards(node), &l->module);
    return true;
}
