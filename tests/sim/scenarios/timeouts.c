/* The election timeout of a group is changed under load. consensus/election/timeouts.h says in which steps. */
#include "base/levels.h"
#include "consensus/members/configuration.h"
#include "tests/sim/scenarios/steps.h"

#define SHORTEST_MS 60u
#define SHORT_MS 300u /* what scenarios begin with */
#define LONG_MS 1000u
#define VERY_LONG_MS 3000u
#define LONGEST_MS 6000u

/* Two configurations change a timeout. The leader is lost at one of these moments. */
enum moment { FIRST_PROPOSED, FIRST_COMMITTED, SECOND_PROPOSED, SECOND_COMMITTED, MOMENTS };

static bool is_changed(struct sim_cluster *cluster, void *to_ms)
{
    const int leader = sim_cluster_leader(cluster);

    if (leader < 0) {
        return false;
    }
    const struct replica_info info = step_info(cluster, (unsigned)leader);
    return info.election_timeout_ms == *(const uint32_t *)to_ms &&
           info.election_timeout_next_ms == *(uint32_t *)to_ms && info.configuration_committed;
}

static void expect_changed(struct sim_cluster *cluster, uint32_t to_ms)
{
    sim_cluster_expect(cluster, is_changed, &to_ms, 20 * SECOND, "liveness", "the election timeout is changed");
}

static bool ask(struct sim_cluster *cluster, void *to_ms)
{
    const int leader = sim_cluster_leader(cluster);

    return leader >= 0 && sim_node_set_timeout(&cluster->nodes[leader], *(const uint32_t *)to_ms) == REPLICA_OK;
}

static void begin_change(struct sim_cluster *cluster, uint32_t to_ms)
{
    sim_cluster_expect(cluster, ask, &to_ms, 5 * SECOND, "liveness", "a change of the election timeout begins");
}

/* Let the leader change the timeout, and go on until that moment of the change. */
static unsigned change_until(struct sim_cluster *cluster, uint32_t to_ms, enum moment moment)
{
    const unsigned leader = step_leader(cluster);
    const uint64_t until_us = cluster->world->now_us + 20 * SECOND;
    uint64_t newest = step_info(cluster, leader).configuration_index;
    unsigned n = 0; /* configurations since */

    begin_change(cluster, to_ms);
    do {
        const struct replica_info info = step_info(cluster, leader);
        n += info.configuration_index > newest;
        newest = info.configuration_index;
        if (n > 0 && 2 * (n - 1) + info.configuration_committed >= moment) {
            return leader;
        }
    } while (sim_node_leads(&cluster->nodes[leader]) && sim_world_step(cluster->world, until_us));
    return leader;
}

static void begin(struct sim_cluster *cluster)
{
    const struct replica_snapshot_config never = {.log_bytes = UINT64_MAX / 2};

    step_configure_snapshots(cluster, &never); /* nodes that were cut off catch up soon */
}

/* The leader is killed or cut off, and so is a follower that may hold a grant. The others elect a leader and write,
 * while clients go on to read on those that are cut off. The next leader finishes the change. */
static void change_and_lose(struct sim_cluster *cluster, uint32_t to_ms, enum moment moment, bool killed)
{
    step_expect_local_reads(cluster);
    const unsigned leader = change_until(cluster, to_ms, moment);
    const unsigned reader = (leader + 1 + moment % 2) % cluster->n_nodes;

    sim_cluster_isolate(cluster, reader, true, true);
    if (killed) {
        sim_node_crash(&cluster->nodes[leader]);
    } else {
        sim_cluster_isolate(cluster, leader, true, true);
    }
    sim_cluster_run(cluster, 3 * LONG_MS * MS);
    sim_net_unblock_all(&cluster->net);
    if (killed) {
        sim_node_start(&cluster->nodes[leader]);
    }
    step_expect_write(cluster, 5 * SECOND, "writes go on when the leader is lost while the timeout changes");
    begin_change(cluster, to_ms); /* the first configuration may be lost with its leader */
    expect_changed(cluster, to_ms);
}

