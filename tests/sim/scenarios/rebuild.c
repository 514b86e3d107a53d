#include "tests/sim/scenarios/corrupt.h"
#include "tests/sim/scenarios/install_steps.h"

static bool is_rebuilt(struct sim_cluster *cluster, void *node)
{
    const struct sim_node *n = &cluster->nodes[*(const unsigned *)node];

    return n->state == SIM_NODE_UP && !replica_is_quarantined(n->replica) &&
           step_info(cluster, n->position).rebuilds > 0;
}

static bool expect_rebuilt(struct sim_cluster *cluster, unsigned node)
{
    return sim_cluster_expect(cluster, is_rebuilt, &node, 8 * SECOND, "quarantine", "a quarantined node is rebuilt");
}

/* All nodes have applied the same entries, and hold the same content. */
static bool is_equal(struct sim_cluster *cluster, void *unused)
{
    const struct sim_node *first = &cluster->nodes[0];

    (void)unused;
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        const struct sim_node *node = &cluster->nodes[i];
        if (node->state != SIM_NODE_UP || replica_applied(node->replica) != replica_applied(first->replica) ||
            store_digest(node->store) != store_digest(first->store)) {
            return false;
        }
    }
    return true;
}

static void expect_equal(struct sim_cluster *cluster)
{
    sim_workload_stop(&cluster->workload);
    sim_cluster_expect(cluster, is_equal, NULL, 8 * SECOND, "quarantine",
                       "a rebuilt node holds the content of the others");
    sim_workload_start(&cluster->workload);
}

struct reader {
    unsigned node;
    uint64_t reads;
};

static bool has_read_more(struct sim_cluster *cluster, void *reader)
{
    const struct reader *r = reader;

    return cluster->nodes[r->node].local_reads > r->reads;
}

static void rebuild(struct sim_cluster *cluster)
{
    const unsigned leader = step_leader(cluster);
    const unsigned nodes[] = {(leader + 1) % 3, leader};

    for (unsigned i = 0; i < 2 && !cluster->world->violated; i++) {
        if (!corrupt_node(cluster, nodes[i])) {
            return;
        }
        step_expect_write(cluster, 8 * SECOND, "writes go on");
        step_expect_read(cluster, 8 * SECOND, "reads go on");
        expect_rebuilt(cluster, nodes[i]);
        struct reader reader = {nodes[i], cluster->nodes[nodes[i]].local_reads};
        sim_cluster_expect(cluster, has_read_more, &reader, 20 * SECOND, "quarantine",
                           "a rebuilt node reads from memory again");
        expect_equal(cluster);
    }
}

static void rebuild_again(struct sim_cluster *cluster)
{
    const unsigned node = (step_leader(cluster) + 1) % 3;

    if (!corrupt_node(cluster, node) || !expect_rebuilt(cluster, node) || !corrupt_node(cluster, node)) {
        return;
    }
    sim_cluster_run(cluster, 10 * SECOND);
    step_require(cluster, cluster->world->violated || step_info(cluster, node).rebuilds == 1,
                 "a node is rebuilt only once");
    step_require(cluster, cluster->world->violated || replica_is_quarantined(cluster->nodes[node].replica),
                 "the node stays in quarantine");
    step_expect_read(cluster, 8 * SECOND, "reads go on");
    corrupt_restart(cluster, node);
    expect_equal(cluster);
}

/* At this rate a rebuild takes some hundred milliseconds. */
static void slow_down(struct sim_cluster *cluster, uint64_t bytes_per_s)
{
    step_configure_snapshots(cluster, &(struct replica_snapshot_config){.ship_rate = bytes_per_s});
}

/* The third node crashes while one is in quarantine. From then on that node is one half of the majority. The entries
 * that it acknowledges until it is rebuilt must still be there when the leader crashes. */
