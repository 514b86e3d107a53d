#include "tests/sim/scenarios/install_steps.h"

#include <inttypes.h>

#include "tests/sim/sim_members.h"

struct wanted {
    enum replica_change_kind kind;
    unsigned node;
};

/* The leader accepts the change. Called until it does. */
static bool is_accepted(struct sim_cluster *cluster, void *arg)
{
    const struct wanted *w = arg;

    return sim_members_change(cluster, w->kind, w->node) == REPLICA_OK;
}

static bool is_done(struct sim_cluster *cluster, void *unused)
{
    const int leader = sim_cluster_leader(cluster);

    (void)unused;
    return leader >= 0 && !replica_change_pending(cluster->nodes[leader].replica);
}

static bool expect_change(struct sim_cluster *cluster, enum replica_change_kind kind, unsigned node)
{
    struct wanted w = {kind, node};

    return sim_cluster_expect(cluster, is_accepted, &w, 10 * SECOND, "membership", "the leader accepts a change") &&
           sim_cluster_expect(cluster, is_done, NULL, 5 * SECOND, "membership", "a change is committed");
}

/* Transfer leadership to `node`, a voter. */
static bool expect_leads(struct sim_cluster *cluster, unsigned node)
{
    for (unsigned i = 0; i < 10 && !cluster->world->violated; i++) {
        const unsigned leader = step_leader(cluster);

        if (leader == node) {
            return true;
        }
        sim_node_transfer(&cluster->nodes[leader], node + 1);
        if (sim_cluster_run_until(cluster, step_leads, &node, 2 * SECOND)) {
            return true;
        }
    }
    sim_world_violation(cluster->world, "membership", "node %u never became the leader", node + 1);
    return false;
}

static bool expect_removed(struct sim_cluster *cluster, unsigned node, unsigned heir)
{
    return (step_leader(cluster) != node || expect_leads(cluster, heir)) &&
           expect_change(cluster, REPLICA_REMOVE, node);
}

static void member_add(struct sim_cluster *cluster)
{
    if (expect_change(cluster, REPLICA_ADD_LEARNER, 3) && expect_change(cluster, REPLICA_PROMOTE, 3)) {
        sim_cluster_run(cluster, 200 * MS);
        sim_node_crash(&cluster->nodes[step_leader(cluster) == 0 ? 1 : 0]);
        step_expect_write(cluster, 5 * SECOND, "three of four nodes accept writes");
        expect_change(cluster, REPLICA_READDRESS, 3);
        expect_change(cluster, REPLICA_DEMOTE, 3);
        step_expect_write(cluster, 5 * SECOND, "two of three nodes accept writes");
    }
}

/* All others meet the new copy of a node, as the links between nodes report it. */
static void meet_copy(struct sim_cluster *cluster, unsigned node)
{
    for (unsigned i = 0; i < 3; i++) {
        if (i != node && cluster->nodes[i].replica != NULL) {
            replica_peer_renewed(cluster->nodes[i].replica, node + 1);
        }
    }
}

/* The node gets an empty copy: it has forgotten its votes and all that it has confirmed. */
static void member_copy(struct sim_cluster *cluster)
{
    const unsigned leader = step_leader(cluster), lost = (leader + 1) % 3, heir = (leader + 2) % 3;
    struct sim_node *node = &cluster->nodes[lost];

    if (!expect_change(cluster, REPLICA_DEMOTE, lost)) {
        return;
    }
    sim_node_crash(node);
    sim_disk_wipe(&node->disk);
    node->config.replica.join = true;
    node->config.replica.n_servers = 0;
    meet_copy(cluster, lost);
    step_block_pair(cluster, lost, heir, true);
    sim_node_start(node);
    sim_cluster_run(cluster, 1 * SECOND);
    step_require(cluster, sim_members_change(cluster, REPLICA_PROMOTE, lost) != REPLICA_OK,
                 "a leader that takes the new copy for the old one gives it no vote");
    if (!expect_leads(cluster, heir)) {
        return;
    }
    meet_copy(cluster, lost); /* this leader has heard nothing from the old copy */
    step_block_pair(cluster, lost, heir, false);
    if (expect_change(cluster, REPLICA_PROMOTE, lost)) {
        sim_node_crash(&cluster->nodes[leader]);
        step_expect_write(cluster, 5 * SECOND, "the new copy counts for a majority");
    }
}

