#include "cmd/lockstepd/pool/release.h"

#include <stdio.h>

#include "cmd/files/shard_uuid.h"
#include "cmd/lockstepd/node/certificates.h"
#include "cmd/lockstepd/node/members.h"
#include "cmd/lockstepd/node/shards/confirmation.h"
#include "cmd/lockstepd/node/shards/shards.h"
#include "cmd/lockstepd/node/spare/pool_node.h"
#include "cmd/lockstepd/node/spare/spare.h"
#include "store/recovery.h"

/* An unused node is released after this time, which is much longer than the cluster waits for a new shard
 * (forming.c). */
#define UNUSED_MS 600000u
#define LEADERLESS_MS 5000u
#define ASK_MS 2000u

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
    const struct shard *first =
        is_further && shards_are_on(node_shards(node)) ? shards_get(node_shards(node), 0) : NULL;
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

/* True if the group may own slots. That includes slots in STORE_SLOT_READY, and a store that is not loaded. */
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

static void ask(void *ctx)
{
    struct pool_release *r = ctx;

    r->answer = pool_node_ask(&r->asker, "").kind;
    r->is_answered = true;
}

void pool_release_stop(struct pool_release *r)
{
    if (r->is_asking) {
        r->asker.is_cancelled = true;
        (void)uv_thread_join(&r->thread);
        pool_node_fini(&r->asker);
    }
    certificates_free(r->certificates);
    r->certificates = NULL;
    r->is_asking = false;
    r->is_answered = false;
}

/* While there is no leader, asks the cluster whether this node was removed. A member normally learns that from a
 * majority of its peers, but the pool may have reassigned those. */
static void ask_cluster(struct pool_release *r, struct node *node, uint64_t now_ms)
{
    const struct config *config = node_config(node);
    struct group *first = node_first_group(node);
    char error[CONFIG_ERROR_MAX];

    if (r->is_answered) {
        pool_release_stop(r);
        /* Data without a history is that of a recovery, which the cluster's answer is not about. */
        r->must_leave = r->answer == POOL_LEAVE && (r->asker.notice.history != 0 || !spare_has_data(node));
    }
    if (r->ask_at_ms == 0 || replica_leader(group_replica(first)) != 0) {
        r->ask_at_ms = now_ms + LEADERLESS_MS;
        r->must_leave = false;
    } else if (!r->is_asking && now_ms >= r->ask_at_ms) {
        r->ask_at_ms = now_ms + ASK_MS;
        if (config->certificates == NULL || (r->certificates = certificates_new(config, error)) != NULL) {
            pool_node_init(&r->asker, config);
            pool_node_set_member(&r->asker, group_uuid(first), group_history_id(first)->id, r->first_shard,
                                 r->certificates);
            r->is_asking = uv_thread_create(&r->thread, ask, r) == 0;
        }
        if (!r->is_asking) {
            pool_release_stop(r);
        }
    }
}

/* Returns why this node should return to the pool, or NULL. A node with data acts only on a reason that lasts, since
 * a leader may report a removal that is not committed. */
static const char *find_reason(const struct pool_release *r, struct node *node)
{
    struct group *first = node_first_group(node);
    const struct shards *shards = node_shards(node);
    const bool is_further = shard_uuid_is_further(group_uuid(first));

    if (replica_is_removed(group_replica(first)) || r->must_leave) {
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

    ask_cluster(r, node, now_ms);
    const char *why = find_reason(r, node);
    if (!r->has_caught_up && node_count_groups(node, is_behind) == 0) {
        r->has_caught_up =
            !pool_founding_exists(config->dir) || (spare_store_id(config) && pool_founding_end(config->dir));
    }
    if (why == NULL || r->first_shard[0] == '\0') { /* a shard that has been removed forgets the others */
        pool_list_first_shard(node, r->first_shard);
    }
    if (why == is_unused && !shards_is_further(node_shards(node))) { /* there may be no cluster */
        r->first_shard[0] = '\0';
    }
    r->since_ms = why == r->why ? r->since_ms : now_ms;
    r->why = why;
    const uint64_t wait_ms = why == is_unused ? UNUSED_MS : spare_has_data(node) ? REPLICA_REMOVED_GRACE_MS : 0;
    return now_ms - r->since_ms >= wait_ms ? why : NULL;
}
