/* A node whose disk hangs goes on in memory, but promises nothing that is not durable. */
#include "consensus/wal/slots.h"
#include "tests/sim/groups/process.h"
#include "tests/sim/scenarios/steps.h"
#include "tests/sim/sim_file.h"

#include <string.h>

static bool all_writes_cb(void *ctx, const struct env_disk_req *req)
{
    (void)ctx, (void)req;
    return true;
}

static bool state_writes_cb(void *ctx, const struct env_disk_req *req)
{
    (void)ctx;
    return strcmp(req->file->file->name, SLOTS_NAME) == 0;
}

/* Of three nodes, the one that is neither of these. */
static unsigned third(unsigned a, unsigned b)
{
    return 3 - a - b;
}

static bool follows_leader(struct sim_cluster *cluster, void *node)
{
    const int leader = sim_cluster_leader(cluster);
    const struct replica_info info = step_info(cluster, *(const unsigned *)node);

    return leader >= 0 && info.leader == cluster->nodes[leader].id &&
           info.term == step_info(cluster, (unsigned)leader).term;
}

/* The node sees a new term, which it can't store. */
static void change_leader(struct sim_cluster *cluster, unsigned hung)
{
    unsigned next = third(hung, step_leader(cluster));

    sim_node_transfer(&cluster->nodes[step_leader(cluster)], cluster->nodes[next].id);
    sim_cluster_expect(cluster, step_leads, &next, 5 * SECOND, "liveness", "the other sound node leads");
    sim_cluster_expect(cluster, follows_leader, &hung, 2 * SECOND, "liveness", "the hung node follows it");
}

static void hung_follower(struct sim_cluster *cluster)
{
    const unsigned hung = step_follower(cluster);

    cluster->nodes[hung].disk.holds_write = all_writes_cb;
    sim_cluster_run(cluster, 3 * SECOND);
    step_require(cluster, !step_reads_locally(cluster, hung), "the hung node has no grant");
    change_leader(cluster, hung);
    const uint64_t term = step_info(cluster, hung).term;
    for (unsigned i = 0; i < 10; i++) {
        step_expect_write(cluster, SECOND, "writes go on");
        step_require(cluster, !step_reads_locally(cluster, hung), "the hung node gets no grant in the new term");
        sim_cluster_run(cluster, 500 * MS);
    }
    cluster->nodes[hung].disk.holds_write = NULL;
    sim_workload_stop(&cluster->workload);
    sim_cluster_expect(cluster, sim_cluster_is_converged, NULL, 10 * SECOND, "convergence", "the node catches up");
    step_require(cluster, step_info(cluster, step_leader(cluster)).term == term, "it has caused no election");
    sim_workload_start(&cluster->workload);
}

static void hung_vote(struct sim_cluster *cluster)
{
    const unsigned leader = step_leader(cluster), hung = step_follower(cluster), other = third(leader, hung);

    sim_workload_stop(&cluster->workload);
    sim_cluster_expect(cluster, sim_cluster_is_converged, NULL, 5 * SECOND, "convergence", "nodes are equal");
    const uint64_t term = step_info(cluster, hung).term;
    cluster->nodes[hung].disk.holds_write = state_writes_cb;
    sim_node_crash(&cluster->nodes[leader]);
    for (unsigned i = 0; i < 500 && !cluster->world->violated; i++) {
        sim_cluster_run(cluster, 10 * MS);
        step_require(cluster,
                     step_info(cluster, hung).role != REPLICA_LEADER &&
                         step_info(cluster, other).role != REPLICA_LEADER,
                     "nobody is elected by a vote that is not durable");
    }
    step_require(cluster, step_info(cluster, hung).term > term, "the hung node was in an election");
    cluster->nodes[hung].disk.holds_write = NULL;
    sim_workload_start(&cluster->workload);
    step_expect_write(cluster, 10 * SECOND, "there is a leader once the vote is durable");
    sim_node_start(&cluster->nodes[leader]);
}

/* A start refuses a log or a snapshot whose term is above the stored one. */
static void hung_term(struct sim_cluster *cluster)
{
    static struct step_snapshot snapshot;
    unsigned hung = step_follower(cluster);
    struct sim_node *node = &cluster->nodes[hung];

    sim_workload_stop(&cluster->workload);
    node->disk.holds_write = state_writes_cb;
    change_leader(cluster, hung);
    sim_cluster_run(cluster, SECOND);
    const uint64_t first = step_info(cluster, step_leader(cluster)).term_start_index;
    step_require(cluster, step_info(cluster, hung).applied >= first, "the node has applied an entry of the new term");
    step_begin_snapshot(cluster, hung, &snapshot);
    sim_cluster_run(cluster, 2 * SECOND);
    step_require(cluster, step_info(cluster, hung).stored < first, "it has stored no such entry");
    sim_node_crash(node);
    node->disk.holds_write = NULL;
    sim_node_start(node);
    sim_cluster_expect(cluster, sim_cluster_is_converged, NULL, 10 * SECOND, "convergence", "the node starts again");
    sim_workload_start(&cluster->workload);
}

static bool is_down(struct sim_cluster *cluster, void *node)
{
    return cluster->nodes[*(const unsigned *)node].state == SIM_NODE_DOWN;
}

/* A node can't record a clean stop while it writes its term, so it waits for that write. */
static void hung_stop(struct sim_cluster *cluster)
{
    unsigned hung = step_follower(cluster);
    struct sim_node *node = &cluster->nodes[hung];

    sim_workload_stop(&cluster->workload);
    node->disk.holds_write = state_writes_cb;
    change_leader(cluster, hung);
    node->group->process->leaving = PROCESS_MUST_LEAVE; /* as SIGTERM does */
    sim_cluster_run(cluster, 500 * MS);
    step_require(cluster, node->state == SIM_NODE_UP, "the stop waits for the write of the term");
    node->disk.holds_write = NULL;
    sim_cluster_expect(cluster, is_down, &hung, 200 * MS, "liveness", "the node stops once its term is durable");
    sim_node_start(node);
    sim_workload_start(&cluster->workload);
}

const struct sim_scenario sim_scenarios_hung_disks[] = {
    {"hung-follower", "a follower's disk hangs through a change of leader, and comes back", 3, 0, hung_follower},
    {"hung-vote", "a vote that is not durable elects nobody", 3, 0, hung_vote},
    {"hung-term", "a node crashes while it can't store its new term", 3, 0, hung_term},
    {"hung-stop", "a node is told to stop while it can't store its new term", 3, 0, hung_stop},
    {0},
};