static void rebuild_promises(struct sim_cluster *cluster)
{
    unsigned leader = step_leader(cluster);
    const unsigned node = (leader + 1) % 3;
    const unsigned third = (leader + 2) % 3;

    slow_down(cluster, 8192);
    /* The node lags, so that the snapshot by which it is rebuilt is newer than what it has applied. */
    cluster->nodes[node].config.slow_apply_ppm = 1000000;
    cluster->nodes[node].config.slow_apply_us = 20 * MS;
    sim_cluster_run(cluster, 200 * MS);
    if (!corrupt_node(cluster, node)) {
        return;
    }
    cluster->nodes[node].config.slow_apply_us = 0;
    sim_node_crash(&cluster->nodes[third]);
    step_expect_write(cluster, 8 * SECOND, "writes go on");
    sim_cluster_run(cluster, sim_random_range(&cluster->random, 0, 300 * MS));
    expect_rebuilt(cluster, node);
    sim_node_crash(&cluster->nodes[leader]);
    sim_node_start(&cluster->nodes[third]);
    sim_cluster_expect(cluster, step_other_leads, &leader, 8 * SECOND, "liveness",
                       "the rebuilt node and the third one elect a leader");
    step_expect_write(cluster, 8 * SECOND, "writes go on without the old leader");
    sim_node_start(&cluster->nodes[leader]);
    expect_equal(cluster);
}

/* Neither quarantined nor corrupted: a restart or a rebuild has replaced the content. */
static bool has_recovered(struct sim_cluster *cluster, void *node)
{
    const struct sim_node *n = &cluster->nodes[*(const unsigned *)node];

    return n->state == SIM_NODE_UP && !replica_is_quarantined(n->replica) && !n->corrupted && n->digest_error == 0;
}

static void rebuild_crash(struct sim_cluster *cluster)
{
    struct sim_random *random = &cluster->random;

    slow_down(cluster, 16384);
    for (unsigned node = 0; node < 3 && !cluster->world->violated; node++) { /* each node can be rebuilt only once */
        const unsigned leader = step_leader(cluster);
        if (!corrupt_node(cluster, node)) {
            return;
        }
        sim_cluster_run(cluster, sim_random_range(random, 0, 1500 * MS));
        const unsigned victim = sim_random_below(random, 3) == 0 ? leader : node;
        sim_node_crash(&cluster->nodes[victim]);
        sim_cluster_run(cluster, sim_random_range(random, 10 * MS, 700 * MS));
        sim_node_start(&cluster->nodes[victim]);
        step_expect_write(cluster, 8 * SECOND, "writes go on");
        sim_cluster_expect(cluster, has_recovered, &node, 8 * SECOND, "quarantine",
                           "the node recovers after a crash during its rebuild");
        expect_equal(cluster);
    }
}

/* The node takes no snapshot in quarantine, so only the leader's can free its log. */
static void rebuild_full(struct sim_cluster *cluster)
{
    struct sim_node *node = &cluster->nodes[(step_leader(cluster) + 1) % 3];
    const uint64_t capacity_bytes = node->disk.capacity_bytes;

    install_configure(cluster, 0);
    install_fill(cluster, 100);
    const uint64_t file_bytes = store_memory(cluster->nodes[step_leader(cluster)].store);
    node->may_refuse = true;
    if (!corrupt_node(cluster, node->position)) {
        return;
    }
    node->disk.capacity_bytes = node->disk.used_bytes + file_bytes + node->config.replica.space_reserve_bytes / 2;
    expect_rebuilt(cluster, node->position);
    node->disk.capacity_bytes = capacity_bytes;
    expect_equal(cluster);
}

const struct sim_scenario sim_scenarios_rebuild[] = {
    {"rebuild", "the content of a follower, then of the leader, is wrong: each node rebuilds its data automatically", 3,
     0, rebuild},
    {"rebuild-again", "the content of a rebuilt node is wrong again soon after: the node stays in quarantine", 3, 0,
     rebuild_again},
    {"rebuild-promises", "entries that a node acknowledged in quarantine survive its rebuild", 3, 0, rebuild_promises},
    {"rebuild-crash", "nodes crash and leaders change while a node is rebuilt", 3, 0, rebuild_crash},
    {"rebuild-full", "the snapshot that rebuilds a node may take the reserve of its disk", 3, 0, rebuild_full},
    {0},
};
