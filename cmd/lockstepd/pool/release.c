#include "cmd/lockstepd/pool/release.h"

#include <stdio.h>

#include "cmd/files/shard_uuid.h"
#include "cmd/lockstepd/node/members.h"
#include "cmd/lockstepd/node/shards/confirmation.h"
#include "cmd/lockstepd/node/shards/shards.h"
#include "cmd/lockstepd/node/spare/pool_node.h"
#include "cmd/lockstepd/node/spare/spare.h"
#include "store/recovery.h"

/* Much longer than the cluster waits for a new shard (forming.c). */
#define UNUSED_MS 600000u

static const char is_unused[] = "no shard has taken this node in";

static void add(char members[POOL_MEMBERS_BYTES], const char *host, unsigned port, unsigned peer_port)
{
    struct pool_address address = {.port = (uint16_t)port, .peer_port = (uint16_t)peer_port};

    (void)snprintf(address.host, sizeof address.host, "%.119s", host);
    (void)pool_members_add(members, &address);
}

void pool_list_first_shard(struct node *node, char members[POOL_MEMBERS_BYTES])
{
    const bool is_further = shard_uuid_is_further(group_uuid(node_first_group(node)));
    const struct shard *first = is_further && shards_are_on(node_shards(node)) ? shards_get(node_shards(node), 0) : NULL;
    struct member own[REPLICA_SERVERS_MAX];
    struct replica_info info;
    const unsigned n = is_further ? 0 : members_get(node, &info, own);

    members[0] = '\0';
    for (int leads = 1; leads >= 0; leads--) {
        for (unsigned i = 0; i < n; i++) {
            if (own[i].leader == leads) {
                add(members, own[i].host, own[i].port, own[i].peer_port);
            }
        }
        for (unsigned i = 0; first != NULL && i < first->n_members; i++) {
            if ((first->members[i].id == first->leader) == leads) {
                add(members, first->members[i].host, first->members[i].port, first->members[i].peer_port);
            }
        }
    }
}

static bool is_behind(struct group *group)
{
    return !group_is_current(group);
}

/* Slots in STORE_SLOT_READY count, and so does a store that is not loaded. */
static bool may_have_slots(struct group *group)
{
    const struct store *store = group_store(group);

    for (unsigned slot = 0; slot < KEY_SLOTS && store_is_sharded(store); slot = store_slot_run_end(store, slot)) {
        const enum store_slot_state state = store_slot_state(store, slot);
        if (state == STORE_SLOT_OPEN || state == STORE_SLOT_FROZEN || state == STORE_SLOT_READY) {
            return true;
        }
    }
    return replica_is_loading(group_replica(group)) || store_is_recovering(store);
}

static const char *find_reason(struct node *node)
{
    struct group *first = node_first_group(node);
    const struct shards *shards = node_shards(node);
    const bool is_further = shard_uuid_is_further(group_uuid(first));

    if (replica_is_removed(group_replica(first))) {
        return "this node was removed from its shard";
    }
    if (is_further && store_is_sharded(group_store(first)) && shards_is_surely_outside(shards) &&
        !confirmation_is_awaited(shards) && node_count_groups(node, may_have_slots) == 0) {
        return "this node's shard was removed";
    }
    return !spare_has_data(node) || (is_further && group_is_current(first) && !store_is_sharded(group_store(first)))
               ? is_unused
               : NULL;
}

const char *pool_release_tick(struct pool_release *r, struct node *node, uint64_t now_ms)
{
    const struct config *config = node_config(node);
    const char *why = find_reason(node);

    if (!r->is_settled && node_count_groups(node, is_behind) == 0) {
        r->is_settled = !pool_founding_exists(config->dir) || (spare_store_id(config) && pool_founding_end(config->dir));
    }
    if (why == NULL || r->first_shard[0] == '\0') { /* a shard that has been removed forgets the others */
        pool_list_first_shard(node, r->first_shard);
    }
    r->since_ms = why == r->why ? r->since_ms : now_ms;
    r->why = why;
    return now_ms - r->since_ms >= (why == is_unused ? UNUSED_MS : REPLICA_REMOVED_GRACE_MS) ? why : NULL;
}