/* A node comes back without its data, and under its old id. Together with a node that was down it would elect a leader
 * without the newest writes. The links between nodes tell it that others remember its data. */
static void member_empty(struct sim_cluster *cluster)
{
    const unsigned leader = step_leader(cluster), lost = (leader + 1) % 3, behind = (leader + 2) % 3;

    sim_node_crash(&cluster->nodes[behind]);
    step_set(cluster, "newest", "value", 5);
    sim_node_crash(&cluster->nodes[lost]);
    sim_node_crash(&cluster->nodes[leader]);
    sim_disk_wipe(&cluster->nodes[lost].disk);
    cluster->nodes[lost].refused_by = leader + 1;
    sim_node_start(&cluster->nodes[lost]);
    sim_node_start(&cluster->nodes[behind]);
    sim_cluster_run(cluster, 3 * SECOND);
    step_require(cluster, step_info(cluster, behind).leader == 0 && step_info(cluster, lost).leader == 0,
                 "a node without its data helps nobody to lead");
    sim_node_start(&cluster->nodes[leader]);
    step_expect_write(cluster, 5 * SECOND, "the nodes that have their data elect a leader");
}

/* Most nodes come back empty while the one with the data is down, so nobody objects. One of them would found a cluster.
 */
static void member_init(struct sim_cluster *cluster)
{
    const unsigned leader = step_leader(cluster), eager = (leader + 1) % 3, patient = (leader + 2) % 3;

    step_set(cluster, "newest", "value", 5);
    for (unsigned i = 0; i < 3; i++) {
        sim_node_crash(&cluster->nodes[i]);
    }
    cluster->nodes[patient].config.waits_for_init = true;
    sim_disk_wipe(&cluster->nodes[eager].disk);
    sim_disk_wipe(&cluster->nodes[patient].disk);
    sim_node_start(&cluster->nodes[eager]);
    sim_node_start(&cluster->nodes[patient]);
    sim_cluster_run(cluster, 6 * SECOND);
    step_require(cluster, step_info(cluster, eager).last == 1 && step_info(cluster, patient).last == 1,
                 "a node that waits for `lockstep init` elects no empty node");
    sim_node_start(&cluster->nodes[leader]);
    sim_node_crash(&cluster->nodes[eager]);
    step_expect_write(cluster, 5 * SECOND, "it votes for a node that has data");
}

static void member_rolling(struct sim_cluster *cluster)
{
    for (unsigned i = 0; i < 3 && !cluster->world->violated; i++) {
        expect_change(cluster, REPLICA_ADD_LEARNER, i + 3);
        expect_change(cluster, REPLICA_PROMOTE, i + 3);
        expect_removed(cluster, i, i + 3);
        if (sim_random_chance(&cluster->random, 500000)) {
            sim_node_stop(&cluster->nodes[i]);
        }
        step_expect_write(cluster, 5 * SECOND, "writes go on after a node was replaced");
    }
    sim_cluster_run(cluster, 1 * SECOND);
}

static void expect_undisturbed(struct sim_cluster *cluster, uint64_t duration_us)
{
    const unsigned leader = step_leader(cluster);
    const uint64_t term = cluster->world->violated ? 0 : replica_term(cluster->nodes[leader].replica);

    sim_cluster_run(cluster, duration_us);
    if (!cluster->world->violated &&
        (sim_cluster_leader(cluster) != (int)leader || replica_term(cluster->nodes[leader].replica) != term)) {
        sim_world_violation(cluster->world, "membership", "a removed node disturbed the leader of term %" PRIu64, term);
    }
}

static bool knows_its_removal(struct sim_cluster *cluster, void *node)
{
    return replica_is_removed(cluster->nodes[*(const unsigned *)node].replica);
}