static void timeout_steps(struct sim_cluster *cluster)
{
    begin(cluster);
    for (unsigned i = 0; i < 2 * MOMENTS && !cluster->world->violated; i++) {
        change_and_lose(cluster, LONG_MS, i % MOMENTS, i >= MOMENTS);
        change_and_lose(cluster, SHORT_MS, i % MOMENTS, i >= MOMENTS);
    }
}

/* The leader is cut off with the first configuration, which nobody else has. So the others still promise for the short
 * timeout only, and the leader's lease must not last longer. */
static void timeout_raised(struct sim_cluster *cluster)
{
    begin(cluster);
    for (unsigned i = 0; i < 4 && !cluster->world->violated; i++) {
        sim_cluster_run(cluster, 4 * SECOND);
        step_expect_local_reads(cluster);
        sim_cluster_isolate(cluster, change_until(cluster, VERY_LONG_MS, FIRST_PROPOSED), true, true);
        sim_cluster_run(cluster, VERY_LONG_MS * MS);
        sim_net_unblock_all(&cluster->net);
        sim_cluster_run(cluster, 1 * SECOND);
        begin_change(cluster, SHORT_MS);
        expect_changed(cluster, SHORT_MS);
    }
}

/* A follower that holds a long grant is cut off, and the leader dies when the others have the first configuration.
 * They must keep their long promises until that grant has ended. */
static void timeout_lowered(struct sim_cluster *cluster)
{
    begin(cluster);
    for (unsigned i = 0; i < 3 && !cluster->world->violated; i++) {
        begin_change(cluster, LONGEST_MS);
        expect_changed(cluster, LONGEST_MS);
        sim_cluster_run(cluster, 4 * SECOND);
        step_expect_local_reads(cluster);
        sim_cluster_isolate(cluster, step_follower(cluster), true, true);
        const unsigned leader = change_until(cluster, SHORT_MS, FIRST_PROPOSED);
        sim_cluster_run(cluster, 20 * MS);
        sim_node_crash(&cluster->nodes[leader]);
        sim_cluster_run(cluster, 2 * LONGEST_MS * MS);
        sim_net_unblock_all(&cluster->net);
        sim_node_start(&cluster->nodes[leader]);
        expect_changed(cluster, SHORT_MS);
    }
}

/* As in vote-guard, with a longer timeout than that of the nodes' options: the leader's lease rests on the echo of one
 * follower, which restarts and is asked for its vote by the other follower. */
static void timeout_guard(struct sim_cluster *cluster)
{
    begin(cluster);
    cluster->net.swift = true;
    begin_change(cluster, VERY_LONG_MS);
    expect_changed(cluster, VERY_LONG_MS);
    for (unsigned round = 0; round < 4 && !cluster->world->violated; round++) {
        const unsigned leader = step_leader(cluster), candidate = (leader + 1) % 3, voter = (leader + 2) % 3;

        /* There are no writes and no expiry, so the candidate's log stays as complete as the voter's. */
        sim_workload_stop(&cluster->workload);
        sim_cluster_run(cluster, 6 * SECOND);
        sim_cluster_expect(cluster, sim_cluster_is_converged, NULL, 10 * SECOND, "convergence", "nodes are equal");
        step_block_pair(cluster, leader, candidate, true);
        /* It asks for votes when it wakes up. By then the short timeout has passed since the restart. */
        sim_node_pause(&cluster->nodes[candidate], 2 * VERY_LONG_MS * MS + 2 * SHORT_MS * MS);
        sim_cluster_run(cluster, 2 * VERY_LONG_MS * MS);
        sim_workload_start(&cluster->workload);
        sim_node_crash(&cluster->nodes[voter]);
        step_block_pair(cluster, leader, voter, true);
        sim_node_start(&cluster->nodes[voter]);
        sim_cluster_run(cluster, 2 * VERY_LONG_MS * MS);
        sim_net_unblock_all(&cluster->net);
        sim_cluster_run(cluster, 1 * SECOND);
    }
    begin_change(cluster, SHORT_MS);
    expect_changed(cluster, SHORT_MS);
}

