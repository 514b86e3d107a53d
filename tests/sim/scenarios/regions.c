/* Three regions with three nodes each. An election timeout is 300 ms, and a round trip between two regions 50 ms. */
#include <inttypes.h>
#include <string.h>

#include "tests/sim/scenarios/region_steps.h"
#include "tests/sim/sim_members.h"

#define LAYOUT "aaabbbccc"
#define APART_US (25 * MS)
#define ROUND_TRIP_US (2 * APART_US)
/* Clients of a node that is cut off wait for so long before they try another one. */
#define CLIENTS_WAIT_US (1500 * MS)

static const char regions[] = "abc";

/* Each region goes down once, also the home. Writes go on in the others, and the region returns by itself. */
static void region_killed(struct sim_cluster *cluster)
{
    region_begin(cluster, LAYOUT, APART_US, true);
    for (unsigned i = 0; i < 6 && !cluster->world->violated; i++) {
        const char region = regions[i % 3];

        sim_regions_crash(cluster, region);
        const uint64_t since_us = cluster->world->now_us;
        step_expect_write(cluster, 3 * cluster->election_timeout_us + 4 * ROUND_TRIP_US,
                          "writes go on when a region is down");
        sim_world_log(cluster->world, "region %c: %" PRIu64 " us without writes", region,
                      cluster->world->now_us - since_us);
        sim_cluster_run(cluster, 1 * SECOND);
        sim_regions_start(cluster, region);
        sim_cluster_run(cluster, 1 * SECOND); /* it catches up */
        region_expect_reached(cluster, 10 * SECOND);
        step_require(cluster, region_of_leader(cluster) == 'a', "the leader is at home again");
    }
}

/* The home region goes down, and the other nodes are busy, so that each answer takes a while. They must not stand for
 * election against each other. If an election fails, the next one follows soon. */
static void region_votes(struct sim_cluster *cluster)
{
    const unsigned losses = 12;

    region_begin(cluster, LAYOUT, APART_US, true);
    const uint64_t term = replica_term(cluster->nodes[step_leader(cluster)].replica);
    for (unsigned i = 0; i < losses && !cluster->world->violated; i++) {
        sim_regions_crash(cluster, 'a');
        for (unsigned k = 0; k < 40; k++) {
            const unsigned node = 3 + (unsigned)sim_random_below(&cluster->random, 6);
            sim_node_pause(&cluster->nodes[node], sim_random_below(&cluster->random, 100 * MS));
            sim_cluster_run(cluster, 20 * MS);
        }
        const uint64_t since_us = cluster->world->now_us;
        step_expect_write(cluster, 3 * cluster->election_timeout_us, "writes go on soon when a region is down");
        sim_world_log(cluster->world, "region a: %" PRIu64 " us without writes", cluster->world->now_us - since_us);
        sim_regions_start(cluster, 'a');
        sim_cluster_run(cluster, 1 * SECOND); /* it catches up */
        region_expect_reached(cluster, 30 * SECOND);
    }
    const uint64_t terms = replica_term(cluster->nodes[step_leader(cluster)].replica) - term;
    sim_world_log(cluster->world, "%" PRIu64 " terms for %u losses", terms, losses);
    /* One for each loss, and one for the way back home. */
    step_require(cluster, terms <= 2 * losses + 8, "votes hardly ever split");
}

/* A write that other regions have to store takes one round trip, at whatever moment between two heartbeats it comes. */
static void region_writes(struct sim_cluster *cluster)
{
    uint64_t slowest_us = 0;

    region_begin(cluster, LAYOUT, APART_US, true);
    sim_workload_stop(&cluster->workload);
    sim_cluster_run(cluster, 6 * SECOND); /* all keys with a lifetime have expired, so nothing else is proposed */
    for (unsigned i = 0; i < 100 && !cluster->world->violated; i++) {
        const uint64_t until_us = cluster->world->now_us + SECOND;
        const struct sim_op *op =
            sim_workload_probe(&cluster->workload, SIM_SET, "probe", "value", 0, step_leader(cluster));

        while (op->state == SIM_OP_PENDING && sim_world_step(cluster->world, until_us)) {
        }
        step_require(cluster, op->state == SIM_OP_OK, "the write succeeds");
        const uint64_t took_us = op->return_us - op->invoke_us;
        slowest_us = took_us > slowest_us ? took_us : slowest_us;
        sim_cluster_run(cluster, sim_random_below(&cluster->random, 60 * MS));
    }
    sim_world_log(cluster->world, "the slowest write took %" PRIu64 " us", slowest_us);
    step_require(cluster, slowest_us <= ROUND_TRIP_US * 13 / 10, "a write takes one round trip");
}

