#include "tests/sim/sim_settings.h"

#include "tests/sim/sim_knobs.h"

static uint64_t pick(struct sim_random *random, const uint64_t *values, unsigned n)
{
    return values[sim_random_below(random, n)];
}

static void draw_snapshots(struct sim_cluster *cluster, struct replica_snapshot_config *config)
{
    static const uint64_t sizes[] = {0, 4u << 10, 16u << 10, 64u << 10, 256u << 10};
    static const uint64_t rates[] = {0, 0, 256u << 10, 4u << 20};
    static const uint64_t ship_rates[] = {0, 0, 4u << 10, 1u << 20};
    static const uint64_t slices[] = {0, 256, 4u << 10};
    static const uint64_t keeps[] = {0, 16u << 10, 256u << 10};
    struct sim_random random = sim_random_fork(&cluster->random, 7);

    config->log_bytes = cluster->options.plain ? 0 : pick(&random, sizes, 5);
    config->age_s = sim_random_chance(&random, 200000) ? 2 : 0;
    config->rate = pick(&random, rates, 4);
    config->keep_bytes = pick(&random, keeps, 3);
    /* All nodes share it. With nine of them, six may need a file, one after the other. */
    config->ship_rate = pick(&random, ship_rates, 4) * (cluster->n_nodes > 5 ? 3 : 1);
    config->slice_bytes = (uint32_t)pick(&random, slices, 3);
    config->scrub_rate = !cluster->options.plain && sim_random_chance(&random, 500000) ? 8u << 20 : 0;
}

void sim_settings_node(struct sim_cluster *cluster, struct sim_node_config *config)
{
    static const uint64_t timeouts[] = {60, 150, 300, 300, 500};
    static const uint64_t segments[] = {128u << 10, 256u << 10, 1u << 20};
    static const uint64_t tails[] = {2048, 65536, 8u << 20};
    static const uint64_t inflights[] = {32u << 10, 16u << 20};
    static const uint64_t batches[] = {12u << 10, 32u << 10};
    static const uint64_t slow_ppm[] = {5000, 50000, 500000};
    static const uint64_t slow_us[] = {2000, 20000, 200000};
    struct sim_random random = sim_random_fork(&cluster->random, 1);
    const bool plain = cluster->options.plain;
    const bool wild = cluster->options.wild_clocks;

    config->replica.election_timeout_ms = plain ? 300 : (uint32_t)pick(&random, timeouts, 5);
    config->replica.heartbeat_ms = config->replica.election_timeout_ms / (sim_random_chance(&random, 500000) ? 10 : 4);
    if (cluster->options.merge) { /* each node has four groups, whose heartbeats would be most of a run */
        config->replica.election_timeout_ms = 300;
        config->replica.heartbeat_ms = 100;
    }
    config->replica.entry_bytes_max = 64u << 10;
    config->replica.segment_bytes = plain ? 256u << 10 : pick(&random, segments, cluster->options.merge ? 1 : 3);
    config->replica.tail_bytes_max = plain ? 65536 : pick(&random, tails, 3);
    config->replica.inflight_bytes_max = plain ? 16u << 20 : pick(&random, inflights, 2);
    config->replica.space_reserve_bytes = 1u << 20;
    config->disk_bytes = SIM_DISK_BYTES;
    config->batch_bytes = plain ? 32u << 10 : (uint32_t)pick(&random, batches, 2);
    config->batch_bytes = sim_knobs.batch_bytes != 0 ? sim_knobs.batch_bytes : config->batch_bytes;
    config->queue_bytes = !plain && sim_random_chance(&random, 250000) ? 16u << 10 : 1u << 20;
    config->replica.leases_off = !plain && !wild && sim_random_chance(&random, 150000);
    config->replica.grants_off = !plain && sim_random_chance(&random, 200000);
    if (!plain && sim_random_chance(&random, 500000)) {
        config->slow_apply_ppm = (uint32_t)pick(&random, slow_ppm, 3);
        config->slow_apply_us = pick(&random, slow_us, 3);
    }
    config->turn_entries =
        !plain && sim_random_chance(&random, 300000) ? 1 + (unsigned)sim_random_below(&random, 3) : 0;
    config->audits = !plain && sim_random_chance(&random, 400000);
    config->has_prefix_modes = !plain && sim_random_chance(&random, 200000);
    draw_snapshots(cluster, &config->replica.snapshots);
    config->replica.feature_level_max = sim_knobs.level;
    if (!plain && sim_random_chance(&random, 150000) && cluster->options.n_shards == 0 && !cluster->options.merge) {
        config->replica.feature_level_max = SIM_OLDER_LEVEL;
    }
    config->lacks_backlog_memory = !plain && sim_random_chance(&random, 400000);
    config->slow_replay_us =
        !plain && sim_random_chance(&random, 400000) ? sim_random_range(&random, 100000, 1500000) : 0;
    /* It is the first half of a group's uuid. All merge groups have the same. */
    const uint64_t kind = cluster->options.merge && config->group > 0 ? 1 : config->group;
    config->hash_seed = cluster->options.seed + ((kind + 1) << 56);
    cluster->election_timeout_us = config->replica.election_timeout_ms * UINT64_C(1000);
}

void sim_settings_clock(struct sim_cluster *cluster, struct sim_clock *clock)
{
    struct sim_random *random = &cluster->random;

    const uint64_t base_us = sim_random_below(random, UINT64_C(1) << 40);

    sim_clock_init(clock, base_us, (int32_t)sim_random_range(random, 0, 16000) - 8000);
    clock->wall_off_ms =
        (int64_t)sim_random_range(random, 0, 2 * cluster->clock_spread_ms) - (int64_t)cluster->clock_spread_ms;
}

void sim_settings_workload(struct sim_cluster *cluster, struct sim_workload_config *config)
{
    *config = (struct sim_workload_config){
        .n_clients = 6,
        .think_us = 12000,
        .timeout_us = 1500000,
        .window_us = 1200000,
        .keys = 3,
        .large_ppm = 60000,
        .stray_ppm = 200000,
        .spread_ppm = 500000,
        .ttl_max_ms = SIM_TTL_MAX_MS,
    };

    if (!cluster->options.plain) {
        config->n_clients = (unsigned)sim_random_range(&cluster->random, 3, 10);
        config->think_us = sim_random_range(&cluster->random, 4000, 30000);
    }
}

unsigned sim_settings_n_nodes(struct sim_cluster *cluster)
{
    uint64_t draw = sim_random_below(&cluster->random, 100);

    if (cluster->options.n_nodes != 0) {
        return cluster->options.n_nodes;
    }
    return draw < 4 && !cluster->options.wild_clocks ? 1 : draw < 70 ? 3 : 5;
}
