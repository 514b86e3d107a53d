#include "tests/sim/shards/recovery/rebuild.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/levels.h"
#include "cmd/files/file_env.h"
#include "cmd/files/new_group.h"
#include "store/recovery.h"
#include "store/snapshot.h"
#include "tests/sim/groups/envs.h"
#include "tests/sim/groups/process.h"

#define FIRST_INDEX 8u
#define RHO_PPM 10000u /* the default of a replica */

static void feed_cb(void *ctx, const void *data, size_t len)
{
    const enum store_status status = store_loader_feed(ctx, data, len);

    assert(status == STORE_OK);
}

static void load(struct store *to, struct store *from)
{
    struct store_snapshot *snapshot = store_snapshot_begin(from, STORE_SNAPSHOT_SIDE_BYTES);
    struct store_loader *loader = store_loader_new(to, 0);

    assert(snapshot != NULL);
    assert(loader != NULL);
    while (store_snapshot_step(snapshot, 1u << 16, feed_cb, loader) == STORE_SNAPSHOT_MORE) {
    }
    store_snapshot_end(snapshot);
    const enum store_status status = store_loader_finish(loader);
    assert(status == STORE_OK);
    store_loader_free(loader);
}

struct store *rebuild_copy(const struct sim_cluster *cluster, struct store *of)
{
    struct store *store = store_new(&cluster->witness.config);

    assert(store != NULL);
    if (of != NULL) {
        load(store, of);
    }
    return store;
}

static void write_disk(struct sim_node *node, const struct new_group *group, struct store *store)
{
    struct dataset dataset = {.store = store, .meta = {.index = FIRST_INDEX, .term = 1}};
    char error[NEW_GROUP_ERROR_MAX];
    struct env *env = envs_on_disk(&node->disk);

    if (!new_group_write(group, &dataset, env, error)) {
        sim_world_violation(node->world, "recovery", "the new group can't be written: %s", error);
    }
    file_env_free(env);
}

/* The founder votes alone, until it has promoted the others. */
static void write_founder(struct sim_cluster *cluster, struct sim_node *node, struct store *store)
{
    const struct replica_config *config = &node->config.replica;
    struct configuration_settings settings = {.election_timeout_ms = config->election_timeout_ms,
                                              .heartbeat_ms = config->heartbeat_ms,
                                              .rho_ppm = RHO_PPM,
                                              .feature_level = LEVEL_RECOVERY,
                                              .next_id = cluster->n_nodes + 1};
    struct configuration_server servers[SIM_NODES_MAX];
    struct new_group group = {.id = node->id, .servers = servers, .n_servers = cluster->n_nodes, .settings = &settings};

    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        servers[i] = (struct configuration_server){i + 1, cluster->servers[i].address, i == node->position};
    }
    memcpy(settings.placement.home, config->home, sizeof settings.placement.home);
    memcpy(group.uuid, config->cluster, sizeof group.uuid);
    group.made_ms = SIM_EPOCH_MS + cluster->world->now_us / 1000;
    write_disk(node, &group, store);
}

/* --- The cluster -------------------------------------------------------------------------------------------------- */

static void restart_checks(struct sim_cluster *cluster, struct store *store)
{
    struct sim_check *check = &cluster->check;
    const int64_t clock_ahead_max_ms = check->clock_ahead_max_ms;
    const uint64_t elections = check->elections;

    sim_check_fini(check);
    sim_check_init(check, cluster->world);
    check->clock_ahead_max_ms = clock_ahead_max_ms;
    check->elections = elections;
    sim_witness_fini(&cluster->witness);
    sim_witness_init(&cluster->witness, cluster->world, cluster->nodes[0].config.hash_seed);
    load(cluster->witness.store, store);
    load(cluster->witness.copy, store);
}

void rebuild_group(struct sim_cluster *cluster, unsigned founder, struct store *store, const uint8_t uuid[16])
{
    for (struct sim_node *node = cluster->nodes; node < cluster->nodes + cluster->n_nodes; node++) {
        struct replica_config *config = &node->config.replica;
        assert(node->state != SIM_NODE_UP);
        sim_disk_wipe(&node->disk);
        node->damaged = false;
        folders_wipe(&node->group->process->folders);
        memcpy(node->group->uuid, uuid, sizeof node->group->uuid);
        memcpy(config->cluster, uuid, sizeof config->cluster);
        config->join = node->position != founder;
        config->servers = config->join ? NULL : cluster->servers;
        config->n_servers = config->join ? 0 : cluster->n_nodes;
    }
    write_founder(cluster, &cluster->nodes[founder], store);
    restart_checks(cluster, store);
}