struct candidacy {
    uint64_t after; /* term */
    unsigned node;
};

/* A node has won the pre-vote for a term after that one, and asks for votes. */
static bool asks_for_votes(struct sim_cluster *cluster, void *candidacy)
{
    struct candidacy *c = candidacy;

    for (c->node = 0; c->node < cluster->n_nodes; c->node++) {
        const struct replica_info info = step_info(cluster, c->node);
        if (info.role == REPLICA_CANDIDATE && info.term > c->after) {
            return true;
        }
    }
    return false;
}

/* A candidate is cut off before it has the votes. If it raised the term again and again, it would depose one leader
 * after the other when it is back. */
static void region_lone_candidate(struct sim_cluster *cluster)
{
    region_begin(cluster, LAYOUT, APART_US, true);
    for (unsigned round = 0; round < 4 && !cluster->world->violated; round++) {
        struct candidacy c = {.after = step_info(cluster, step_leader(cluster)).term};

        sim_regions_crash(cluster, 'a');
        if (!sim_cluster_expect(cluster, asks_for_votes, &c, 3 * SECOND, "regions", "a node asks for votes")) {
            return;
        }
        for (unsigned i = 0; i < cluster->n_nodes; i++) {
            if (i != c.node) {
                step_block_pair(cluster, c.node, i, true);
            }
        }
        sim_regions_start(cluster, 'a');
        sim_cluster_run(cluster, 3 * SECOND);
        step_require(cluster, step_info(cluster, c.node).term <= c.after + 1, "alone it does not raise the term");
        sim_net_unblock_all(&cluster->net);
        region_expect_reached(cluster, 20 * SECOND);
    }
}

/* The first two followers have no link to each other, so each takes the first place when the leader crashes. Each needs
 * the votes of both other followers, and is closer to one of them. Equal waits would split the votes in every term. */
static void region_tie(struct sim_cluster *cluster)
{
    enum { LEADER, FIRST, RIVAL, NEAR_RIVAL, NEAR_FIRST };
    uint64_t(*far_us)[SIM_NODES_MAX] = cluster->net.far_us;
    unsigned ties = 0;

    region_begin(cluster, "aabbc", APART_US, true);
    sim_workload_stop(&cluster->workload); /* a longer log would decide the election */
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        struct sim_node *node = &cluster->nodes[i];

        (void)sim_clock_set_rate(&node->clock, cluster->world, 0); /* drift would end the tie, too */
        sim_env_clock_changed(&node->env);
        far_us[LEADER][i] = 0;
    }
    far_us[FIRST][NEAR_FIRST] = far_us[NEAR_FIRST][FIRST] = 0;
    cluster->net.swift = true;
    for (unsigned round = 0; round < 4 && !cluster->world->violated; round++) {
        if (step_leader(cluster) != LEADER) {
            step_transfer(cluster, LEADER);
        }
        step_block_pair(cluster, FIRST, RIVAL, true);
        sim_net_break(&cluster->net, FIRST, RIVAL);
        sim_net_break(&cluster->net, RIVAL, FIRST);
        sim_cluster_run(cluster, 1 * SECOND);
        step_set(cluster, "last", "v", 1); /* all election timers begin at once */
        const uint64_t term = step_info(cluster, LEADER).term;

        sim_node_crash(&cluster->nodes[LEADER]);
        if (!sim_cluster_expect(cluster, sim_cluster_has_leader, NULL, 12 * cluster->election_timeout_us, "liveness",
                                "one of two tied candidates wins")) {
            return;
        }
        ties += step_info(cluster, step_leader(cluster)).term > term + 2;
        sim_net_unblock_all(&cluster->net);
        sim_regions_start(cluster, 'a');
        sim_cluster_run(cluster, 1 * SECOND); /* it catches up */
        region_expect_reached(cluster, 20 * SECOND);
    }
    step_require(cluster, ties > 0, "the votes were split twice in a row");
}

/* A round trip takes more than a quarter of the election timeout. Nodes of other regions get no vote, and the leader
 * says why. */
static void region_far(struct sim_cluster *cluster)
{
    region_begin(cluster, LAYOUT, cluster->election_timeout_us / 6, false);
    sim_cluster_run(cluster, 20 * SECOND); /* the leader believes that the distance has grown */
    region_expect_home(cluster, 'a', true, false);
    sim_cluster_run(cluster, 3 * SECOND);
    const struct replica_info info = step_info(cluster, step_leader(cluster));
    step_require(cluster, region_voters(cluster, 'a') == 3, "the voters stay at home");
    step_require(cluster, region_voters(cluster, 'b') + region_voters(cluster, 'c') == 0, "no other node votes");
    step_require(cluster, strstr(info.move_waits, "round trip") != NULL, "the leader says why");
}

