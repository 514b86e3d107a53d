/* An entry that ends the nodes that apply it (consensus/integrity/stall.h), or that they decline since it would
 * (consensus/entries/declined.h). */
#include "consensus/integrity/stall.h"

#include "tests/sim/scenarios/steps.h"

static bool has_death(struct sim_cluster *cluster, void *unused)
{
    bool has = false;

    (void)unused;
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        has = has || cluster->nodes[i].dies;
    }
    return has;
}

static void restart(struct sim_node *node)
{
    sim_node_crash(node);
    sim_node_start(node);
}

/* Restart the nodes that die, until none has for some seconds. Returns the number of deaths. */
static unsigned supervise(struct sim_cluster *cluster)
{
    unsigned deaths = 0;

    while (deaths < 20 && sim_cluster_run_until(cluster, has_death, NULL, 6 * SECOND)) {
        for (unsigned i = 0; i < cluster->n_nodes; i++) {
            if (cluster->nodes[i].dies) {
                restart(&cluster->nodes[i]);
                deaths++;
            }
        }
    }
    return deaths;
}

/* The nodes from `first` on die of the first entry with commands from `index` on, unless it is dropped. */
static void poison(struct sim_cluster *cluster, unsigned first, uint64_t index)
{
    for (unsigned i = first; i < cluster->n_nodes; i++) {
        cluster->nodes[i].fatal_index = index;
    }
}

static uint64_t next_index(struct sim_cluster *cluster)
{
    return step_info(cluster, step_leader(cluster)).last + 1;
}

static struct sim_node *stuck_leader(struct sim_cluster *cluster)
{
    for (struct sim_node *node = cluster->nodes; node < cluster->nodes + cluster->n_nodes; node++) {
        if (node->state == SIM_NODE_UP && replica_is_stuck(node->replica)) {
            return node;
        }
    }
    return NULL;
}

static bool drop(struct sim_cluster *cluster, bool accepts_loss)
{
    struct sim_node *leader = stuck_leader(cluster);
    char why[REPLICA_WHY_MAX];

    step_require(cluster, leader != NULL, "a stalled node leads");
    return leader != NULL && replica_drop(leader->replica, leader->mark.fatal.index, accepts_loss, why) != 0;
}

/* One node of three can apply the entry. It gets the leadership, and the others its snapshot. */
static void stall_peer(struct sim_cluster *cluster)
{
    poison(cluster, 1, next_index(cluster));
    const unsigned deaths = supervise(cluster);
    step_require(cluster, deaths > 0 && deaths <= 4, "no node dies more than twice");
    step_expect_write(cluster, 10 * SECOND, "writes go on");
}

/* The leader crashes at some time after it has proposed the drop, which is then committed or lost. */
static void stall_drop(struct sim_cluster *cluster)
{
    poison(cluster, 0, next_index(cluster));
    step_require(cluster, supervise(cluster) == 6, "each node dies twice");
    struct sim_node *leader = stuck_leader(cluster);
    if (!drop(cluster, false)) {
        step_require(cluster, false, "the drop is proposed");
        return;
    }
    sim_cluster_run(cluster, sim_random_below(&leader->random, 2 * (uint64_t)cluster->election_timeout_us / 10));
    restart(leader);
    (void)supervise(cluster);
    step_require(cluster, stuck_leader(cluster) == NULL || drop(cluster, false), "a lost drop can be repeated");
    step_expect_write(cluster, 10 * SECOND, "writes go on");
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        restart(&cluster->nodes[i]);
    }
    step_require(cluster, supervise(cluster) == 0, "a replay leaves the dropped requests out");
}

/* A member is down, and can't confirm the drop. When it returns, it gets the entry long before the drop. */
static void stall_absent(struct sim_cluster *cluster)
{
    struct sim_node *absent = &cluster->nodes[step_follower(cluster)];

    sim_node_crash(absent);
    poison(cluster, 0, next_index(cluster));
    (void)supervise(cluster);
    step_require(cluster, !drop(cluster, false), "a drop needs all members");
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        cluster->nodes[i].mark.reached.records = 1; /* as if the first death had come one request later */
    }
    const struct sim_node *leader = stuck_leader(cluster);
    step_require(cluster, drop(cluster, true), "unless the operator accepts the risk");
    step_require(cluster, leader != NULL && replica_records_kept(leader->replica, leader->mark.fatal.index) == 1,
                 "also that drop keeps what is known to be applied");
    step_expect_write(cluster, 10 * SECOND, "writes go on");
    sim_node_start(absent);
    step_require(cluster, supervise(cluster) == 0, "the late member leaves the dropped requests out");
}

