#include "tests/sim/sim_cluster.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "consensus/members/feature_level.h"
#include "consensus/messages/message.h"
#include "tests/sim/groups/process.h"
#include "tests/sim/sim_regions.h"
#include "tests/sim/sim_settings.h"

static void net_deliver_cb(void *ctx, struct sim_frame *frame)
{
    struct sim_cluster *cluster = ctx;

    sim_node_frame(&cluster->nodes[frame->to], frame);
}

/* What the handshake of a real link tells a node about its peer. */
static void greet(struct sim_node *node, const struct sim_node *peer)
{
    const uint32_t level = peer->config.replica.feature_level_max, before = node->copies_met[peer->position];

    replica_peer_supports(node->replica, peer->id, level != 0 ? level : feature_level_max);
    node->copies_met[peer->position] = peer->replica != NULL ? replica_copy(peer->replica) : before;
    if (before != 0 && before != node->copies_met[peer->position]) {
        replica_peer_renewed(node->replica, peer->id);
    }
}

static void net_state_cb(void *ctx, unsigned node, unsigned peer, bool connected)
{
    struct sim_cluster *cluster = ctx;

    if (connected && cluster->nodes[node].state == SIM_NODE_UP) {
        greet(&cluster->nodes[node], &cluster->nodes[peer]);
    }
    sim_node_peer_state(&cluster->nodes[node], peer, connected);
}

static void net_arriving_cb(void *ctx, unsigned from, unsigned to)
{
    struct sim_cluster *cluster = ctx;

    sim_node_frame_arriving(&cluster->nodes[to], from);
}

static bool net_is_up_cb(void *ctx, unsigned node)
{
    struct sim_cluster *cluster = ctx;

    return cluster->nodes[node].state == SIM_NODE_UP;
}

static bool net_needs_tcp_cb(uint8_t channel)
{
    return channel != MESSAGE_CHANNEL;
}

static void restart_fire_cb(struct sim_task *task)
{
    struct sim_node *node = task->data;

    if (node->state != SIM_NODE_UP) {
        sim_node_start(node);
    }
}

static void init_nodes(struct sim_cluster *cluster, struct sim_node_config *config)
{
    if (cluster->options.world == NULL) {
        cluster->processes = calloc(cluster->n_nodes, sizeof *cluster->processes);
        assert(cluster->processes != NULL);
    }
    sim_witness_init(&cluster->witness, cluster->world, config->hash_seed);
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        struct sim_node *node = &cluster->nodes[i];

        config->replica.join = i >= cluster->n_members;
        config->replica.servers = config->replica.join ? NULL : cluster->servers;
        config->replica.n_servers = config->replica.join ? 0 : cluster->n_members;
        sim_node_init(node, i, config, cluster->world, &cluster->net, &cluster->check);
        node->witness = &cluster->witness;
        sim_settings_clock(cluster, &node->clock);
        cluster->restarts[i] = (struct sim_task){.data = node, .cb = restart_fire_cb};
        sim_driver_init(&cluster->drivers[i], node, sim_random_fork(&node->random, 78));
        if (cluster->processes != NULL) {
            process_init(&cluster->processes[i], &node, 1);
        }
    }
}