static bool knows_no_leader(struct sim_cluster *cluster, void *region)
{
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        if (cluster->regions.of[i] == *(const char *)region && replica_leader(cluster->nodes[i].replica) != 0) {
            return false;
        }
    }
    return true;
}

/* Regions are cut off, with clients on both sides. A group that survives a node goes on at home, and the learners
 * abroad soon know that they have no leader. A group that survives a region goes on wherever a majority is. */
static void region_cut(struct sim_cluster *cluster)
{
    char abroad = 'b';

    region_begin(cluster, LAYOUT, APART_US, false);
    const unsigned leader = step_leader(cluster);
    sim_regions_cut(cluster, abroad, true, true);
    step_expect_write(cluster, 100 * MS, "home does not notice that another region is cut off");
    sim_cluster_expect(cluster, knows_no_leader, &abroad, 2 * cluster->election_timeout_us + 100 * MS, "regions",
                       "learners that are cut off know no leader");
    step_require(cluster, step_leader(cluster) == leader, "the leader stays");
    sim_net_unblock_all(&cluster->net);
    region_expect_home(cluster, 'a', true, false);
    region_expect_reached(cluster, 10 * SECOND);
    for (unsigned i = 0; i < 6 && !cluster->world->violated; i++) {
        sim_regions_cut(cluster, regions[i % 3], true, true);
        step_expect_write(cluster, CLIENTS_WAIT_US + 3 * cluster->election_timeout_us,
                          "writes go on when a region is cut off");
        sim_cluster_run(cluster, 1 * SECOND);
        sim_net_unblock_all(&cluster->net);
        region_expect_reached(cluster, 20 * SECOND);
    }
}

/* A region hears the others, but is not heard, or the other way round. */
static void region_oneway(struct sim_cluster *cluster)
{
    region_begin(cluster, LAYOUT, APART_US, true);
    for (unsigned i = 0; i < 6 && !cluster->world->violated; i++) {
        sim_regions_cut(cluster, regions[i / 2], i % 2 == 0, i % 2 == 1);
        step_expect_write(cluster, CLIENTS_WAIT_US + 4 * cluster->election_timeout_us,
                          "writes go on when a region is cut off in one direction");
        sim_cluster_run(cluster, 2 * SECOND);
        sim_net_unblock_all(&cluster->net);
        region_expect_reached(cluster, 20 * SECOND);
    }
}

static bool leads_at_home(struct sim_cluster *cluster, void *unused)
{
    const int leader = sim_cluster_leader(cluster);

    (void)unused;
    return leader >= 0 && cluster->regions.of[leader] == 'a';
}

/* A leader abroad hands over to a voter at home. And if the leader dies, the other voter at home stands first. */
static void leader_abroad(struct sim_cluster *cluster)
{
    region_begin(cluster, LAYOUT, APART_US, true);
    for (unsigned i = 0; i < 4 && !cluster->world->violated; i++) {
        const unsigned leader = step_leader(cluster);
        const struct replica_info info = step_info(cluster, leader);
        unsigned abroad = 0;

        for (unsigned k = 0; k < info.n_servers; k++) {
            const unsigned node = (unsigned)info.servers[k].id - 1;
            abroad = info.servers[k].voter && cluster->regions.of[node] != 'a' ? node : abroad;
        }
        sim_node_transfer(&cluster->nodes[leader], abroad + 1);
        sim_cluster_expect(cluster, step_leads, &abroad, 2 * SECOND, "regions", "a voter abroad takes over");
        sim_cluster_expect(cluster, leads_at_home, NULL, 10 * SECOND, "regions", "it hands over to a voter at home");
        sim_cluster_run(cluster, 3 * SECOND);
    }
    unsigned at_home = 0;
    for (unsigned i = 0; i < 8 && !cluster->world->violated; i++) {
        unsigned leader = step_leader(cluster);

        sim_node_crash(&cluster->nodes[leader]);
        sim_cluster_expect(cluster, step_other_leads, &leader, 2 * SECOND, "liveness", "another node leads");
        at_home += region_of_leader(cluster) == 'a';
        sim_node_start(&cluster->nodes[leader]);
        region_expect_reached(cluster, 20 * SECOND);
        sim_cluster_run(cluster, 1 * SECOND); /* the node that was down could not stand so soon */
    }
    sim_world_log(cluster->world, "%u of 8 new leaders were at home", at_home);
    step_require(cluster, at_home >= 6, "new leaders are nearly always at home");
}