static void member_leader(struct sim_cluster *cluster)
{
    const unsigned old = step_leader(cluster);

    if (sim_members_change(cluster, REPLICA_REMOVE, old) == REPLICA_OK) {
        sim_world_violation(cluster->world, "membership", "a leader accepted its own removal");
        return;
    }
    unsigned removed = old;
    expect_removed(cluster, old, (old + 1) % 4);
    sim_cluster_expect(cluster, knows_its_removal, &removed, 1 * SECOND, "membership",
                       "a removed node learns of its removal");
    expect_undisturbed(cluster, 6 * SECOND);
    sim_node_crash(&cluster->nodes[old]);
    sim_node_start(&cluster->nodes[old]);
    expect_undisturbed(cluster, 6 * SECOND);
}

static void member_returns(struct sim_cluster *cluster)
{
    const unsigned gone = (step_leader(cluster) + 1) % 4;

    sim_cluster_isolate(cluster, gone, true, true);
    expect_change(cluster, REPLICA_REMOVE, gone);
    sim_cluster_run(cluster, 3 * SECOND);
    sim_cluster_isolate(cluster, gone, false, false);
    expect_undisturbed(cluster, 8 * SECOND);
}

/* Node 0 is down while nodes 3 and 4 are added and node 1 is removed. When node 0 returns, node 2 is down: node 0
 * knows none of the other voters. */
static void member_away(struct sim_cluster *cluster)
{
    if (step_leader(cluster) == 0 && !expect_leads(cluster, 1)) {
        return;
    }
    sim_node_stop(&cluster->nodes[0]);
    sim_world_cancel(cluster->world, &cluster->restarts[0]);
    for (unsigned node = 3; node < 5 && !cluster->world->violated; node++) {
        expect_change(cluster, REPLICA_ADD_LEARNER, node);
        expect_change(cluster, REPLICA_PROMOTE, node);
    }
    if (!expect_removed(cluster, 1, 3) || !expect_leads(cluster, 3)) {
        return;
    }
    sim_node_crash(&cluster->nodes[2]);
    sim_node_crash(&cluster->nodes[1]);
    sim_node_start(&cluster->nodes[0]); /* nodes 0, 3 and 4 are three of the four voters */
    step_expect_write(cluster, 5 * SECOND, "a voter that was away follows a leader it has never heard of");
    sim_node_crash(&cluster->nodes[step_leader(cluster)]);
    sim_cluster_run(cluster, 300 * MS);
    sim_node_start(&cluster->nodes[2]);
    step_expect_write(cluster, 5 * SECOND, "the same voter helps to elect another leader");
}

/* A node receives a committed change and an uncommitted one at the same time, and must roll back only the second. */
static void member_rollback(struct sim_cluster *cluster)
{
    step_configure_snapshots(cluster, &(struct replica_snapshot_config){0}); /* the node must get both changes as
                                                                              * entries */
    sim_workload_stop(&cluster->workload); /* so that both changes fit into one frame */
    sim_cluster_run(cluster, 2 * SECOND);
    for (unsigned round = 0; round < 2 && !cluster->world->violated; round++) {
        const unsigned leader = step_leader(cluster);
        const unsigned late = (leader + 1) % 5;

        sim_cluster_isolate(cluster, late, true, true);
        sim_net_break(&cluster->net, leader, late); /* so that no frame with the first change is in flight */
        sim_net_break(&cluster->net, late, leader);
        sim_cluster_run(cluster, 400 * MS);
        expect_change(cluster, REPLICA_ADD_LEARNER, 5 + round);
        sim_cluster_run(cluster, 50 * MS);
        if (cluster->world->violated || step_leader(cluster) != leader) {
            return;
        }
        for (unsigned i = 0; i < cluster->n_nodes; i++) {
            sim_net_block(&cluster->net, leader, i, i != late && i != leader);
            sim_net_block(&cluster->net, i, leader, i != late && i != leader);
        }
        sim_net_block(&cluster->net, late, leader, false);
        sim_net_block(&cluster->net, leader, late, false);
        (void)sim_members_change(cluster, REPLICA_READDRESS, late); /* this change can't be committed */
        sim_cluster_run(cluster, 3 * SECOND);
        sim_net_unblock_all(&cluster->net);
        sim_cluster_run(cluster, 2 * SECOND);
    }
}