void sim_cluster_init(struct sim_cluster *cluster, const struct sim_options *options)
{
    const unsigned number = options->group * (options->n_shards > 0 ? options->n_shards : 1) +
                            options->shard; /* of the clusters in the world */
    struct sim_node_config config = {.group = options->group, .shard = options->shard};
    struct sim_workload_config workload;
    struct sim_net_config net = {.deliver = net_deliver_cb,
                                 .state = net_state_cb,
                                 .arriving = net_arriving_cb,
                                 .needs_tcp = net_needs_tcp_cb,
                                 .is_up = net_is_up_cb,
                                 .ctx = cluster};

    memset(cluster, 0, sizeof *cluster);
    cluster->options = *options;
    cluster->world = options->world;
    if (options->world == NULL) {
        cluster->world = &cluster->own_world;
        sim_world_init(cluster->world, options->seed, options->verbose);
    }
    cluster->random = sim_random_fork(&cluster->world->random, 1);
    cluster->clock_spread_ms = SIM_CLOCK_SPREAD_MS;
    cluster->n_nodes = sim_settings_n_nodes(cluster);
    cluster->n_members = options->n_members != 0 ? options->n_members : cluster->n_nodes;
    struct sim_random random = sim_random_fork(&cluster->random, 5); /* a random sequence of its own, so that the other
                                                                      * draws stay as they were */
    if (options->n_nodes == 0 && !options->plain && !options->wild_clocks && sim_random_chance(&random, 250000)) {
        cluster->n_members = (unsigned)sim_random_range(&random, 1, 4);
        cluster->n_nodes = SIM_NODES_MAX;
    }
    sim_regions_draw(cluster);
    net.n_nodes = cluster->n_nodes;
    assert(cluster->n_nodes <= SIM_NODES_MAX);
    sim_check_init(&cluster->check, cluster->world);
    cluster->check.clock_ahead_max_ms = (int64_t)cluster->clock_spread_ms + 100;
    cluster->check.clock_ahead_max_ms += options->wild_clocks ? SIM_WILD_AHEAD_MS : 0;
    sim_net_init(&cluster->net, cluster->world, sim_random_fork(&cluster->random, 2 + 1000 * number), &net);
    sim_settings_node(cluster, &config);
    cluster->world->time_may_lag |=
        options->plain || options->wild_clocks || config.replica.feature_level_max == SIM_OLDER_LEVEL;
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        cluster->servers[i] = (struct replica_server){.id = i + 1, .voter = true};
        sim_regions_address(cluster, i, false, cluster->servers[i].address);
    }
    sim_regions_configure(cluster, &config.replica);
    init_nodes(cluster, &config);
    sim_settings_workload(cluster, &workload);
    if (number > 0) { /* the settings are the same in all groups, what happens is not */
        cluster->random = sim_random_fork(&cluster->random, 1000 + number);
    }
    sim_workload_init(&cluster->workload, &workload, cluster->world, &cluster->history, cluster->nodes,
                      cluster->n_nodes);
    sim_mixer_init(&cluster->mixer, &cluster->workload, cluster->drivers,
                   sim_random_fork(&cluster->world->random, 300 + number));
    sim_liveness_start(cluster);
    sim_world_log(
        cluster->world, "seed %" PRIu64 ": %u nodes, election timeout %" PRIu64 " ms, segments of %" PRIu64 " KiB",
        options->seed, cluster->n_nodes, cluster->election_timeout_us / 1000, config.replica.segment_bytes / 1024);
}

void sim_cluster_fini(struct sim_cluster *cluster)
{
    sim_liveness_stop(cluster);
    for (unsigned i = 0; i < cluster->n_nodes && cluster->processes != NULL; i++) {
        sim_node_crash(&cluster->nodes[i]);
        process_fini(&cluster->processes[i]);
    }
    free(cluster->processes);
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        sim_node_fini(&cluster->nodes[i]);
    }
    sim_net_fini(&cluster->net);
    sim_mixer_fini(&cluster->mixer);
    sim_workload_fini(&cluster->workload);
    sim_history_fini(&cluster->history);
    sim_witness_fini(&cluster->witness);
    sim_check_fini(&cluster->check);
    if (cluster->world == &cluster->own_world) {
        sim_world_fini(cluster->world);
    }
}

void sim_cluster_start_all(struct sim_cluster *cluster)
{
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        sim_world_cancel(cluster->world, &cluster->restarts[i]);
        if (cluster->nodes[i].state != SIM_NODE_UP) {
            sim_node_start(&cluster->nodes[i]);
        }
    }
}

bool sim_cluster_run(struct sim_cluster *cluster, uint64_t duration_us)
{
    uint64_t until_us = cluster->world->now_us + duration_us;

    while (!cluster->world->violated && sim_world_step(cluster->world, until_us)) {
    }
    return !cluster->world->violated;
}

bool sim_cluster_run_until(struct sim_cluster *cluster, bool (*holds)(struct sim_cluster *cluster, void *arg),
                           void *arg, uint64_t timeout_us)
{
    uint64_t until_us = cluster->world->now_us + timeout_us;
    uint64_t look_us = cluster->world->now_us;

    while (!cluster->world->violated) {
        if (cluster->world->now_us >= look_us) {
            if (holds(cluster, arg)) {
                return true;
            }
            look_us = cluster->world->now_us + 1000;
        }
        if (!sim_world_step(cluster->world, look_us < until_us ? look_us : until_us) &&
            cluster->world->now_us >= until_us) {
            return holds(cluster, arg);
        }
    }
    return false;
}

bool sim_cluster_expect(struct sim_cluster *cluster, bool (*holds)(struct sim_cluster *cluster, void *arg), void *arg,
                        uint64_t timeout_us, const char *invariant, const char *what)
{
    if (sim_cluster_run_until(cluster, holds, arg, timeout_us)) {
        return true;
    }
    sim_world_violation(cluster->world, invariant, "expected within %.1f s: %s", (double)timeout_us / 1e6, what);
    return false;
}

int sim_cluster_leader(const struct sim_cluster *cluster)
{
    int leader = -1;
    uint64_t term = 0;

    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        const struct sim_node *node = &cluster->nodes[i];

        if (sim_node_leads(node) && replica_term(node->replica) > term) {
            leader = (int)i;
            term = replica_term(node->replica);
        }
    }
    return leader;
}

bool sim_cluster_has_leader(struct sim_cluster *cluster, void *unused)
{
    (void)unused;
    return sim_cluster_leader(cluster) >= 0;
}

