/* Damaged files. Most scenarios here let two nodes acknowledge a write while the third is down, and damage one of the
 * two copies. If the damaged node and the third one then elect a leader, the write is lost. */
#include <string.h>

#include "consensus/repair/damage.h"
#include "tests/sim/scenarios/steps.h"
#include "tests/sim/sim_damage.h"
#include "tests/sim/sim_fault.h"
#include "tests/sim/sim_file.h"
#include "tests/sim/sim_members.h"

#define VALUE_BYTES 600u
/* Both checkpoints have the last write by then. */
#define CHECKPOINTED_US (2500u * MS)

static const char filler[40 * KIB] = {1};

struct trio {
    struct sim_node *intact, *hit, *away;
};

static struct replica_damage_info damage_of(const struct sim_node *node)
{
    struct replica_damage_info info = {0};

    if (node->state == SIM_NODE_UP) {
        replica_damage_info(node->replica, &info);
    }
    return info;
}

/* A value that can be found in the log, by its letter. */
static void write_value(struct sim_cluster *cluster, char letter)
{
    char value[VALUE_BYTES], key[] = {'v', letter, '\0'};

    memset(value, letter, sizeof value);
    step_require(cluster, step_try_set(cluster, key, value, sizeof value), "a write succeeds");
}

static struct sim_place place_of(struct sim_cluster *cluster, struct sim_node *node, char letter)
{
    struct sim_place place = {node->disk.files, 0};

    step_require(cluster, sim_damage_find(node, (uint8_t)letter, VALUE_BYTES, &place), "the value is in the log");
    return place;
}

static void flip_value(struct sim_cluster *cluster, struct sim_node *node, char letter)
{
    const struct sim_place place = place_of(cluster, node, letter);

    sim_damage_flip(node, &place);
}

/* From the block with that value on. */
static void zero_end(struct sim_cluster *cluster, struct sim_node *node, char letter)
{
    const struct sim_place place = place_of(cluster, node, letter);

    sim_damage_zero(node, place.file, place.offset / ENV_BLOCK * ENV_BLOCK, UINT64_MAX);
}

static bool is_repaired(struct sim_cluster *cluster, void *unused)
{
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        if (cluster->nodes[i].state != SIM_NODE_UP || damage_of(&cluster->nodes[i]).state != REPAIR_NONE) {
            return false;
        }
    }
    return sim_cluster_has_leader(cluster, unused) && sim_cluster_is_converged(cluster, unused);
}

static void expect_repaired(struct sim_cluster *cluster)
{
    sim_cluster_expect(cluster, is_repaired, NULL, 20 * SECOND, "repair", "all nodes are repaired");
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        for (const struct sim_file *file = cluster->nodes[i].disk.files; file != NULL; file = file->next) {
            step_require(cluster, strncmp(file->name, "damaged-", 8) != 0, "the damaged files are removed");
        }
    }
}

/* No snapshots, and no clients but the scenario. */
static void calm_down(struct sim_cluster *cluster, uint64_t scrub_rate)
{
    step_configure_snapshots(cluster, &(struct replica_snapshot_config){.scrub_rate = scrub_rate});
    sim_workload_stop(&cluster->workload);
    sim_cluster_run(cluster, SECOND);
    sim_cluster_expect(cluster, sim_cluster_is_converged, NULL, 5 * SECOND, "convergence", "nodes are equal");
}

static struct trio write_without_one(struct sim_cluster *cluster)
{
    calm_down(cluster, 0);
    const unsigned leader = step_leader(cluster);
    const struct trio trio = {&cluster->nodes[leader], &cluster->nodes[(leader + 1) % 3],
                              &cluster->nodes[(leader + 2) % 3]};
    sim_node_crash(trio.away);
    for (int letter = 'A'; letter < 'Q'; letter++) { /* so that the damage leaves more than the third node has */
        write_value(cluster, (char)letter);
    }
    sim_cluster_run(cluster, 200 * MS); /* after the idle mark the next entry is in another block */
    write_value(cluster, 'Q');
    return trio;
}

static void expect_wait_for_intact(struct sim_cluster *cluster, const struct trio *trio)
{
    sim_node_start(trio->away);
    sim_cluster_run(cluster, 4 * SECOND);
    const struct replica_damage_info damage = damage_of(trio->hit);
    step_require(cluster, sim_cluster_leader(cluster) < 0, "no leader is elected without the intact copy");
    step_require(cluster,
                 damage.state == REPAIR_WAITING && damage.n_absent == 1 && damage.absent[0] == trio->intact->id,
                 "the damaged node names the node that it waits for");
    sim_node_start(trio->intact);
    expect_repaired(cluster);
}