static bool other_is_elected(struct sim_cluster *cluster, void *position)
{
    unsigned *leader = position;

    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        if (i != *leader && step_info(cluster, i).role == REPLICA_LEADER) {
            *leader = i;
            return true;
        }
    }
    return false;
}

/* Cut the nodes with a bit in `side` off from the others, and open all other links. */
static void split(struct sim_cluster *cluster, unsigned side)
{
    for (unsigned a = 0; a < cluster->n_nodes; a++) {
        for (unsigned b = 0; b < a; b++) {
            step_block_pair(cluster, a, b, (side >> a & 1) != (side >> b & 1));
        }
    }
}

/* Only the leader has the drop when a member restarts with a mended program. The next leader reaches only that member,
 * so the first one may still return and commit the drop. */
static void retry_beside_drop(struct sim_cluster *cluster, bool loses_power)
{
    poison(cluster, 0, next_index(cluster));
    (void)supervise(cluster);
    const struct sim_node *first = stuck_leader(cluster);
    unsigned leader = first != NULL ? first->position : 0;
    struct sim_node *mended = &cluster->nodes[(leader + 1) % cluster->n_nodes];

    split(cluster, 1u << leader);
    step_require(cluster, drop(cluster, false), "the drop is proposed");
    mended->fatal_index = 0;
    mended->has_lost_mark = loses_power;
    restart(mended);
    step_require(cluster, sim_cluster_run_until(cluster, other_is_elected, &leader, 20 * SECOND), "an election");
    split(cluster, 1u << leader | 1u << mended->position);
    (void)supervise(cluster);
    split(cluster, 0);
    step_expect_write(cluster, 20 * SECOND, "writes go on");
}

static void stall_retry(struct sim_cluster *cluster)
{
    retry_beside_drop(cluster, false);
}

static void stall_power_cut(struct sim_cluster *cluster)
{
    retry_beside_drop(cluster, true);
}

/* A member that has stalled at an earlier entry confirms no drop: with a snapshot it may get through the later one. */
static void stall_earlier(struct sim_cluster *cluster)
{
    struct sim_node *early = &cluster->nodes[step_follower(cluster)];
    const uint64_t index = next_index(cluster);
    char why[REPLICA_WHY_MAX];

    sim_node_crash(early);
    poison(cluster, 0, index + 10);
    early->fatal_index = index;
    (void)supervise(cluster);
    struct sim_node *leader = stuck_leader(cluster);
    step_require(cluster, leader != NULL, "a stalled node leads");
    sim_node_start(early);
    for (unsigned ms = 0; ms < 3000 && leader != NULL && !cluster->world->violated; ms++) {
        sim_cluster_run(cluster, MS);
        if (early->dies) {
            restart(early);
        }
        step_require(cluster, replica_drop(leader->replica, leader->mark.fatal.index, false, why) == 0, "no drop");
    }
    step_expect_write(cluster, 10 * SECOND, "writes go on");
}

#define DECLINED_BYTES ((size_t)40 * KIB)

static bool has_installed(struct sim_cluster *cluster, void *position)
{
    return step_info(cluster, *(unsigned *)position).snapshot_installs > 0;
}

/* Restarts a follower that will decline large entries, and writes one. Returns the follower's position. */
static unsigned decline(struct sim_cluster *cluster, bool stores)
{
    static const char value[DECLINED_BYTES];
    const unsigned small = step_follower(cluster);
    struct sim_node *node = &cluster->nodes[small];

    *(stores ? &node->declines_to_apply : &node->declines_to_store) = DECLINED_BYTES;
    restart(node);
    step_expect_write(cluster, 10 * SECOND, "writes go on");
    step_set(cluster, "large", value, sizeof value);
    return small;
}

static void decline_until_snapshot(struct sim_cluster *cluster, bool stores)
{
    unsigned small = decline(cluster, stores);

    step_require(cluster, sim_cluster_run_until(cluster, has_installed, &small, 20 * SECOND), "it gets a snapshot");
    sim_node_crash(&cluster->nodes[step_leader(cluster)]);
    step_expect_write(cluster, 20 * SECOND, "it is part of a majority again");
}

static void declined_store(struct sim_cluster *cluster)
{
    decline_until_snapshot(cluster, false);
}

static void declined_apply(struct sim_cluster *cluster)
{
    decline_until_snapshot(cluster, true);
}

/* The follower has not applied the entry when the leader crashes. It may win the election, or ask the next leader. */
static void declined_election(struct sim_cluster *cluster)
{
    (void)decline(cluster, true);
    sim_node_crash(&cluster->nodes[step_leader(cluster)]);
    step_expect_write(cluster, 20 * SECOND, "writes go on");
}

