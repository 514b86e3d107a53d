#include "tests/sim/groups/knob_taps.h"

#include <assert.h>
#include <string.h>

#include "cmd/lockstepd/executor/internal.h"
#include "cmd/lockstepd/node/shards/early_snapshot.h"
#include "consensus/replica/internal.h"
#include "tests/sim/groups/envs.h"
#include "tests/sim/groups/system.h"
#include "tests/sim/sim_knobs.h"

#define TAP(type, name, ...)                                                                                           \
    type real_##name(__VA_ARGS__) __asm__("__real_" #name);                                                            \
    type tap_##name(__VA_ARGS__) __asm__("__wrap_" #name)

TAP(enum start_error, group_open, const struct group_config *config, struct group **group);
TAP(void, group_configure, struct group *group, const struct group_settings *settings);
TAP(bool, identity_find, struct env *env, const struct identity_config *config, struct identity *identity, char *error);
TAP(void, executor_set_time_slice_us, struct executor *executor, uint64_t turn_us);
TAP(void, executor_set_maxmemory, struct executor *executor, uint64_t bytes, uint64_t grace, enum store_policy policy);
TAP(void, replica_set_backlog_memory, struct replica *replica, uint64_t bytes);
TAP(struct merging_limits, merging_limits_of, const struct config *config);
TAP(void, merging_set_memory, struct merging *merging, const struct merge_memory *memory);
TAP(void, early_snapshot_attach, struct early_snapshot *early, struct shards *shards);
TAP(void, store_tier_attach, struct store *store, const struct store_tier_config *config);
TAP(void, store_tier_tick, struct store *store, const struct store_tier_limits *limits);

/* A run chooses when snapshots are taken. A crash can always come before this one, so replays must be right without it.
 */
void tap_early_snapshot_attach(struct early_snapshot *early, struct shards *shards)
{
    (void)early, (void)shards;
}

/* --- Groups ------------------------------------------------------------------------------------------------------- */

static struct group_settings with_knobs(const struct sim_node *node, struct group_settings settings)
{
    settings.batch_bytes_max = node->config.batch_bytes;
    settings.executor.compresses = settings.executor.compresses || sim_knobs.compresses;
    settings.snapshots = node->config.replica.snapshots;
    return settings;
}

/* A group that was added, or that takes the place of a lost one, has a network and checks of its own. */
static struct sim_node *node_for(const struct group_config *config)
{
    struct process *p = system_process_at(config->dir);
    const uint8_t *uuid = config->identity.joined;
    struct process_group *group = p->groups;

    for (; group < p->groups + p->n_groups; group++) {
        if (strcmp(group->name, config->name) == 0 &&
            (uuid == NULL || memcmp(uuid, group->uuid, sizeof group->uuid) == 0)) {
            return group->node;
        }
    }
    assert(uuid != NULL);
    return process_renew_group(p, config->name, uuid);
}

enum start_error tap_group_open(const struct group_config *config, struct group **group)
{
    struct sim_node *node = node_for(config);
    struct group_config own = *config;

    folders_mount(node, config->dir);
    own.settings = with_knobs(node, config->settings);
    return real_group_open(&own, group);
}

void tap_group_configure(struct group *group, const struct group_settings *settings)
{
    const struct group_settings own = with_knobs(envs_node(group_env(group)), *settings);

    real_group_configure(group, &own);
}

/* Runs begin with shards and merge groups, whose uuids a real cluster hands out later. */
bool tap_identity_find(struct env *env, const struct identity_config *config, struct identity *identity, char *error)
{
    struct identity_config own = *config;

    own.joined = envs_node(env)->group->uuid;
    const bool is_found = real_identity_find(env, &own, identity, error);
    identity->bootstraps = config->joined == NULL;
    return is_found;
}

/* Simulated time stands still while the store works. But a stall of the node may come between two pieces of work of one
 * turn, and must not pause an entry. */
void tap_executor_set_time_slice_us(struct executor *executor, uint64_t turn_us)
{
    (void)turn_us;
    real_executor_set_time_slice_us(executor, UINT64_MAX);
}

/* --- Memory ------------------------------------------------------------------------------------------------------- */

void knob_pin_maxmemory(struct executor *executor, uint64_t bytes, uint64_t grace_bytes, enum store_policy policy)
{
    envs_node(executor->config.env)->is_maxmemory_pinned = true;
    real_executor_set_maxmemory(executor, bytes, grace_bytes, policy);
}

void knob_lift_maxmemory(struct sim_node *node)
{
    node->is_maxmemory_lifted = true;
    if (node->state == SIM_NODE_UP) {
        real_executor_set_maxmemory(node->group->executor, 0, 0, STORE_NOEVICTION);
    }
}

void tap_executor_set_maxmemory(struct executor *executor, uint64_t bytes, uint64_t grace, enum store_policy policy)
{
    const struct sim_node *node = envs_node(executor->config.env);

    if (!node->is_maxmemory_pinned && !node->is_maxmemory_lifted) {
        real_executor_set_maxmemory(executor, bytes, grace, policy);
    }
}

void tap_replica_set_backlog_memory(struct replica *replica, uint64_t bytes)
{
    real_replica_set_backlog_memory(replica, envs_node(replica->env)->config.lacks_backlog_memory ? 0 : bytes);
}

struct merging_limits tap_merging_limits_of(const struct config *config)
{
    const struct merging_limits *set = &system_process_at(config->dir)->merging_limits;

    return set->command_bytes_max != 0 ? *set : real_merging_limits_of(config);
}

void knob_pin_merge_memory(struct process *process, const struct merge_memory *memory)
{
    process->merging_limits.memory = *memory;
    process->is_merge_memory_pinned = true;
    if (process->is_up) {
        real_merging_set_memory(node_merging(process->real), memory);
    }
}

void tap_merging_set_memory(struct merging *merging, const struct merge_memory *memory)
{
    for (const struct process *p = system_first(); p != NULL; p = p->next) {
        if (p->is_merge_memory_pinned && p->real != NULL && node_merging(p->real) == merging) {
            return;
        }
    }
    real_merging_set_memory(merging, memory);
}

static void lower(uint64_t *bytes, uint64_t most)
{
    *bytes = most != 0 && most < *bytes ? most : *bytes;
}

static struct store_tier_limits lowered(struct store_tier_limits limits)
{
    const struct store_tier_limits *most = &sim_knobs.tiering.most;

    lower(&limits.keep_bytes, most->keep_bytes);
    lower(&limits.wait_bytes, most->wait_bytes);
    lower(&limits.stop_bytes, most->stop_bytes);
    lower(&limits.buffer_bytes, most->buffer_bytes);
    return limits;
}

void tap_store_tier_attach(struct store *store, const struct store_tier_config *config)
{
    struct store_tier_config own = *config;

    own.limits = lowered(config->limits);
    real_store_tier_attach(store, &own);
}

void tap_store_tier_tick(struct store *store, const struct store_tier_limits *limits)
{
    const struct store_tier_limits own = lowered(*limits);

    real_store_tier_tick(store, &own);
}