/* The node knows how long its log was. A crash during the repair must not make it forget that. */
static void lost_block(struct sim_cluster *cluster)
{
    const struct trio trio = write_without_one(cluster);

    sim_node_stop(trio.hit);
    sim_node_stop(trio.intact);
    zero_end(cluster, trio.hit, 'Q');
    sim_node_start(trio.hit);
    sim_cluster_run(cluster, 200 * MS);
    sim_node_crash(trio.hit);
    sim_node_start(trio.hit);
    step_require(cluster, damage_of(trio.hit).floor.index != UINT64_MAX, "a clean stop has recorded the last entry");
    expect_wait_for_intact(cluster, &trio);
}

static void lost_end(struct sim_cluster *cluster)
{
    const struct trio trio = write_without_one(cluster);

    write_value(cluster, 'R'); /* of this one, not even the head is left */
    sim_cluster_run(cluster, CHECKPOINTED_US);
    sim_node_crash(trio.hit);
    sim_node_crash(trio.intact);
    zero_end(cluster, trio.hit, 'Q');
    sim_node_start(trio.hit);
    expect_wait_for_intact(cluster, &trio);
}

/* Neither a mark nor a checkpoint covers the write yet. Once the intact node is back, the two are a majority. */
static void last_write(struct sim_cluster *cluster)
{
    const struct trio trio = write_without_one(cluster);

    sim_node_crash(trio.hit);
    sim_node_crash(trio.intact);
    flip_value(cluster, trio.hit, 'Q');
    sim_node_start(trio.hit);
    sim_node_start(trio.away);
    sim_cluster_run(cluster, 3 * SECOND);
    step_require(cluster, sim_cluster_leader(cluster) < 0, "no leader is elected without the intact copy");
    sim_node_crash(trio.away);
    sim_node_start(trio.intact);
    sim_cluster_expect(cluster, sim_cluster_has_leader, NULL, 5 * SECOND, "repair", "two nodes elect a leader");
}

static void crash_all(struct sim_cluster *cluster)
{
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        sim_node_crash(&cluster->nodes[i]);
    }
}

/* Both followers crash, and lose the ends of their logs. The leader's log begins after a snapshot. */
static struct sim_node *lose_two_ends(struct sim_cluster *cluster, bool leader_crashes)
{
    calm_down(cluster, 0);
    struct sim_node *leader = &cluster->nodes[step_leader(cluster)];
    write_value(cluster, 'A');
    for (unsigned i = 0; i < 3; i++) {
        step_set(cluster, "filler", filler, sizeof filler);
        step_take_snapshot(cluster, leader->position);
    }
    write_value(cluster, 'B');
    sim_cluster_run(cluster, CHECKPOINTED_US);
    for (struct sim_node *node = cluster->nodes; node < cluster->nodes + cluster->n_nodes; node++) {
        if (node != leader || leader_crashes) {
            sim_node_crash(node);
        }
        if (node != leader) {
            zero_end(cluster, node, 'A');
        }
    }
    if (!leader_crashes && cluster->world->seed % 2 == 0) { /* a crash after it has stepped down does no harm */
        sim_cluster_run(cluster, 3 * SECOND);
        sim_node_crash(leader);
    }
    sim_cluster_start_all(cluster);
    return leader;
}

static void two_ends(struct sim_cluster *cluster)
{
    (void)lose_two_ends(cluster, false);
    expect_repaired(cluster);
}

static void unknown_end(struct sim_cluster *cluster)
{
    const struct sim_node *intact = lose_two_ends(cluster, true);

    sim_cluster_run(cluster, 20 * SECOND);
    step_require(cluster, sim_cluster_leader(cluster) < 0, "no leader is elected");
    for (const struct sim_node *node = cluster->nodes; node < cluster->nodes + cluster->n_nodes; node++) {
        const struct replica_damage_info damage = damage_of(node);
        step_require(cluster,
                     node == intact || (damage.state == REPAIR_STUCK && damage.missing_last == 0 &&
                                        damage.missing_first == step_info(cluster, intact->position).last + 1),
                     "the damaged nodes have fetched all that the intact one has");
    }
    sim_damage_check_outage(cluster);
}

/* The values A, B and C, each in a term of its own. */
static void write_in_three_terms(struct sim_cluster *cluster)
{
    calm_down(cluster, 0);
    for (int letter = 'A'; letter <= 'C'; letter++) {
        write_value(cluster, (char)letter);
        step_transfer(cluster, step_follower(cluster));
    }
    write_value(cluster, 'D');
    sim_cluster_run(cluster, 300 * MS);
    crash_all(cluster);
}