/* Restarts all nodes. Those from `first` on have too little memory for their logs, and each stops at another entry. */
static void shrink(struct sim_cluster *cluster, unsigned first)
{
    static const char zeros[DECLINED_BYTES]; /* the datasets become larger than a snapshot, so dropping one helps */

    step_set(cluster, "first", zeros, sizeof zeros);
    step_set(cluster, "second", zeros, sizeof zeros);
    const uint64_t least = next_index(cluster);
    sim_cluster_run(cluster, SECOND);
    const uint64_t range = (next_index(cluster) - least) / 2 + 1;

    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        struct sim_node *node = &cluster->nodes[i];
        node->full_at_index = i >= first ? least + sim_random_below(&node->random, range) : 0;
        restart(node);
    }
}

static void enlarge(struct sim_cluster *cluster)
{
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        cluster->nodes[i].full_at_index = 0;
    }
}

static bool lacks_dataset(struct sim_cluster *cluster, void *position)
{
    return replica_lacks_dataset(cluster->nodes[*(unsigned *)position].replica);
}

/* Only one node can hold the data. It gets the leadership, and the others drop their data before they fetch. */
static void outgrown_two(struct sim_cluster *cluster)
{
    unsigned small = 1;

    shrink(cluster, 1);
    step_require(cluster, sim_cluster_run_until(cluster, lacks_dataset, &small, 20 * SECOND), "it makes room");
    step_expect_write(cluster, 20 * SECOND, "writes go on");
    enlarge(cluster);
}

/* The leader crashes when only the voter without data has its last entries. So no other one can win the election. */
static void outgrown_longest_log(struct sim_cluster *cluster)
{
    unsigned small = 2;

    shrink(cluster, small);
    step_require(cluster, sim_cluster_run_until(cluster, lacks_dataset, &small, 20 * SECOND), "it makes room");
    step_expect_write(cluster, 20 * SECOND, "writes go on");
    const unsigned leader = step_leader(cluster);
    split(cluster, 1u << leader | 1u << small);
    step_expect_write(cluster, 20 * SECOND, "a voter without data stores entries");
    sim_node_crash(&cluster->nodes[leader]);
    split(cluster, 0);
    step_expect_write(cluster, 20 * SECOND, "it passes its log and the leadership on");
    sim_node_start(&cluster->nodes[leader]);
    enlarge(cluster);
}

static bool has_stuck_leader(struct sim_cluster *cluster, void *unused)
{
    (void)unused;
    return stuck_leader(cluster) != NULL;
}

/* No node can hold the data, until all get more memory while they run. */
static void outgrown_all(struct sim_cluster *cluster)
{
    shrink(cluster, 0);
    step_require(cluster, sim_cluster_run_until(cluster, has_stuck_leader, NULL, 20 * SECOND), "requests are refused");
    step_require(cluster, !drop(cluster, true), "acknowledged entries can't be dropped");
    sim_cluster_run(cluster, sim_random_below(&cluster->nodes[0].random, 5 * SECOND));
    enlarge(cluster);
    step_expect_write(cluster, 20 * SECOND, "writes go on");
}

const struct sim_scenario sim_scenarios_stall[] = {
    {"stall-peer", "an entry ends two nodes of three, which get past it with a snapshot", 3, 0, stall_peer},
    {"stall-drop", "an entry ends all nodes and is dropped, while the leader crashes", 3, 0, stall_drop},
    {"stall-absent", "an entry is dropped while a member is down", 3, 0, stall_absent},
    {"stall-retry", "a member could apply the entry while the fate of its drop is open", 5, 0, stall_retry},
    {"stall-power-cut", "as stall-retry, after a power cut of that member", 5, 0, stall_power_cut},
    {"stall-earlier", "a member stalls at an earlier entry than the others", 3, 0, stall_earlier},
    {"declined-store", "a follower has no memory to store an entry, and gets a snapshot", 3, 0, declined_store},
    {"declined-apply", "a follower has no memory to apply an entry, and gets a snapshot", 3, 0, declined_apply},
    {"declined-election", "the leader crashes while a follower declines an entry", 3, 0, declined_election},
    {"outgrown-two", "two voters of three restart with too little memory for the data", 3, 0, outgrown_two},
    {"outgrown-longest-log", "a voter without data has the longest log", 3, 0, outgrown_longest_log},
    {"outgrown-all", "all voters restart with too little memory, and later get more", 3, 0, outgrown_all},
    {0},
};
