#include "tests/sim/scenarios/steps.h"

#include <string.h>

static void one_way(struct sim_cluster *cluster, bool in, bool out)
{
    for (unsigned round = 0; round < 3 && !cluster->world->violated; round++) {
        unsigned leader = step_leader(cluster);

        sim_cluster_isolate(cluster, leader, in, out);
        sim_cluster_expect(cluster, step_other_leads, &leader, 8 * SECOND, "liveness", "another node takes over");
        step_expect_write(cluster, 5 * SECOND, "writes go on behind a one-way partition");
        sim_cluster_run(cluster, 500 * MS);
        sim_cluster_isolate(cluster, leader, false, false);
        sim_cluster_run(cluster, 1 * SECOND);
    }
}

static void link_mute(struct sim_cluster *cluster)
{
    one_way(cluster, false, true);
}

static void link_deaf(struct sim_cluster *cluster)
{
    one_way(cluster, true, false);
}

static void link_tail(struct sim_cluster *cluster)
{
    unsigned cut = 0;

    for (unsigned round = 0; round < 4 && !cluster->world->violated; round++) {
        unsigned leader = step_leader(cluster);
        struct replica_info info;

        sim_cluster_isolate(cluster, leader, true, true);
        sim_cluster_expect(cluster, step_other_leads, &leader, 8 * SECOND, "liveness", "another node takes over");
        step_expect_write(cluster, 5 * SECOND, "the others accept writes");
        sim_cluster_run(cluster, 300 * MS);
        if (cluster->nodes[leader].state == SIM_NODE_UP) {
            replica_info(cluster->nodes[leader].replica, &info);
            cut += info.last > info.commit ? 1 : 0;
        }
        sim_cluster_isolate(cluster, leader, false, false);
        sim_cluster_run(cluster, 1500 * MS);
    }
    step_require(cluster, cut > 0, "an isolated leader had entries to be replaced");
}

static void link_elections(struct sim_cluster *cluster)
{
    for (unsigned round = 0; round < 12 && !cluster->world->violated; round++) {
        unsigned leader = step_leader(cluster);

        sim_cluster_isolate(cluster, leader, true, true);
        sim_cluster_expect(cluster, step_other_leads, &leader, 8 * SECOND, "liveness", "another node takes over");
        sim_cluster_run(cluster, sim_random_below(&cluster->random, 200 * MS));
        sim_cluster_isolate(cluster, leader, false, false);
        sim_cluster_run(cluster, sim_random_below(&cluster->random, 300 * MS));
    }
    step_require(cluster, cluster->check.elections >= 8, "many terms had a leader");
}

static void link_stale_read(struct sim_cluster *cluster)
{
    unsigned old = step_leader(cluster);
    const struct sim_op *write;
    const struct sim_op *read;

    sim_workload_stop(&cluster->workload);
    sim_cluster_run(cluster, 2 * SECOND);
    old = step_leader(cluster);
    write = sim_workload_probe(&cluster->workload, SIM_SET, "probe", "old", 0, old);
    sim_cluster_run(cluster, 500 * MS);
    step_require(cluster, write->state == SIM_OP_OK, "the first write succeeds");
    sim_cluster_isolate(cluster, old, true, true);
    sim_cluster_expect(cluster, step_other_leads, &old, 8 * SECOND, "liveness", "another node takes over");
    if (cluster->world->violated) {
        return;
    }
    write = sim_workload_probe(&cluster->workload, SIM_SET, "probe", "new", 0, (unsigned)sim_cluster_leader(cluster));
    sim_cluster_run(cluster, 500 * MS);
    step_require(cluster, write->state == SIM_OP_OK, "the second write succeeds");
    read = sim_workload_probe(&cluster->workload, SIM_GET, "probe", NULL, 0, old);
    sim_cluster_run(cluster, 2 * SECOND);
    step_require(cluster, read->state != SIM_OP_OK, "an isolated former leader answers no read");
    step_require(cluster, read->state != SIM_OP_PENDING, "the read has ended");
}

