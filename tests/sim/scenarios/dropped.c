/* A node drops its content to load a snapshot from another node. These scenarios keep it in that state. */
#include "tests/sim/scenarios/install_steps.h"
#include "tests/sim/sim_command.h"

/* Stands between the replica and the loads of one node, until that node restarts. */
static struct {
    struct replica_fsm_snapshots real;
    unsigned displaced; /* times; the first load is held from then on */
    bool holds;         /* loads don't end */
    unsigned failures;  /* so many are still to fail at their end */
} loads;

static void displace_cb(void *load)
{
    loads.real.load_displace(load);
    loads.holds = loads.displaced++ == 0;
}

static bool finish_cb(void *load, struct replica_view *cut)
{
    if (loads.failures > 0) {
        loads.failures--;
        return false;
    }
    return loads.real.load_finish(load, cut);
}

static bool has_dropped(struct sim_cluster *cluster, void *node)
{
    const struct sim_node *n = &cluster->nodes[*(const unsigned *)node];

    return n->state == SIM_NODE_UP && replica_lacks_dataset(n->replica);
}

static bool has_loaded(struct sim_cluster *cluster, void *node)
{
    return step_info(cluster, *(const unsigned *)node).role != REPLICA_DOWN;
}

/* Start a follower that needs a snapshot. False: it does not get as far as to drop its content. */
static bool start_held(struct sim_cluster *cluster, unsigned follower)
{
    struct sim_node *node = &cluster->nodes[follower];

    sim_node_start(node);
    if (!sim_cluster_expect(cluster, has_loaded, &follower, 5 * SECOND, "liveness", "a node starts")) {
        return false;
    }
    step_require(cluster, store_keys(node->store) > 0, "the node has content to drop");
    loads.real = node->fsm_snapshots;
    loads.holds = false;
    loads.displaced = 0;
    loads.failures = 0;
    node->env.disk->holds_work = &loads.holds;
    node->fsm_snapshots.load_displace = displace_cb;
    node->fsm_snapshots.load_finish = finish_cb;
    sim_cluster_expect(cluster, has_dropped, &follower, 20 * SECOND, "liveness", "the content is dropped for a load");
    step_require(cluster, store_keys(node->store) == 0, "there is no second copy");
    return !cluster->world->violated;
}

/* Gives a follower that has a snapshot of its own, with the key fill:0. */
static unsigned prepare(struct sim_cluster *cluster)
{
    install_configure(cluster, 0);
    install_fill(cluster, 5);
    sim_cluster_run(cluster, 500 * MS);
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        step_take_snapshot(cluster, i);
    }
    return step_follower(cluster);
}

static void expect_equal(struct sim_cluster *cluster)
{
    sim_workload_stop(&cluster->workload);
    sim_cluster_expect(cluster, sim_cluster_is_converged, NULL, 60 * SECOND, "convergence",
                       "the node gets the content of the others");
    sim_workload_start(&cluster->workload);
}

static void answered_cb(struct sim_request *request, enum sim_result result)
{
    *(enum sim_result *)request->data = result;
}

static bool is_answered(struct sim_cluster *cluster, void *driver)
{
    (void)cluster;
    return ((const struct sim_driver *)driver)->first == NULL;
}

static void expect_read(struct sim_cluster *cluster, unsigned node, const char *mode)
{
    const char *const lines[] = {mode, "EXISTS fill:0"};
    struct sim_request requests[2];
    struct sim_driver driver;
    enum sim_result results[2] = {SIM_RESULT_UNKNOWN, SIM_RESULT_UNKNOWN};

    sim_driver_init(&driver, &cluster->nodes[node], cluster->random);
    for (unsigned i = 0; i < 2; i++) {
        requests[i] = (struct sim_request){.data = &results[i], .done = answered_cb};
        sim_reply_init(&requests[i].reply);
        requests[i].argc = sim_command_words(requests[i].argv, lines[i]);
        sim_driver_send(&driver, &requests[i]);
    }
    sim_cluster_expect(cluster, is_answered, &driver, 5 * SECOND, "liveness", "a node without content passes reads on");
    sim_driver_hang_up(&driver);
    step_require(cluster, results[0] == SIM_RESULT_OK && requests[0].reply.values[0].type == SIM_VALUE_STATUS,
                 "the read mode is set");
    step_require(cluster, results[1] == SIM_RESULT_OK && requests[1].reply.values[0].integer == 1,
                 "a read finds a key that was dropped here");
    sim_reply_fini(&requests[0].reply);
    sim_reply_fini(&requests[1].reply);
}