/* Somebody takes votes away by hand, until one region would have a majority of them. The leader refuses that. */
static void region_majority(struct sim_cluster *cluster)
{
    region_begin(cluster, LAYOUT, APART_US, true);
    for (unsigned round = 0; round < 3; round++) {
        for (unsigned node = cluster->n_nodes; node-- > 3 && !cluster->world->violated;) {
            const struct replica_info info = step_info(cluster, step_leader(cluster));
            if (info.servers[node].voter) {
                (void)sim_members_change(cluster, REPLICA_DEMOTE, node);
                sim_cluster_run(cluster, 60 * MS); /* it is committed, and the leader did not correct it yet */
            }
        }
    }
    region_expect_reached(cluster, 10 * SECOND);
    sim_regions_crash(cluster, 'a');
    step_expect_write(cluster, 4 * cluster->election_timeout_us, "the other regions go on");
}

/* All nodes read under grants, also those abroad. Then a region is cut off, and its nodes read on for a while. */
static void reads_everywhere(struct sim_cluster *cluster)
{
    region_begin(cluster, LAYOUT, APART_US, false);
    region_expect_home(cluster, 'a', false, true);
    for (unsigned round = 0; round < 20 && !cluster->world->violated; round++) {
        step_expect_local_reads(cluster);
        sim_cluster_run(cluster, sim_random_range(&cluster->random, 100 * MS, 300 * MS));
        sim_regions_cut(cluster, regions[1 + round % 2], true, true);
        step_expect_write(cluster, 1 * SECOND, "writers wait until the grants have ended");
        sim_cluster_run(cluster, 200 * MS);
        sim_net_unblock_all(&cluster->net);
    }
}

static bool reads_abroad(struct sim_cluster *cluster, void *unused)
{
    (void)unused;
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        if (cluster->regions.of[i] != 'a' && step_reads_locally(cluster, i)) {
            return true;
        }
    }
    return false;
}

/* Unless asked for, nodes abroad get no grants, so no write waits for another region. */
static void reads_at_home(struct sim_cluster *cluster)
{
    region_begin(cluster, LAYOUT, APART_US, false);
    sim_cluster_run(cluster, 1 * SECOND);
    step_require(cluster, !sim_cluster_run_until(cluster, reads_abroad, NULL, 2 * SECOND),
                 "no node abroad has a grant");
    for (unsigned i = 0; i < 20 && !cluster->world->violated; i++) {
        step_expect_write(cluster, ROUND_TRIP_US, "a write waits for no other region");
    }
}

/* A learner that is 300 ms away for a round trip follows a leader that appends more than a thousand entries per second.
 */
static void far_follower(struct sim_cluster *cluster)
{
    cluster->workload.config.think_us = 50;
    cluster->net.delay_us = 20;
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        cluster->nodes[i].disk.latency_us = 20;
    }
    region_begin(cluster, "aaab", 150 * MS, false);
    sim_cluster_run(cluster, 1 * SECOND);
    for (unsigned i = 0; i < 10 && !cluster->world->violated; i++) {
        const unsigned leader = step_leader(cluster);
        const uint64_t before = step_info(cluster, leader).applied;

        sim_cluster_run(cluster, 500 * MS);
        const uint64_t entries = step_info(cluster, leader).applied - before;
        sim_world_log(cluster->world, "%" PRIu64 " entries in 0.5 s", entries);
        step_require(cluster, entries > 500, "there are enough entries to tell");
        step_require(cluster, step_info(cluster, 3).applied >= before, "the learner is at most 0.5 s behind");
    }
}

const struct sim_scenario sim_scenarios_regions[] = {
    {"region-killed", "each region goes down once, and the others go on", 9, 0, region_killed},
    {"region-votes", "a region goes down while the network is slow, and votes don't split", 9, 0, region_votes},
    {"region-writes", "a write that survives a region takes one round trip", 9, 0, region_writes},
    {"region-lone-candidate", "a candidate is cut off, and does not disturb the others later", 9, 0,
     region_lone_candidate},
    {"region-tie", "two candidates take the same place in the order, and one of them wins soon", 5, 0, region_tie},
    {"region-far", "nodes that are too far away get no vote", 9, 0, region_far},
    {"region-cut", "regions are cut off, with clients on both sides", 9, 0, region_cut},
    {"region-oneway", "regions are cut off in one direction", 9, 0, region_oneway},
    {"region-majority", "changes that would give one region a majority of the voters are refused", 9, 0,
     region_majority},
    {"leader-abroad", "a leader in another region hands over to a voter at home", 9, 0, leader_abroad},
    {"reads-everywhere", "nodes of all regions read locally, and are cut off meanwhile", 9, 0, reads_everywhere},
    {"reads-at-home", "no write waits for nodes of other regions", 9, 0, reads_at_home},
    {"far-follower", "a learner with a round trip of 300 ms keeps up with more than a thousand entries per second", 4,
     0, far_follower},
    {0},
};