/* Gives which of two nodes leads in a term above `term`, also if it has not applied an entry of that term yet; -1:
 * neither. */
static int leads_newly(struct sim_cluster *cluster, unsigned a, unsigned b, uint64_t term)
{
    const unsigned nodes[] = {a, b};

    for (unsigned i = 0; i < 2; i++) {
        struct replica_info info;

        if (cluster->nodes[nodes[i]].state == SIM_NODE_UP) {
            replica_info(cluster->nodes[nodes[i]].replica, &info);
            if (info.role == REPLICA_LEADER && info.term > term) {
                return (int)nodes[i];
            }
        }
    }
    return -1;
}

/* A voter crashes right after its vote made a leader, before the voter has any entry of that term. Then it meets a
 * candidate that has not heard of the term. If it had forgotten its vote, it would elect a second leader of the same
 * term. */
static void link_double_vote(struct sim_cluster *cluster)
{
    sim_workload_stop(&cluster->workload);
    for (unsigned round = 0; round < 12 && !cluster->world->violated; round++) {
        unsigned old = step_leader(cluster);
        unsigned other = (old + 1) % 3;
        unsigned candidate = (old + 2) % 3;
        uint64_t until_us;
        uint64_t term;
        int winner = -1;

        sim_cluster_expect(cluster, sim_cluster_is_converged, NULL, 10 * SECOND, "convergence", "nodes are equal");
        if (cluster->world->violated || cluster->nodes[old].state != SIM_NODE_UP) {
            return;
        }
        term = replica_term(cluster->nodes[old].replica);
        sim_cluster_isolate(cluster, candidate, true, true);
        sim_node_crash(&cluster->nodes[old]);
        sim_node_start(&cluster->nodes[old]);
        until_us = cluster->world->now_us + 5 * SECOND;
        while (winner < 0 && !cluster->world->violated && sim_world_step(cluster->world, until_us)) {
            winner = leads_newly(cluster, old, other, term);
        }
        if (winner >= 0) {
            unsigned voter = (unsigned)winner == old ? other : old;

            sim_node_crash(&cluster->nodes[voter]);
            sim_cluster_isolate(cluster, (unsigned)winner, true, true);
            sim_net_block(&cluster->net, voter, candidate, false);
            sim_net_block(&cluster->net, candidate, voter, false);
            sim_node_start(&cluster->nodes[voter]);
            sim_cluster_run(cluster, 3 * SECOND);
        }
        sim_net_unblock_all(&cluster->net);
        sim_cluster_run(cluster, 1 * SECOND);
    }
}

static bool is_in_term(struct sim_cluster *cluster, unsigned node, uint64_t term)
{
    return cluster->nodes[node].state == SIM_NODE_UP && replica_term(cluster->nodes[node].replica) >= term;
}

/* Two of three nodes are left. One has the later term: it was in two elections, lost its voter and was restarted.
 * The other one has the more complete log. Neither could ever lead if the second one did not learn the term from the
 * first one's refusal. */
static void link_pre_vote_term(struct sim_cluster *cluster)
{
    unsigned old = step_leader(cluster);
    unsigned a = (old + 1) % 3, b = (old + 2) % 3;
    const uint64_t term = replica_term(cluster->nodes[old].replica) + 1;
    const uint64_t until_us = cluster->world->now_us + 5 * SECOND;

    sim_cluster_isolate(cluster, old, true, true);
    while (!is_in_term(cluster, a, term) && !is_in_term(cluster, b, term) && !cluster->world->violated &&
           sim_world_step(cluster->world, until_us)) {
    }
    step_require(cluster, is_in_term(cluster, a, term) != is_in_term(cluster, b, term),
                 "one of two nodes stands for election");
    const unsigned stood = is_in_term(cluster, a, term) ? a : b;
    const unsigned lost = stood == a ? b : a;
    sim_net_block(&cluster->net, stood, lost, true);
    step_forge(cluster, lost, stood,
               &(struct message){.type = MESSAGE_VOTE, .term = term + 1, .vote = {.candidate = lost + 1}});
    sim_cluster_run(cluster, 100 * MS);
    sim_node_crash(&cluster->nodes[lost]);
    sim_cluster_run(cluster, 700 * MS);
    step_require(cluster, is_in_term(cluster, stood, term + 1), "that node is in the term of a second election");
    sim_node_crash(&cluster->nodes[stood]);
    sim_node_start(&cluster->nodes[stood]);
    sim_cluster_run(cluster, 1 * SECOND);
    sim_cluster_isolate(cluster, old, false, false);
    step_expect_write(cluster, 5 * SECOND, "the two that are left elect a leader");
}