/* A leader proposes changes as fast as it may, and is isolated with the uncommitted ones. */
static void member_two(struct sim_cluster *cluster)
{
    for (unsigned round = 0; round < 5 && !cluster->world->violated; round++) {
        const unsigned leader = step_leader(cluster);

        (void)sim_members_change(cluster, REPLICA_ADD_LEARNER, 3 + round);
        (void)sim_members_change(cluster, REPLICA_PROMOTE, 3 + round);
        (void)sim_members_change(cluster, REPLICA_DEMOTE, (leader + 1) % 3);
        (void)sim_members_change(cluster, REPLICA_REMOVE, (leader + 2) % 3);
        sim_cluster_isolate(cluster, leader, true, true);
        sim_cluster_run(cluster, 1500 * MS);
        sim_net_unblock_all(&cluster->net);
        sim_cluster_run(cluster, 1 * SECOND);
    }
}

/* The longest time without an acknowledged write, up to `until_us`. */
static uint64_t longest_gap(struct sim_cluster *cluster, uint64_t until_us)
{
    uint64_t gap_us = 0;

    while (cluster->world->now_us < until_us && sim_cluster_run(cluster, 1 * MS)) {
        const uint64_t since_us = cluster->world->now_us - cluster->workload.last_write_us;
        gap_us = since_us > gap_us ? since_us : gap_us;
    }
    return gap_us;
}

/* Followers are removed while all nodes read under grants. Grants are renewed only for members. */
static void member_removed(struct sim_cluster *cluster)
{
    const unsigned leader = step_leader(cluster);

    for (unsigned i = 1; i < 4 && !cluster->world->violated; i++) {
        struct wanted w = {REPLICA_REMOVE, (leader + i) % 5};
        uint64_t gap_us = 0;

        sim_cluster_run(cluster, sim_random_range(&cluster->random, 600 * MS, 900 * MS));
        for (unsigned tries = 0; tries < 20 && !is_accepted(cluster, &w); tries++) {
            const uint64_t waited_us = longest_gap(cluster, cluster->world->now_us + 50 * MS);
            gap_us = waited_us > gap_us ? waited_us : gap_us;
        }
        const uint64_t after_us = longest_gap(cluster, cluster->world->now_us + 400 * MS);
        gap_us = after_us > gap_us ? after_us : gap_us;
        if (gap_us > 75 * MS) {
            sim_world_violation(cluster->world, "membership", "no write for %" PRIu64 " us while a follower is removed",
                                gap_us);
        }
    }
}

/* A learner's grant outlives the run of the leader that gave it: the learner goes on reading while it is cut off from
 * the restarted leader. */
static void member_grants(struct sim_cluster *cluster)
{
    expect_change(cluster, REPLICA_ADD_LEARNER, 1);
    for (unsigned round = 0; round < 20 && !cluster->world->violated; round++) {
        sim_cluster_run(cluster, sim_random_range(&cluster->random, 500 * MS, 900 * MS));
        sim_cluster_isolate(cluster, 1, true, true);
        sim_node_crash(&cluster->nodes[0]);
        sim_node_start(&cluster->nodes[0]);
        sim_cluster_run(cluster, 400 * MS);
        sim_cluster_isolate(cluster, 1, false, false);
    }
}

static bool learner_has_caught_up(struct sim_cluster *cluster, void *unused)
{
    (void)unused;
    return step_info(cluster, 1).applied == step_info(cluster, 0).applied;
}