/* The last node has a far shorter timeout in its options than the others, and can't stand before they have a leader. */
static void set_unlike_options(struct sim_cluster *cluster)
{
    const unsigned last = cluster->n_nodes - 1;

    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        cluster->nodes[i].config.replica.election_timeout_ms = i == last ? SHORTEST_MS : LONG_MS;
        cluster->nodes[i].config.replica.heartbeat_ms = i == last ? SHORTEST_MS / 10 : LONG_MS / 10;
    }
    sim_cluster_isolate(cluster, last, true, true);
}

/* Each node has written the first configuration from its own options. The leader is cut off when its lease rests on the
 * last node, which is asked for its vote a moment later. */
static void timeout_unlike(struct sim_cluster *cluster)
{
    const unsigned voter = cluster->n_nodes - 1;

    begin(cluster);
    cluster->net.swift = true;
    sim_net_unblock_all(&cluster->net);
    for (unsigned round = 0; round < 8 && !cluster->world->violated; round++) {
        const unsigned leader = step_leader(cluster), candidate = leader == 0 ? 1 : 0;

        sim_workload_stop(&cluster->workload);
        sim_cluster_run(cluster, 6 * SECOND);
        sim_cluster_expect(cluster, sim_cluster_is_converged, NULL, 10 * SECOND, "convergence", "nodes are equal");
        if (leader == voter) {
            sim_node_transfer(&cluster->nodes[leader], candidate + 1);
            sim_cluster_run(cluster, 1 * SECOND);
            sim_workload_start(&cluster->workload);
            continue;
        }
        step_block_pair(cluster, leader, candidate, true);
        /* It asks for votes when it wakes up. */
        sim_node_pause(&cluster->nodes[candidate], 3 * LONG_MS * MS);
        sim_cluster_run(cluster, 3 * LONG_MS * MS - 2 * SHORTEST_MS * MS);
        sim_workload_start(&cluster->workload);
        step_block_pair(cluster, leader, voter, true);
        sim_cluster_run(cluster, 3 * LONG_MS * MS);
        sim_net_unblock_all(&cluster->net);
        sim_cluster_run(cluster, 1 * SECOND);
    }
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        step_require(cluster, cluster->world->violated || step_info(cluster, i).election_timeout_ms == LONG_MS,
                     "all nodes have the election timeout of the first leader");
    }
    step_expect_local_reads(cluster);
}

/* The same in a group whose configurations can't name an entry that voters must have stored. */
static void set_unlike_options_old(struct sim_cluster *cluster)
{
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        cluster->nodes[i].config.replica.feature_level_max = LEVEL_TIMEOUT_CHANGES - 1;
    }
    set_unlike_options(cluster);
}

/* The disks are so slow that a short timeout would never suffice for an election. */
static void timeout_refused(struct sim_cluster *cluster)
{
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        cluster->nodes[i].disk.latency_us = 30 * MS;
    }
    sim_cluster_run(cluster, 10 * SECOND);
    step_require(cluster, sim_node_set_timeout(&cluster->nodes[step_leader(cluster)], SHORTEST_MS) == REPLICA_CONFIG,
                 "an election timeout that is too short for the disks is refused");
    begin_change(cluster, LONG_MS);
    expect_changed(cluster, LONG_MS);
}

const struct sim_scenario_options sim_scenario_options_timeouts[] = {
    {"timeout-unlike", set_unlike_options}, {"timeout-unlike-old", set_unlike_options_old}, {0}};

const struct sim_scenario sim_scenarios_timeouts[] = {
    {"timeout-steps", "the leader is lost at each step of a change of the election timeout", 5, 0, timeout_steps},
    {"timeout-raised", "the leader is cut off when it has begun to raise the election timeout", 3, 0, timeout_raised},
    {"timeout-lowered", "the leader dies while the election timeout is lowered, and an isolated node holds a grant", 5,
     0, timeout_lowered},
    {"timeout-guard", "a voter restarts after the election timeout was raised, and is asked for its vote", 3, 0,
     timeout_guard},
    {"timeout-unlike", "a voter began with a shorter election timeout than the leader", 3, 0, timeout_unlike},
    {"timeout-unlike-old", "the same at a feature level at which it can't be changed", 3, 0, timeout_unlike},
    {"timeout-refused", "an election timeout that is too short for the disks is refused", 3, 0, timeout_refused},
    {0},
};