bool sim_cluster_is_member(const struct sim_cluster *cluster, unsigned node)
{
    const int leader = sim_cluster_leader(cluster);
    struct replica_info info;

    if (leader < 0) {
        return node < cluster->n_members;
    }
    replica_info(cluster->nodes[leader].replica, &info);
    for (unsigned i = 0; i < info.n_servers; i++) {
        if (info.servers[i].id == node + 1) {
            return true;
        }
    }
    return false;
}

bool sim_cluster_is_converged(struct sim_cluster *cluster, void *unused)
{
    const struct sim_node *first = NULL;
    unsigned members = 0;
    unsigned up = 0;

    (void)unused;
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        const struct sim_node *node = &cluster->nodes[i];

        if (!sim_cluster_is_member(cluster, i)) {
            continue;
        }
        members++;
        if (node->state != SIM_NODE_UP) {
            continue;
        }
        up++;
        first = first == NULL ? node : first;
        if (replica_applied(node->replica) != replica_applied(first->replica) ||
            store_digest(node->store) != store_digest(first->store) ||
            store_revision(node->store) != store_revision(first->store)) {
            return false;
        }
    }
    return up > members / 2 && replica_applied(first->replica) >= cluster->check.highest_applied &&
           replica_applied(first->replica) >= cluster->check.acknowledged;
}

void sim_cluster_isolate(struct sim_cluster *cluster, unsigned node, bool in, bool out)
{
    sim_world_log(cluster->world, "node %u is isolated%s%s", cluster->nodes[node].label, in ? " in" : "",
                  out ? " out" : "");
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        if (i != node) {
            sim_net_block(&cluster->net, i, node, in);
            sim_net_block(&cluster->net, node, i, out);
        }
    }
}

void sim_cluster_restart_later(struct sim_cluster *cluster, unsigned node, uint64_t delay_us)
{
    sim_world_after(cluster->world, &cluster->restarts[node], delay_us);
}

/* Of a healthy node, to apply one entry. Else reading a log of some hundred entries after a restart takes longer than
 * the cluster has to answer again. */
#define APPLY_US_MAX 2000u

/* After the end of the faults, until the last request to a slow disk has ended. */
#define LATE_ERRORS_US 2000000u

/* For a healthy node to send its snapshot to all others: half of the time that a healed cluster has to converge. */
#define SHIP_ALL_S 10u

void sim_cluster_end_faults(struct sim_cluster *cluster)
{
    sim_world_log(cluster->world, "healing");
    sim_net_unblock_all(&cluster->net);
    cluster->net.spike_ppm = 0;
    cluster->net.break_ppm = 0;
    cluster->net.lose_ppm = 0;
    cluster->net.double_ppm = 0;
    cluster->net.chaos = false;
    cluster->net.late = false;
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        struct sim_disk *disk = &cluster->nodes[i].disk;

        disk->slow_factor = 1;
        disk->write_error_ppm = 0;
        disk->read_error_ppm = 0;
        disk->capacity_bytes = SIM_DISK_BYTES;
        cluster->nodes[i].env.fuse = 0;
        if (cluster->nodes[i].config.slow_apply_us > APPLY_US_MAX) {
            cluster->nodes[i].config.slow_apply_us = APPLY_US_MAX;
        }
        cluster->nodes[i].paused_until_us = cluster->world->now_us; /* stalls end now */
        if (cluster->nodes[i].state == SIM_NODE_UP) {
            sim_world_at(cluster->world, &cluster->nodes[i].resume, cluster->world->now_us);
        }
    }
}

static uint64_t largest_snapshot_bytes(const struct sim_cluster *cluster)
{
    uint64_t bytes = 0;

    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        struct replica_info info;

        if (cluster->nodes[i].state == SIM_NODE_UP) {
            replica_info(cluster->nodes[i].replica, &info);
            bytes = info.snapshot.file_bytes > bytes ? info.snapshot.file_bytes : bytes;
        }
    }
    return bytes;
}

void sim_cluster_fit_ship_rate(struct sim_cluster *cluster)
{
    const uint64_t rate = largest_snapshot_bytes(cluster) * (cluster->n_nodes - 1) / SHIP_ALL_S;

    for (unsigned i = 0; i < cluster->n_nodes && !cluster->options.plain; i++) {
        struct sim_node *node = &cluster->nodes[i];
        struct replica_snapshot_config *config = &node->config.replica.snapshots;

        if (config->ship_rate != 0 && config->ship_rate < rate) {
            config->ship_rate = rate;
            if (node->state == SIM_NODE_UP) {
                replica_snapshot_configure(node->replica, config);
            }
        }
    }
}

void sim_cluster_heal(struct sim_cluster *cluster)
{
    sim_cluster_end_faults(cluster);
    sim_cluster_start_all(cluster);
    sim_cluster_fit_ship_rate(cluster);
    /* An error of the disk from before may reach a node only now. It stops itself then, and is started again. */
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        sim_cluster_restart_later(cluster, i, LATE_ERRORS_US);
    }
}