static void every_log(struct sim_cluster *cluster)
{
    write_in_three_terms(cluster);
    for (unsigned i = 0; i < 3; i++) {
        flip_value(cluster, &cluster->nodes[i], (char)('A' + i));
    }
    sim_cluster_start_all(cluster);
    expect_repaired(cluster);
}

static void no_copy(struct sim_cluster *cluster)
{
    write_in_three_terms(cluster);
    for (unsigned i = 0; i < 3; i++) {
        flip_value(cluster, &cluster->nodes[i], 'B');
    }
    sim_cluster_start_all(cluster);
    sim_cluster_run(cluster, 5 * SECOND);
    const struct replica_damage_info damage = damage_of(&cluster->nodes[0]);
    step_require(cluster, sim_cluster_leader(cluster) < 0, "no leader is elected");
    step_require(cluster, damage.missing_first != 0 && damage.missing_last == damage.missing_first,
                 "one entry is named");
    sim_damage_check_outage(cluster);
}

static void covered(struct sim_cluster *cluster)
{
    calm_down(cluster, 0);
    struct sim_node *node = &cluster->nodes[step_follower(cluster)];
    write_value(cluster, 'A');
    write_value(cluster, 'B');
    sim_cluster_run(cluster, 100 * MS);
    step_configure_snapshots(cluster, &(struct replica_snapshot_config){.keep_bytes = UINT64_MAX});
    step_take_snapshot(cluster, node->position);
    write_value(cluster, 'C');
    sim_cluster_run(cluster, 100 * MS);
    const struct replica_info before = step_info(cluster, node->position);
    crash_all(cluster);
    flip_value(cluster, node, 'A');
    sim_node_start(node);
    sim_cluster_run(cluster, SECOND);
    const struct replica_info after = step_info(cluster, node->position);
    step_require(cluster, damage_of(node).found == 1 && damage_of(node).state == REPAIR_NONE, "it needs no peer");
    step_require(cluster, after.last == before.last, "it has all its entries");
}

/* Only a node that can never be elected has a snapshot left. */
static void only_snapshot(struct sim_cluster *cluster)
{
    calm_down(cluster, 0);
    for (unsigned i = 0; i < 3; i++) {
        step_take_snapshot(cluster, i);
    }
    write_value(cluster, 'A');
    sim_cluster_run(cluster, CHECKPOINTED_US);
    sim_node_stop(&cluster->nodes[1]);
    sim_node_stop(&cluster->nodes[2]);
    sim_node_crash(&cluster->nodes[0]);
    sim_damage_delete(&cluster->nodes[0], "checkpoint-");
    for (unsigned i = 1; i < 3; i++) {
        sim_damage_delete(&cluster->nodes[i], "snapshot-");
        sim_damage_delete(&cluster->nodes[i], "wal-");
    }
    sim_cluster_start_all(cluster);
    expect_repaired(cluster);
}

static bool has_three_voters(struct sim_cluster *cluster, void *unused)
{
    const struct replica_info info = step_info(cluster, 0);
    const unsigned next =
        info.n_servers > 0 && !info.servers[info.n_servers - 1].voter ? info.n_servers - 1 : info.n_servers;

    (void)unused;
    if (next < 3) {
        (void)sim_members_change(cluster, next < info.n_servers ? REPLICA_PROMOTE : REPLICA_ADD_LEARNER, next);
    }
    return next == 3 && info.configuration_committed;
}

/* What is left of the founder's log says that it is the only voter. */
static void old_members(struct sim_cluster *cluster)
{
    struct sim_node *founder = &cluster->nodes[0];

    calm_down(cluster, 0);
    write_value(cluster, 'A');
    sim_cluster_expect(cluster, has_three_voters, NULL, 10 * SECOND, "membership", "the cluster grows");
    write_value(cluster, 'B');
    crash_all(cluster);
    flip_value(cluster, founder, 'A');
    sim_node_start(founder);
    sim_cluster_run(cluster, 2 * SECOND);
    step_require(cluster, step_info(cluster, 0).n_servers == 1, "the node has lost the other members");
    step_require(cluster, step_info(cluster, 0).role != REPLICA_LEADER, "it does not lead");
    sim_cluster_start_all(cluster);
    expect_repaired(cluster);
}

static bool has_found_damage(struct sim_cluster *cluster, void *node)
{
    (void)cluster;
    return damage_of(node).found > 0;
}

