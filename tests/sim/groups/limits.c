/* Scenarios on the limit of the data, which each node derives from its machine (cmd/lockstepd/node/limits/). */
#include <stdio.h>
#include <string.h>

#include "tests/sim/groups/steps.h"
#include "tests/sim/sim_regions.h"

#define SMALL_BYTES (2048u * KIB)
#define VALUE_BYTES (16u * KIB)
/* Data may take 70 % of a machine, and one write for each group may pass that. */
#define DATA_BYTES_MAX(n_groups) (SMALL_BYTES / 10 * 7 + (n_groups)*2 * VALUE_BYTES)

/* Write to the keys that begin with `prefix` until the node refuses for lack of memory. */
static void fill(struct groups *g, unsigned node, const char *prefix)
{
    for (unsigned i = 0; !g->world.violated; i++) {
        char line[80];
        (void)snprintf(line, sizeof line, "SETRANGE %sfill%u %u x", prefix, i, VALUE_BYTES);
        if (strncmp(groups_ask(g, node, line), "OOM", 3) == 0) {
            return;
        }
        step_require(g->clusters, i * VALUE_BYTES < SMALL_BYTES, "writes are refused before the machine is full");
        sim_cluster_run(g->clusters, 5 * MS);
    }
}

/* A node notices the change within a second, and then tells the others through the log. */
static void resize(struct groups *g, unsigned from, unsigned to, uint64_t bytes)
{
    for (unsigned i = from; i < to; i++) {
        g->processes[i].memory_bytes = bytes;
    }
    sim_cluster_run(g->clusters, 2 * SECOND);
}

static void expect_held(struct groups *g, unsigned node)
{
    uint64_t bytes = 0;

    for (unsigned i = 0; i < g->n_groups; i++) {
        sim_cluster_expect(&g->clusters[i], sim_cluster_is_converged, NULL, 10 * SECOND, "liveness",
                           "copies are equal");
        bytes += store_memory(g->clusters[i].nodes[node].store);
    }
    sim_world_log(&g->world, "the groups hold %llu bytes", (unsigned long long)bytes);
    step_require(g->clusters, bytes <= DATA_BYTES_MAX(g->n_groups), "the data fits into the smallest machine");
    step_require(g->clusters, bytes >= SMALL_BYTES / 4, "the data uses a good part of the memory");
}

/* The limit holds also while the small node is down, and under a leader that has restarted since. */
static void memory_smallest_voter(struct sim_cluster *first)
{
    struct groups *g = groups_of(first);
    const unsigned small = step_follower(first), leader = step_leader(first);
    const uint64_t large_bytes = g->processes[small].memory_bytes;

    groups_stop_clients(g);
    resize(g, small, small + 1, SMALL_BYTES);
    sim_node_crash(&first->nodes[small]);
    groups_crash(g, leader);
    groups_expect(g, "SET key 1", "OK");
    fill(g, step_leader(first), "");
    sim_node_start(&first->nodes[small]);
    expect_held(g, small);
    resize(g, small, small + 1, large_bytes);
    groups_expect(g, "SET key 2", "OK");
}

/* Neither side of a cut hears what the other one writes, and all nodes get all of it afterwards. */
static void memory_shared_cut(struct sim_cluster *first)
{
    struct groups *g = groups_of(first);
    const uint64_t large_bytes = g->processes[0].memory_bytes;

    groups_stop_clients(g);
    resize(g, 0, g->n_nodes, SMALL_BYTES);
    for (unsigned i = 0; i < g->n_groups; i++) {
        sim_regions_cut(&g->clusters[i], 'c', true, true);
    }
    sim_cluster_run(first, 2 * SECOND);
    fill(g, 0, "");
    fill(g, 3, "b:");
    fill(g, 6, "c:");
    for (unsigned i = 0; i < g->n_groups; i++) {
        sim_net_unblock_all(&g->clusters[i].net);
    }
    expect_held(g, 0);
    resize(g, 0, g->n_nodes, large_bytes);
}

/* What a follower does not take waits in the leader's log, not in the link. Writes go on without it. */
static void memory_lagging_follower(struct sim_cluster *first)
{
    struct groups *g = groups_of(first);
    const uint64_t large_bytes = g->processes[0].memory_bytes;

    groups_stop_clients(g);
    resize(g, 0, g->n_nodes, SMALL_BYTES);
    const unsigned leader = step_leader(first), follower = step_follower(first);
    first->net.queue_bytes_max = SMALL_BYTES;
    first->net.patience_us = 60 * SECOND;
    sim_net_block(&first->net, leader, follower, true);
    for (unsigned i = 0; i < SMALL_BYTES / 4 / 8000; i++) {
        groups_expect(g, "EVAL return(redis.call('SET',KEYS[1],string.rep('v',8000))) 1 key", "OK");
    }
    const uint64_t queued = sim_net_queued_bytes(&first->net, leader, follower);
    sim_world_log(&g->world, "the link holds %llu bytes", (unsigned long long)queued);
    step_require(first, queued > 8000 && queued < SMALL_BYTES / 12, "the link holds a window of entries");
    groups_crash(g, leader);
    sim_net_unblock_all(&first->net);
    groups_expect(g, "SET key 1", "OK");
    sim_cluster_expect(first, sim_cluster_is_converged, NULL, 10 * SECOND, "liveness", "copies are equal");
    resize(g, 0, g->n_nodes, large_bytes);
}

