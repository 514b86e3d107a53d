#include "tests/sim/merge/sharding.h"

#include <assert.h>
#include <stdio.h>

#include "cmd/lockstepd/control/balancer/goal.h"
#include "store/division.h"
#include "store/merge_slots.h"
#include "store/migration.h"
#include "store/settings.h"

static const char *const names[MERGED_SHARDS_MAX] = {"first", "second", "third"};

static void put_cb(void *ctx)
{
    struct merged *m = ctx;
    struct shards *shards = m->processes[sim_cluster_leader(m->clusters)].shards;
    struct shard shard = {.number = 1, .n_members = m->n_nodes};

    while (shard.number < m->n_shards && shards_get(shards, shard.number) != NULL) {
        shard.number++;
    }
    if (shard.number >= m->n_shards) {
        return;
    }
    (void)snprintf(shard.name, sizeof shard.name, "%s", names[shard.number]);
    memcpy(shard.uuid, m->processes[shard.number * m->n_nodes].groups[0].uuid, sizeof shard.uuid);
    for (unsigned i = 0; i < m->n_nodes; i++) {
        shard.members[i] = (struct shard_member){.id = i + 1, .port = 7379, .peer_port = 17379};
        (void)snprintf(shard.members[i].host, sizeof shard.members[i].host, "10.0.%u.%u", shard.number, i + 1);
    }
    (void)shards_put(shards, &shard);
}

static bool adds_all(struct merged *m)
{
    const int leader = sim_cluster_leader(m->clusters);
    bool have_joined = true;

    if (leader >= 0 && !process_is_paused(&m->processes[leader])) {
        process_event(&m->processes[leader], put_cb, m);
    }
    for (unsigned i = 0; i < m->n_clusters * m->n_nodes; i++) {
        have_joined = have_joined && store_is_sharded(m->clusters[i / m->n_nodes].nodes[i % m->n_nodes].store);
    }
    return have_joined;
}

bool sharding_add_all(struct merged *m)
{
    return m->n_shards == 1 || merged_until(m, adds_all, "all shards join");
}

void sharding_ask_any(struct merged *m)
{
    const unsigned first = (unsigned)sim_random_below(&m->random, KEY_SLOTS / 2);
    const unsigned last = (unsigned)sim_random_range(&m->random, first + KEY_SLOTS / 8, KEY_SLOTS - 1);
    const unsigned choice = m->goals++ == 0 ? 0 : (unsigned)sim_random_below(&m->random, 6);
    char line[80] = "LOCKSTEP SHARD REBALANCE";

    if (choice >= 4 && m->clients.n_shards < m->n_shards) {
        (void)snprintf(line, sizeof line, "LOCKSTEP SHARD REMOVE %s", names[m->n_shards - 1]);
    } else if (choice > 0) {
        (void)snprintf(line, sizeof line, "LOCKSTEP SHARD MOVE %u-%u %s", first, last,
                       names[sim_random_below(&m->random, m->n_shards)]);
    }
    sim_world_log(&m->world, "the operator sends %s", line);
    caller_give_up(&m->admin);
    caller_ask(&m->admin, m->processes, line);
}

enum store_move_stage sharding_stage(struct merged *m, unsigned shard, unsigned region)
{
    const struct store *store = merged_store_in(m, shard, region);

    return store_is_sharded(store) ? store_move(store)->stage : STORE_MOVE_NONE;
}

unsigned sharding_await_freeze(struct merged *m, uint64_t timeout_us)
{
    const uint64_t until_us = m->world.now_us + timeout_us;

    do {
        for (unsigned i = 0; i < m->n_shards * MERGE_REGIONS; i++) {
            if (sharding_stage(m, i / MERGE_REGIONS, i % MERGE_REGIONS) == STORE_MOVE_FROZEN) {
                return i % MERGE_REGIONS;
            }
        }
    } while (!m->world.violated && sim_world_step(&m->world, until_us));
    return MERGE_REGIONS;
}

static bool has_goal(struct merged *m)
{
    struct store_setting setting = {.value = arg_of("")};
    struct goal goal;

    (void)store_setting_find(m->clusters[0].witness.store, GOAL_SETTING, &setting);
    goal_parse(&goal, setting.value);
    return goal_is_active(&goal);
}

bool sharding_is_retired(struct merged *m, unsigned shard)
{
    const int leader = sim_cluster_leader(m->clusters);

    return shard >= m->clients.n_shards && leader >= 0 && shards_get(m->processes[leader].shards, shard) == NULL;
}

bool sharding_is_settled(struct merged *m)
{
    if (m->n_shards == 1) {
        return true;
    }
    bool is = !m->admin.busy && sim_cluster_leader(m->clusters) >= 0 && !has_goal(m);
    for (unsigned i = 0; i < m->n_shards * MERGE_REGIONS && is; i++) {
        const unsigned shard = i / MERGE_REGIONS, region = i % MERGE_REGIONS;
        const struct store *store = merged_store_in(m, shard, region);
        is = sharding_is_retired(m, shard) ||
             (sharding_stage(m, shard, region) == STORE_MOVE_NONE && store_leftover_keys(store) == 0 &&
              store_merge_same_slots(store, merged_store_in(m, shard, 0)));
    }
    return is;
}

struct store *sharding_unite(struct merged *m, unsigned region)
{
    struct store *all = store_new(&m->clusters[1 + region].witness.config);
    unsigned n_slots = 0;
    bool fits = true;

    assert(all != NULL);
    for (unsigned shard = 0; shard < m->n_shards; shard++) {
        struct store *store = merged_store_in(m, shard, region);
        struct slot_set slots = {{0}};
        for (unsigned slot = 0, end; slot < KEY_SLOTS; slot = end) {
            end = store_slot_run_end(store, slot);
            (void)slot_set_put(&slots, slot, end,
                               store_is_sharded(store) ? store_slot_state(store, slot) == STORE_SLOT_OPEN : shard == 0);
        }
        n_slots += slot_set_count(&slots);
        fits = fits && store_division_take(all, store, &slots, shard == 0);
    }
    if (!fits || n_slots != KEY_SLOTS) {
        sim_world_violation(&m->world, "owners", "the shards of %c, with %u slots, can't be united", 'a' + region,
                            n_slots);
    }
    return all;
}