/* The scrubber finds each kind of damage on nodes that run. After the repair a crash finds none. */
static void healing(struct sim_cluster *cluster)
{
    calm_down(cluster, 64u << 20);
    for (unsigned round = 0; round < 5 && !cluster->world->violated; round++) {
        struct sim_node *node = &cluster->nodes[round % 2 == 0 ? step_leader(cluster) : step_follower(cluster)];
        static const char *const prefixes[] = {"wal-", "snapshot-", "checkpoint-", "state"};
        write_value(cluster, (char)('A' + round));
        step_set(cluster, "filler", filler, ENV_BLOCK); /* the last block is written again with the next entry */
        sim_cluster_run(cluster, 100 * MS);
        step_take_snapshot(cluster, node->position);
        const unsigned lives = node->lives;
        if (round == 0) {
            flip_value(cluster, node, 'A');
        } else {
            sim_damage_delete(node, prefixes[round - 1]);
        }
        sim_cluster_expect(cluster, has_found_damage, node, 12 * SECOND, "repair", "the scrubber finds the damage");
        sim_cluster_run(cluster, CHECKPOINTED_US);
        expect_repaired(cluster);
        step_require(cluster, node->lives == lives, "the node has not stopped");
        sim_node_crash(node);
        node->damaged = false;
        sim_node_start(node);
        expect_repaired(cluster);
    }
}

/* The leader finds the damage when a follower needs the entry. */
static void needed_entry(struct sim_cluster *cluster)
{
    const struct trio trio = write_without_one(cluster);

    for (unsigned i = 0; i < 3; i++) { /* until the values have left the memory */
        step_set(cluster, "filler", filler, sizeof filler);
    }
    flip_value(cluster, trio.intact, 'B');
    flip_value(cluster, trio.hit, 'D');
    sim_node_start(trio.away);
    expect_repaired(cluster);
    step_require(cluster, damage_of(trio.intact).found == 1 && trio.intact->lives == 1,
                 "the leader heals, and runs on");
}

static bool serves_again(struct sim_cluster *cluster, void *unused)
{
    sim_cluster_start_all(cluster); /* as a supervisor does */
    return is_repaired(cluster, unused);
}

static void at_random(struct sim_cluster *cluster)
{
    static const uint64_t sizes[] = {0, 16 * KIB, 64 * KIB}, keeps[] = {0, 16 * KIB, UINT64_MAX};
    struct sim_random *random = &cluster->random;
    struct sim_faults faults;

    step_configure_snapshots(
        cluster, &(struct replica_snapshot_config){.log_bytes = sizes[sim_random_below(random, 3)],
                                                   .keep_bytes = keeps[sim_random_below(random, 3)],
                                                   .scrub_rate = sim_random_chance(random, 700000) ? 8u << 20 : 0});
    sim_faults_init(&faults, cluster);
    sim_faults_damage_all(&faults);
    sim_faults_start(&faults);
    sim_cluster_run(cluster, 12 * SECOND);
    sim_faults_stop(&faults);
    sim_cluster_end_faults(cluster);
    sim_workload_stop(&cluster->workload);
    if (!sim_cluster_run_until(cluster, serves_again, NULL, 30 * SECOND) && !cluster->world->violated) {
        step_require(cluster, sim_cluster_leader(cluster) < 0, "a leader repairs all nodes");
        sim_damage_check_outage(cluster);
    }
}

const struct sim_scenario sim_scenarios_damage[] = {
    {"damage-lost-block", "a log loses its last block after a clean stop: the cluster waits for the intact copy", 3, 0,
     lost_block},
    {"damage-lost-end", "the same after a crash, when the node can't tell how much is lost", 3, 0, lost_end},
    {"damage-last-write", "a bit flips in the last write before a crash: that is no torn tail", 3, 0, last_write},
    {"damage-two-ends", "both followers lose the ends of their logs: the leader knows where its term ended", 3, 0,
     two_ends},
    {"damage-unknown-end", "the leader has crashed, too: the cluster stays down, with all that is left", 3, 0,
     unknown_end},
    {"damage-every-log", "a bit flips in each log: the nodes fetch entries from each other", 3, 0, every_log},
    {"damage-no-copy", "the same entry is damaged everywhere: the cluster stays down, and names it", 3, 0, no_copy},
    {"damage-covered", "a damaged entry that the snapshot covers needs no peer", 3, 0, covered},
    {"damage-only-snapshot", "only a node that can't be elected has a snapshot left", 3, 0, only_snapshot},
    {"damage-old-members", "a founder loses the entries that added the others: it does not lead", 1, 2, old_members},
    {"damage-healing", "the scrubber finds damaged files, and running nodes write them anew", 3, 0, healing},
    {"damage-needed-entry", "a leader can't read an entry that a follower needs: it sends a snapshot", 3, 0,
     needed_entry},
    {"damage-random", "all kinds of damage on all nodes, beside other faults", 3, 0, at_random},
    {"damage-random-five", "the same with five nodes", 5, 0, at_random},
    {0},
};