/* --- A maxmemory above the machines' memory ----------------------------------------------------------------------- */

#define OVERCOMMITTED_BYTES (20480u * KIB)
/* The machines have room for one such value. */
#define LARGE_BYTES "8500000"

static const char *const large_keys[] = {"large", "b:large", "c:large"};

static void overcommit(struct groups *g)
{
    groups_stop_clients(g);
    groups_expect(g, "CONFIG SET maxmemory 1gb", "OK");
    for (unsigned i = 0; i < g->n_nodes; i++) {
        g->processes[i].has_no_swap = true;
    }
    resize(g, 0, g->n_nodes, OVERCOMMITTED_BYTES);
}

/* Each group's leader gets a large write, within a few round trips of the others. */
static void begin_large_writes(struct groups *g, struct caller *callers)
{
    for (unsigned i = 0; i < 3; i++) {
        char line[80];
        (void)snprintf(line, sizeof line, "SETRANGE %s " LARGE_BYTES " x", large_keys[i]);
        caller_init(&callers[i], sim_random_fork(&g->clusters->random, i));
        caller_ask(&callers[i], &g->processes[step_leader(&g->clusters[i])], line);
        sim_cluster_run(g->clusters, sim_random_below(&g->clusters->random, 50 * MS));
    }
}

/* Returns how many of the large values exist, and deletes them. */
static unsigned end_large_writes(struct groups *g, struct caller *callers)
{
    unsigned n = 0;

    for (unsigned i = 0; i < 3; i++) {
        (void)groups_until(g, groups_is_answered, &callers[i], "the large write is answered");
        caller_give_up(&callers[i]);
    }
    for (unsigned i = 0; i < 3; i++) {
        sim_cluster_expect(&g->clusters[i], sim_cluster_is_converged, NULL, 10 * SECOND, "liveness",
                           "copies are equal");
        n += store_memory(g->clusters[i].nodes[step_leader(&g->clusters[i])].store) > OVERCOMMITTED_BYTES / 4;
        sim_world_log(&g->world, "the write of %s got %s", large_keys[i], callers[i].reply);
    }
    for (unsigned i = 0; i < 3; i++) {
        char line[80];
        (void)snprintf(line, sizeof line, "SET %s small", large_keys[i]);
        groups_expect(g, line, "OK");
    }
    sim_cluster_run(g->clusters, 2 * SECOND);
    return n;
}

static void memory_large_writes(struct sim_cluster *first)
{
    struct groups *g = groups_of(first);
    struct caller callers[3];

    overcommit(g);
    begin_large_writes(g, callers);
    step_require(first, end_large_writes(g, callers) == 1, "exactly one large write is taken");
}

/* The notice of the crashed leader must neither be ignored too early, nor hold up later writes. */
static void memory_large_writes_crash(struct sim_cluster *first)
{
    struct groups *g = groups_of(first);
    struct caller callers[3];

    overcommit(g);
    begin_large_writes(g, callers);
    sim_cluster_run(first, sim_random_below(&first->random, 500 * MS));
    groups_crash(g, step_leader(&g->clusters[sim_random_below(&first->random, 3)]));
    step_require(first, end_large_writes(g, callers) <= 1, "at most one large write is taken");
    begin_large_writes(g, callers);
    step_require(first, end_large_writes(g, callers) == 1, "exactly one large write is taken");
}

const struct sim_scenario sim_scenarios_limits[] = {
    {"memory-smallest-voter", "one voter's machine shrinks, and later grows again", 3, 0, memory_smallest_voter},
    {"memory-shared-cut", "groups that share the nodes' memory fill up on both sides of a cut", 9, 0,
     memory_shared_cut},
    {"memory-lagging-follower", "a small follower takes no entries for a while", 9, 0, memory_lagging_follower},
    {"memory-large-writes", "three overcommitted groups get a large write at once", 9, 0, memory_large_writes},
    {"memory-large-writes-crash", "a leader crashes while overcommitted groups agree on large writes", 9, 0,
     memory_large_writes_crash},
    {0},
};