static bool leads_apart(struct sim_cluster *cluster, void *minority)
{
    const unsigned *apart = minority;

    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        if (i != apart[0] && i != apart[1] && sim_node_leads(&cluster->nodes[i])) {
            return true;
        }
    }
    return false;
}

static bool applies_more(struct sim_cluster *cluster, void *applied)
{
    return cluster->check.highest_applied > *(const uint64_t *)applied;
}

/* A follower's disk is still writing entries of a former leader when the new leader replaces them. That write must not
 * count for the entries that took their place. Otherwise they would be acknowledged, and then lost when the other two
 * nodes that have them are gone. */
static void link_replaced(struct sim_cluster *cluster)
{
    unsigned apart[2] = {step_leader(cluster), 0};
    unsigned leader, second, third;

    apart[1] = (apart[0] + 1) % 5;
    /* A leader has few entries in flight. So the next leader must not use up their indexes with others. */
    sim_workload_stop(&cluster->workload);
    sim_cluster_run(cluster, 5 * SECOND); /* no write is on its way, and no key expires any more */
    step_set(cluster, "replaced", "0", 1);
    cluster->nodes[apart[1]].disk.fast_file = "state"; /* or each new term would be over before it is stored */
    cluster->nodes[apart[1]].disk.slow_factor = 1000;  /* one slow write; the entries after it gather behind it */
    for (unsigned i = 0; i < 5; i++) {
        if (i != apart[0] && i != apart[1]) {
            sim_cluster_isolate(cluster, i, true, true);
        }
    }
    for (unsigned i = 0; i < 25; i++) {
        if (i / 5 != i % 5 && i / 5 != apart[0] && i / 5 != apart[1] && i % 5 != apart[0] && i % 5 != apart[1]) {
            sim_net_block(&cluster->net, i / 5, i % 5, false);
        }
    }
    for (unsigned i = 0; i < 8; i++) { /* the former leader goes on writing, to itself and to the slow follower */
        sim_mixer_send(&cluster->mixer, apart[0], "INCR replaced");
        sim_cluster_run(cluster, 5 * MS);
        cluster->nodes[apart[1]].disk.slow_factor = 30000;
    }
    sim_cluster_expect(cluster, leads_apart, apart, 5 * SECOND, "liveness", "the majority elects a leader");
    if (cluster->world->violated) {
        return;
    }
    leader = (unsigned)sim_cluster_leader(cluster);
    second = (apart[1] + 1) % 5 == leader ? (apart[1] + 2) % 5 : (apart[1] + 1) % 5;
    third = 10 - apart[0] - apart[1] - leader - second;
    sim_cluster_isolate(cluster, third, true, true);
    sim_cluster_isolate(cluster, apart[0], true, true);
    step_block_pair(cluster, apart[1], leader, false);
    step_block_pair(cluster, apart[1], second, false);
    uint64_t applied = cluster->check.highest_applied;
    sim_mixer_send(&cluster->mixer, leader, "INCR replaced");
    sim_cluster_expect(cluster, applies_more, &applied, 60 * SECOND, "liveness", "three nodes of five accept writes");
    sim_node_crash(&cluster->nodes[apart[1]]);
    sim_node_crash(&cluster->nodes[leader]);
    sim_node_crash(&cluster->nodes[second]);
    sim_workload_start(&cluster->workload);
    cluster->nodes[apart[1]].disk.slow_factor = 1;
    sim_net_unblock_all(&cluster->net);
    sim_node_start(&cluster->nodes[apart[1]]);
    sim_cluster_run(cluster, 4 * SECOND);
}