static void dropped_reads(struct sim_cluster *cluster)
{
    static struct step_snapshot snapshot; /* after a violation the node may still refer to it */

    (void)prepare(cluster);
    const unsigned follower = install_crash_follower(cluster);
    if (!start_held(cluster, follower)) {
        return;
    }
    step_begin_snapshot(cluster, follower, &snapshot);
    expect_read(cluster, follower, "READMODE stale");
    expect_read(cluster, follower, "READMODE session");
    expect_read(cluster, follower, "READMODE linearizable");
    sim_cluster_run(cluster, 1 * SECOND);
    const struct replica_info info = step_info(cluster, follower);
    step_require(cluster, !info.snapshot_taking && info.snapshots_taken == 0, "no snapshot is taken of nothing");
    loads.holds = false;
    install_expect_installed(cluster, follower);
    step_expect_snapshot(cluster, &snapshot);
    expect_equal(cluster);
}

static void dropped_fails(struct sim_cluster *cluster)
{
    (void)prepare(cluster);
    const unsigned follower = install_crash_follower(cluster);
    if (!start_held(cluster, follower)) {
        return;
    }
    loads.failures = 2;
    loads.holds = false;
    sim_cluster_run(cluster, 200 * MS);
    expect_read(cluster, follower, "READMODE stale");
    install_expect_installed(cluster, follower);
    step_require(cluster, loads.failures == 0, "two loads have failed");
    expect_equal(cluster);
}

static void dropped_crash(struct sim_cluster *cluster)
{
    (void)prepare(cluster);
    for (unsigned round = 0; round < 2 && !cluster->world->violated; round++) {
        const unsigned follower = install_crash_follower(cluster);
        const unsigned victim = round == 0 ? step_leader(cluster) : follower;
        if (!start_held(cluster, follower)) {
            return;
        }
        sim_cluster_run(cluster, sim_random_below(&cluster->random, 100 * MS));
        sim_node_crash(&cluster->nodes[victim]);
        loads.holds = false;
        step_expect_write(cluster, 20 * SECOND, "writes go on");
        sim_node_start(&cluster->nodes[victim]);
        expect_equal(cluster);
    }
}

/* Only the leader has dropped its log. It crashes during the load, and its successor sends entries instead. */
static bool overtake(struct sim_cluster *cluster, unsigned *follower)
{
    *follower = prepare(cluster);
    const unsigned leader = step_leader(cluster);

    sim_node_crash(&cluster->nodes[*follower]);
    install_fill(cluster, 60);
    step_take_snapshot(cluster, leader);
    if (!start_held(cluster, *follower)) {
        return false;
    }
    sim_node_crash(&cluster->nodes[leader]);
    sim_cluster_expect(cluster, step_other_leads, (void *)(uintptr_t)&leader, 10 * SECOND, "liveness",
                       "a node without content votes");
    step_expect_write(cluster, 10 * SECOND, "a node without content logs entries");
    const struct replica_info info = step_info(cluster, *follower);
    step_require(cluster, info.last > info.snapshot_fetch_index, "the log has passed the snapshot");
    expect_read(cluster, *follower, "READMODE stale");
    sim_node_start(&cluster->nodes[leader]);
    return !cluster->world->violated;
}

static void dropped_overtaken(struct sim_cluster *cluster)
{
    unsigned follower;

    if (overtake(cluster, &follower)) {
        sim_cluster_run(cluster, 1 * SECOND);
        sim_node_crash(&cluster->nodes[step_leader(cluster)]);
        sim_cluster_run(cluster, 2 * SECOND);
        step_require(cluster, step_info(cluster, follower).role != REPLICA_LEADER, "a node that loads does not stand");
        loads.holds = false;
        install_expect_installed(cluster, follower);
    }
}

static void dropped_overtaken_fails(struct sim_cluster *cluster)
{
    unsigned follower;

    if (overtake(cluster, &follower)) {
        loads.failures = 1;
        loads.holds = false;
        install_expect_installed(cluster, follower);
        step_require(cluster, loads.failures == 0, "a load has failed");
        expect_equal(cluster);
    }
}

const struct sim_scenario sim_scenarios_dropped[] = {
    {"dropped-reads", "a node has dropped its content for a snapshot: the leader answers its reads in every mode", 3, 0,
     dropped_reads},
    {"dropped-fails", "then the load fails: the node gets another snapshot", 3, 0, dropped_fails},
    {"dropped-crash", "then the node or its leader crashes", 3, 0, dropped_crash},
    {"dropped-overtaken", "then its log passes the snapshot: it logs and votes, and does not stand", 3, 0,
     dropped_overtaken},
    {"dropped-overtaken-fails", "then the load fails, too: the node asks for a snapshot", 3, 0,
     dropped_overtaken_fails},
    {0},
};