/* While the learner is silent, the restarted leader begins to send the entries after its snapshot. */
static void member_install_unconfirmed(struct sim_cluster *cluster)
{
    expect_change(cluster, REPLICA_ADD_LEARNER, 1);
    sim_workload_stop(&cluster->workload);
    install_configure(cluster, 1000000);
    for (unsigned round = 0; round < 4 && !cluster->world->violated; round++) {
        sim_node_crash(&cluster->nodes[1]);
        install_fill(cluster, 60);
        step_take_snapshot(cluster, 0);
        install_fill(cluster, 1);
        sim_node_crash(&cluster->nodes[0]);
        sim_node_start(&cluster->nodes[0]);
        sim_cluster_run(cluster, 1 * SECOND);
        sim_node_start(&cluster->nodes[1]);
        install_expect_received(cluster, 1, 1);
        sim_node_pause(&cluster->nodes[1], sim_random_range(&cluster->random, 400 * MS, 600 * MS));
        install_expect_installed(cluster, 1);
        sim_net_break(&cluster->net, 1, 0);
        sim_cluster_expect(cluster, learner_has_caught_up, NULL, 5 * SECOND, "liveness", "the learner gets the log");
    }
    sim_workload_start(&cluster->workload);
}

/* The leader of two voters crashes before the demotion of the other voter is on its disk. Suppose the other voter had
 * already received the demotion. Then it would refuse its vote, and could not stand for election itself: there would
 * never be a leader again. */
static void member_sole(struct sim_cluster *cluster)
{
    for (unsigned round = 0; round < 4 && !cluster->world->violated; round++) {
        const unsigned leader = step_leader(cluster);
        struct sim_node *node = &cluster->nodes[leader];

        node->disk.slow_factor = 30000; /* one write is running, and the next ones wait behind it */
        sim_cluster_run(cluster, 100 * MS);
        if (sim_members_change(cluster, REPLICA_DEMOTE, 1 - leader) != REPLICA_OK) {
            sim_world_violation(cluster->world, "membership", "the leader refused to demote the other voter");
        }
        sim_cluster_run(cluster, 100 * MS);
        node->disk.slow_factor = 1;
        sim_node_crash(node);
        sim_cluster_run(cluster, 200 * MS);
        sim_node_start(node);
        step_expect_write(cluster, 5 * SECOND, "a leader is elected, with or without the change");
    }
}

static void member_early_transfer(struct sim_cluster *cluster)
{
    unsigned next = 1;

    (void)step_leader(cluster);
    sim_node_crash(&cluster->nodes[0]);
    sim_node_start(&cluster->nodes[0]);
    expect_change(cluster, REPLICA_ADD_LEARNER, next);
    expect_change(cluster, REPLICA_PROMOTE, next);
    const uint64_t term = step_info(cluster, 0).term;
    sim_node_transfer(&cluster->nodes[0], next + 1);
    sim_cluster_expect(cluster, step_leads, &next, 3 * cluster->election_timeout_us, "liveness", "the new node leads");
    step_require(cluster, step_info(cluster, next).term == term + 1, "it wins its first election");
}

static void member_early_transfer_of_three(struct sim_cluster *cluster)
{
    unsigned first = step_leader(cluster), restarted = (first + 1) % 3;

    sim_node_crash(&cluster->nodes[(first + 2) % 3]);
    sim_node_stop(&cluster->nodes[restarted]);
    sim_node_start(&cluster->nodes[restarted]);
    expect_leads(cluster, restarted);
    const uint64_t term = step_info(cluster, restarted).term;
    sim_node_transfer(&cluster->nodes[restarted], first + 1);
    sim_cluster_expect(cluster, step_leads, &first, 3 * cluster->election_timeout_us, "liveness", "the other leads");
    step_require(cluster, step_info(cluster, first).term == term + 1, "it wins its first election");
}

static void member_one(struct sim_cluster *cluster)
{
    for (unsigned node = 1; node < 3 && !cluster->world->violated; node++) {
        expect_change(cluster, REPLICA_ADD_LEARNER, node);
        expect_change(cluster, REPLICA_PROMOTE, node);
        sim_node_crash(&cluster->nodes[node]);
        sim_node_start(&cluster->nodes[node]);
        step_expect_write(cluster, 5 * SECOND, "writes go on");
    }
    expect_leads(cluster, 2);
    expect_removed(cluster, 0, 2);
    expect_removed(cluster, 1, 2);
    step_expect_write(cluster, 5 * SECOND, "one node accepts writes");
    sim_node_crash(&cluster->nodes[2]);
    sim_node_start(&cluster->nodes[2]);
    step_expect_write(cluster, 5 * SECOND, "one node accepts writes after a restart");
}