static void link_chaos(struct sim_cluster *cluster)
{
    cluster->net.chaos = true;
    cluster->net.chaos_delay_us = 30 * MS;
    cluster->net.lose_ppm = 30000;
    cluster->net.double_ppm = 100000;
    sim_cluster_run(cluster, 5 * SECOND);
    step_crash_leaders(cluster);
}

static void link_late(struct sim_cluster *cluster)
{
    cluster->net.late = true;
    for (unsigned round = 0; round < 30 && !cluster->world->violated; round++) {
        for (unsigned i = 0; i < cluster->n_nodes; i++) {
            for (unsigned k = 0; k < cluster->n_nodes; k++) {
                if (i != k && sim_random_chance(&cluster->random, 400000)) {
                    sim_net_break(&cluster->net, i, k);
                }
            }
        }
        sim_cluster_run(cluster, sim_random_range(&cluster->random, 50 * MS, 400 * MS));
    }
}

/* Nobody hears the leader, but large frames of a follower reach it. They must not keep it in office. */
static void link_mute_arriving(struct sim_cluster *cluster)
{
    unsigned leader = step_leader(cluster);
    const unsigned follower = (leader + 1) % 3;

    sim_cluster_isolate(cluster, leader, false, true);
    for (unsigned i = 0; i < 400 && !step_other_leads(cluster, &leader) && !cluster->world->violated; i++) {
        sim_node_frame_arriving(&cluster->nodes[leader], follower);
        sim_cluster_run(cluster, 20 * MS);
    }
    step_require(cluster, step_other_leads(cluster, &leader), "another node takes over");
    sim_cluster_isolate(cluster, leader, false, false);
}

/* An entry takes several election timeouts on its way. Heartbeats and answers wait behind it. */
static void link_slow(struct sim_cluster *cluster)
{
    static char value[16 * KIB];
    const unsigned leader = step_leader(cluster);
    const uint64_t term = step_info(cluster, leader).term;

    sim_workload_stop(&cluster->workload);
    cluster->net.bytes_per_s = (uint64_t)sizeof value * SECOND / (3 * cluster->election_timeout_us);
    for (unsigned round = 0; round < 5 && !cluster->world->violated; round++) {
        memset(value, 'a' + (int)round, sizeof value);
        step_require(cluster, step_try_set(cluster, "large", value, sizeof value), "a large write succeeds");
        step_require(cluster, step_info(cluster, leader).term == term, "nobody stands for election meanwhile");
    }
    cluster->net.bytes_per_s = 0;
    sim_workload_start(&cluster->workload);
}

const struct sim_scenario sim_scenarios_links[] = {
    {"leader-mute", "one-way partition: nobody hears the leader", 3, 0, link_mute},
    {"leader-deaf", "one-way partition: the leader hears nobody, but the others hear it", 3, 0, link_deaf},
    {"isolated-tail", "an isolated leader's uncommitted entries are replaced when it returns", 5, 0, link_tail},
    {"elections", "many elections in a row", 5, 0, link_elections},
    {"double-vote", "a voter crashes after its vote, and meets another candidate of the same term", 3, 0,
     link_double_vote},
    {"pre-vote-term", "the node with the more complete log is in an earlier term", 3, 0, link_pre_vote_term},
    {"stale-read", "an isolated former leader must not answer reads", 3, 0, link_stale_read},
    {"replaced-in-flight", "entries are replaced while the disk still writes them: that write must not count", 5, 0,
     link_replaced},
    {"chaos", "frames are lost, duplicated and reordered", 3, 0, link_chaos},
    {"leader-mute-busy", "nobody hears the leader, and large frames reach it", 3, 0, link_mute_arriving},
    {"slow-links", "a large entry takes several election timeouts on its way", 3, 0, link_slow},
    {"late-frames", "frames of old connections arrive after those of newer ones", 3, 0, link_late},
    {0},
};
