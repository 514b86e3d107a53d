/* Scenarios in which nodes restart to get new copies of groups (cmd/lockstepd/control/regions/renewal.h). They send
 * the commands that the command line sends. Most of these starts crash before one of their changes to the folders. */
#include <stdio.h>
#include <string.h>

#include "cmd/lockstepd/util/uuid.h"
#include "tests/sim/groups/steps.h"
#include "tests/sim/sim_regions.h"

#define NEW_UUID "0123456789abcdef0404040404040404"
#define LOST 2u    /* the group c; nodes 6 to 8 have its votes */
#define CHANGES 9u /* a renewal makes no more, the order included */
#define SOURCE 1u  /* the node on which a new group begins */
#define SOURCE_ID "2"

static bool is_down_or_restarted(struct groups *g, void *before)
{
    const struct process *was = before, *p = &g->processes[was->position];

    return !p->is_up || p->n_restarts > was->n_restarts;
}

static bool has_leaders(struct groups *g, void *unused)
{
    (void)unused;
    return sim_cluster_leader(&g->clusters[0]) >= 0 && sim_cluster_leader(&g->clusters[1]) >= 0;
}

/* Send the command until the node restarts. Its first change to the folders is the order, which must be written. */
static void restart_by(struct groups *g, unsigned node, const char *line)
{
    struct process *p = &g->processes[node];
    const uint64_t until_us = g->world.now_us + 15 * SECOND;
    struct process before = *p;

    while (!g->world.violated && strcmp(groups_ask(g, node, line), "OK this node restarts") != 0) {
        if (g->world.now_us > until_us) {
            sim_world_violation(&g->world, "scenario", "node %u does not restart: %s", p->label, g->caller.reply);
        }
        sim_cluster_run(g->clusters, 50 * MS);
    }
    p->folders.fuse = (unsigned)((g->world.seed + node) % CHANGES);
    (void)groups_until(g, is_down_or_restarted, &before, "a node restarts");
    p->folders.fuse = 0;
    sim_node_start(&g->clusters[0].nodes[node]);
    step_require(g->clusters, p->is_up, "a start after an interrupted renewal succeeds");
    (void)groups_until(g, has_leaders, NULL, "the other groups have leaders");
}

static bool runs_next(const struct groups *g, unsigned node)
{
    return g->next->nodes[node].state == SIM_NODE_UP;
}

static void renew(struct groups *g, unsigned node)
{
    restart_by(g, node, "LOCKSTEP RECOVER RENEW");
    step_require(g->clusters, runs_next(g, node), "the node has the new group after its restart");
}

static void record_in(struct groups *g, unsigned n_groups, const char *step)
{
    for (unsigned i = 0; i < n_groups; i++) {
        char line[200];
        (void)snprintf(line, sizeof line, "LOCKSTEP RECOVER %s GROUP %c", step, 'a' + (int)i);
        groups_expect(g, line, "OK");
    }
}

static bool all_run_next(struct sim_cluster *first, void *unused)
{
    const struct groups *g = groups_of(first);
    bool all = true;

    (void)unused;
    for (unsigned i = 0; i < g->n_nodes; i++) {
        all = all && runs_next(g, i);
    }
    return all;
}

static void expect_everywhere(struct groups *g, const char *key, const char *value)
{
    for (unsigned i = 0; i < g->n_nodes && !g->world.violated; i++) {
        step_require(g->clusters, strcmp(groups_get(g, i, key), value) == 0,
                     "each node reads the key of the new group");
    }
}

/* The source has all acknowledged writes, so the clients' histories must be linearizable across the recovery. */
static void renew_lost(struct sim_cluster *first)
{
    struct groups *g = groups_of(first);
    char uuid[UUID_TEXT_BYTES], step[120];

    groups_stop_clients(g);
    groups_expect(g, "SET c:kept 1", "OK");
    sim_cluster_expect(&g->clusters[LOST], sim_cluster_is_converged, NULL, 5 * SECOND, "liveness", "copies are equal");
    sim_regions_crash(first, 'c');
    groups_prepare_next(g, NULL);
    g->next->check.highest_applied = g->clusters[LOST].check.highest_applied; /* the successor continues the indexes */
    uuid_format(g->processes[0].groups[LOST].uuid, uuid);
    (void)snprintf(step, sizeof step, "CLOSE %s " NEW_UUID " a", uuid);
    record_in(g, LOST, step);
    record_in(g, LOST, "SOURCE " NEW_UUID " " SOURCE_ID);
    renew(g, SOURCE);
    groups_expect(g, "SET c:new 2", "OK");
    record_in(g, LOST, "FOLLOW " NEW_UUID);
    clients_start(&g->clients);
    for (unsigned node = 0; node < 6 && !g->world.violated; node++) {
        if (node != SOURCE) {
            renew(g, node);
        }
    }
    groups_stop_clients(g);
    sim_regions_start(first, 'c');
    sim_cluster_expect(first, all_run_next, NULL, 60 * SECOND, "liveness", "returned nodes renew by themselves");
    expect_everywhere(g, "c:kept", "1");
    expect_everywhere(g, "c:new", "2");
}

static void renew_added(struct sim_cluster *first)
{
    struct groups *g = groups_of(first);

    groups_prepare_next(g, NULL);
    groups_expect(g, "LOCKSTEP RECOVER ADD orders " NEW_UUID " a " SOURCE_ID, "OK");
    renew(g, SOURCE);
    record_in(g, 1, "FOLLOW " NEW_UUID);
    for (unsigned node = 0; node < g->n_nodes && !g->world.violated; node++) {
        if (node != SOURCE) {
            renew(g, node);
        }
    }
    groups_expect(g, "LOCKSTEP PREFIX GIVE order: orders", "OK");
    groups_expect(g, "SET order:1 paid", "OK");
    expect_everywhere(g, "order:1", "paid");
    step_require(first, g->world.violated || store_keys(g->next->nodes[SOURCE].store) == 1,
                 "the key is in the added group");
}

static bool has_caught_up(struct groups *g, void *node)
{
    const struct sim_cluster *lost = &g->clusters[LOST];
    const int leader = sim_cluster_leader(lost);

    return leader >= 0 && store_digest(lost->nodes[*(unsigned *)node].store) == store_digest(lost->nodes[leader].store);
}

/* Each node outside the group's home replaces its copy, as `lockstep group repair` has it do. */
static void renew_copy(struct sim_cluster *first)
{
    struct groups *g = groups_of(first);

    for (unsigned node = 0; node < 6 && !g->world.violated; node++) {
        const struct sim_node *copy = &g->clusters[LOST].nodes[node];
        step_require(first, strcmp(groups_ask(g, node, "LOCKSTEP RECOVER RETIRE GROUP c"), "OK") == 0,
                     "a copy retires");
        restart_by(g, node, "LOCKSTEP RECOVER COPY 2 GROUP c");
        step_require(first, g->world.violated || replica_copy(copy->replica) == 2, "the node has a new copy");
        sim_cluster_run(first, 200 * MS);
        groups_crash(g, step_leader(&g->clusters[LOST])); /* a leader of the old copy's term would not send to it */
        (void)groups_until(g, has_caught_up, &node, "the new copy catches up");
    }
}

const struct sim_scenario sim_scenarios_renewals[] = {
    {"renew-lost", "a lost group begins again with one node's copy, and its region returns", 9, 0, renew_lost},
    {"renew-added", "all nodes restart for an added group, under load", 9, 0, renew_added},
    {"renew-copy", "nodes replace their copies of a group with empty ones, under load", 9, 0, renew_copy},
    {0},
};