static bool has_applied(struct sim_cluster *cluster, void *node)
{
    return replica_applied(cluster->nodes[*(const unsigned *)node].replica) > 0;
}

/* A new node hears from the leader, and then nothing for a while. At last it gets the whole log, which begins with a
 * configuration that does not know that leader. The node must still know whom it follows. */
static void member_unheard(struct sim_cluster *cluster)
{
    unsigned added = 2;
    const struct sim_node *node = &cluster->nodes[added];
    struct wanted add = {REPLICA_ADD_LEARNER, added};

    expect_change(cluster, REPLICA_ADD_LEARNER, 1);
    expect_change(cluster, REPLICA_PROMOTE, 1);
    expect_leads(cluster, 1);
    sim_cluster_expect(cluster, is_accepted, &add, 10 * SECOND, "membership", "the leader accepts a change");
    while (!cluster->world->violated && replica_leader(node->replica) == 0 &&
           sim_world_step(cluster->world, cluster->world->now_us + SECOND)) {
    }
    cluster->net.patience_us = 10 * SECOND; /* the log is on its way all the time */
    sim_cluster_isolate(cluster, added, true, false);
    sim_cluster_run(cluster, 3 * cluster->election_timeout_us);
    step_require(cluster, replica_leader(node->replica) == 0, "the new node is out of touch");
    step_require(cluster, replica_applied(node->replica) == 0, "the new node has no entries yet");
    sim_net_unblock_all(&cluster->net);
    sim_cluster_expect(cluster, has_applied, &added, 5 * SECOND, "membership", "the new node gets the log");
    sim_cluster_run(cluster, cluster->election_timeout_us);
    step_require(cluster, replica_leader(node->replica) == 2, "the new node knows whom it follows");
}

const struct sim_scenario sim_scenarios_members[] = {
    {"member-add", "a node with an empty disk is added and promoted, then one of the old nodes dies", 3, 1, member_add},
    {"member-rolling", "all nodes are replaced, one after the other", 3, 3, member_rolling},
    {"member-copy", "a node begins anew with an empty copy, and votes again when it has caught up", 3, 0, member_copy},
    {"member-empty", "a node that has lost its data takes no part in elections until a leader sends it entries", 3, 0,
     member_empty},
    {"member-init", "two of three nodes come back empty, and one of them waits for `lockstep init`", 3, 0, member_init},
    {"member-leader", "the leader transfers leadership and is removed", 4, 0, member_leader},
    {"member-returns", "a node that has not heard of its removal comes back, and disturbs nobody", 4, 0,
     member_returns},
    {"member-away", "a voter was down while all others were replaced: it follows a leader that it doesn't know", 3, 2,
     member_away},
    {"member-rollback", "an uncommitted change is rolled back, and the committed one before it stays", 5, 2,
     member_rollback},
    {"member-two", "changes are proposed one right after the other, then the leader is isolated", 3, 5, member_two},
    {"member-removed", "followers that read under grants are removed: writers don't wait for them", 5, 0,
     member_removed},
    {"member-install-unconfirmed", "a learner's confirmation of an installed snapshot is lost", 1, 1,
     member_install_unconfirmed},
    {"member-grants", "the only voter restarts while a learner holds its grant", 1, 1, member_grants},
    {"member-sole", "the leader of two voters dies before the demotion of the other one is on its disk", 2, 0,
     member_sole},
    {"member-unheard", "a new node gets a log that begins with a configuration without the leader", 1, 2,
     member_unheard},
    {"member-early-transfer", "the only voter restarts, adds a second one, and hands over at once", 1, 1,
     member_early_transfer},
    {"member-early-transfer-three", "a voter is down, and a node that has just restarted leads and hands over", 3, 0,
     member_early_transfer_of_three},
    {"member-one", "a cluster grows from one node to three, and shrinks to one", 1, 2, member_one},
    {0},
};
