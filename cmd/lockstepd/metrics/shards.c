#include "cmd/lockstepd/metrics/shards.h"

#include <assert.h>

#include "cmd/lockstepd/control/services.h"
#include "cmd/lockstepd/session/sessions.h"
#include "cmd/lockstepd/session/shards/forward/forward.h"
#include "cmd/lockstepd/util/json.h"

struct shard_counts shard_counts(const struct sample *s)
{
    struct shard_counts counts = {0};

    if (!shards_are_on(s->owner->shards)) {
        return (struct shard_counts){.shards = 1};
    }
    for (unsigned number = 0; number < STORE_SHARDS_MAX; number++) {
        const struct shard *shard = shards_get(s->owner->shards, number);
        counts.shards += shard != NULL;
        bool is_led = true;
        for (const struct shards *at = s->owner->shards; at != NULL && shard != NULL; at = shards_next(at)) {
            is_led = is_led && shards_get(at, number)->is_led;
        }
        counts.without_leader += !is_led;
    }
    return counts;
}

struct move_stats shard_move_stats(const struct sessions *owner)
{
    struct move_stats sum = {0};

    for (unsigned i = 0; i < node_groups(owner->node); i++) {
        const struct move_stats *stats = mover_stats(owner->services->control->movers[i]);
        sum.given += stats->given;
        sum.aborted += stats->aborted;
        sum.bytes_sent += stats->bytes_sent;
        sum.pause_us = stats->pause_us > sum.pause_us ? stats->pause_us : sum.pause_us;
    }
    return sum;
}

const char *shard_own_name(const struct sample *s)
{
    const struct shard *own = shards_get(s->owner->shards, shards_own(s->owner->shards));

    return own != NULL && !shards_is_outside(s->owner->shards) ? own->name : "";
}

unsigned shard_own_slots(const struct sample *s)
{
    const struct store *store = group_store(s->groups->group);
    unsigned n = 0;

    if (!store_is_sharded(store)) {
        return shards_is_outside(s->owner->shards) ? 0 : KEY_SLOTS;
    }
    for (unsigned slot = 0; slot < KEY_SLOTS; slot++) {
        const enum store_slot_state state = store_slot_state(store, slot);
        n += state == STORE_SLOT_OPEN || state == STORE_SLOT_FROZEN;
    }
    return n;
}

unsigned shard_moving_slots(const struct sample *s)
{
    const struct store *store = group_store(s->groups->group);
    const bool moves = store_is_sharded(store) && store_move(store)->stage != STORE_MOVE_NONE;

    return moves ? slot_set_count(&store_move(store)->slots) : 0;
}

void shard_status_write(struct resp_buffer *out, struct sample *s, const struct group_sample *g)
{
    (void)g;
    if (shards_are_on(s->owner->shards) || shards_is_outside(s->owner->shards)) {
        json_text(out, shard_own_name(s));
    }
}

/* --- Requests across shards --------------------------------------------------------------------------------------- */

struct router_stats shard_routed(const struct sessions *owner)
{
    return owner->forwarding != NULL ? *router_stats(owner->forwarding->router) : (struct router_stats){0};
}

struct crossing_counts shard_requests(const struct sessions *owner)
{
    const struct router_stats stats = shard_routed(owner);

    return (struct crossing_counts){.all = stats.requests, .crossing = stats.coordinated + stats.validated};
}

void shard_counters_tick(struct sessions *owner)
{
    struct observer *observer = &owner->observer;
    const struct router_stats routed = shard_routed(owner);
    uint64_t script_us = 0;

    for (unsigned i = 0; i < node_groups(owner->node); i++) {
        struct executor_stats stats;
        executor_stats(group_executor(node_group(owner->node, i)), &stats);
        script_us += stats.cross_script_us;
    }
    crossing_tick(&observer->crossing, shard_requests(owner));
    recent_tick(&observer->pipeline_waits, routed.pipeline_waits);
    recent_tick(&observer->pipeline_wait_us, routed.pipeline_wait_us);
    recent_tick(&observer->cross_script_us, script_us);
}

struct crossing_counts shard_recent_requests(const struct sessions *owner)
{
    return crossing_recent(&owner->observer.crossing, shard_requests(owner));
}

struct shard_locks shard_group_locks(struct sessions *owner, unsigned number)
{
    static_assert(CONFIG_GROUPS_MAX <= CROSSING_GROUPS_MAX, "each group has a lock");
    struct group *group = node_group(owner->node, number);
    const struct store *store = group_store(group);
    const struct store_prepared *batch = replica_leader(group_replica(group)) != 0 ? store_prepared(store) : NULL;
    const struct shard *coordinator =
        batch != NULL ? shards_get(owner->shards, store_batch_coordinator(batch->id)) : NULL;

    return (struct shard_locks){.slots = batch != NULL ? store_locked_slots(store) : 0,
                                .coordinator = coordinator != NULL ? coordinator->name : "",
                                .age_s =
                                    crossing_lock_age_s(&owner->observer.locks[number], batch, uv_now(owner->loop))};
}

struct shard_locks shard_locks(struct sessions *owner)
{
    struct shard_locks all = {.coordinator = ""};

    for (unsigned i = 0; i < node_groups(owner->node); i++) {
        const struct shard_locks locks = shard_group_locks(owner, i);
        all.slots += locks.slots;
        all.coordinator = locks.slots > 0 && locks.age_s >= all.age_s ? locks.coordinator : all.coordinator;
        all.age_s = locks.age_s > all.age_s ? locks.age_s : all.age_s;
    }
    return all;
}
