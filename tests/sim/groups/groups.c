#include "tests/sim/groups/groups.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/sim_fault.h"
#include "tests/sim/sim_regions.h"

#define CLIENTS 8u
/* Generous bounds: they catch a cluster that is stuck. */
#define WRITE_AGAIN_US 15000000u
#define CONVERGE_US 20000000u
#define READ_ALL_US 300000000u /* one key after the other, at a distance */

static const char *const layouts[] = {"aaabbb", "aaabbb", "aaabbc", "aaabbbccc"};

struct groups *groups_of(struct sim_cluster *first)
{
    return (struct groups *)(void *)((char *)first - offsetof(struct groups, clusters));
}

/* --- Life --------------------------------------------------------------------------------------------------------- */

/* Nodes after `options->n_members` are of a region that is added later, and have no clients. */
static void init(struct groups *g, const struct sim_options *options, const char *layout)
{
    struct sim_options own = *options;

    sim_world_init(&g->world, options->seed, options->verbose);
    g->n_nodes = (unsigned)strlen(layout);
    const unsigned n_members = options->n_members != 0 ? options->n_members : g->n_nodes;
    g->n_groups = (unsigned)(layout[n_members - 1] - 'a') + 1;
    own.world = &g->world;
    own.layout = layout;
    for (unsigned i = 0; i < g->n_groups; i++) {
        own.group = i;
        sim_cluster_init(&g->clusters[i], &own);
    }
    for (unsigned i = 0; i < g->n_nodes; i++) {
        struct sim_node *nodes[PROCESS_GROUPS_MAX];
        for (unsigned k = 0; k < g->n_groups; k++) {
            nodes[k] = &g->clusters[k].nodes[i];
        }
        process_init(&g->processes[i], nodes, g->n_groups);
        g->processes[i].is_lost = i >= n_members;
    }
    clients_init(&g->clients, g->processes, n_members, CLIENTS);
    caller_init(&g->caller, sim_random_fork(&g->world.random, 399));
    for (unsigned i = 0; i < GIVERS; i++) {
        giver_init(&g->givers[i], g->processes, g->n_nodes, sim_random_fork(&g->world.random, 400 + i));
    }
}

static unsigned n_clusters(const struct groups *g)
{
    return g->next != NULL ? (unsigned)(g->next - g->clusters) + 1 : g->n_groups;
}

void groups_prepare_next(struct groups *g, const char *name)
{
    struct sim_options options = g->clusters[0].options;

    options.group = n_clusters(g);
    assert(options.group < PROCESS_GROUPS_MAX);
    g->next = &g->clusters[options.group];
    sim_cluster_init(g->next, &options);
    for (unsigned i = 0; i < g->n_nodes; i++) {
        g->next->nodes[i].witness = NULL;
        g->processes[i].spares[options.group] = (struct process_spare){&g->next->nodes[i], name};
    }
}

static void fini(struct groups *g)
{
    apps_fini(&g->apps);
    for (unsigned i = 0; i < g->n_nodes; i++) {
        sim_node_crash(&g->clusters[0].nodes[i]);
        process_fini(&g->processes[i]);
    }
    clients_fini(&g->clients);
    for (unsigned i = 0; i < n_clusters(g); i++) {
        sim_cluster_fini(&g->clusters[i]);
    }
    sim_world_fini(&g->world);
}

/* --- The end ------------------------------------------------------------------------------------------------------ */

/* A group that was closed answers nobody, and its copies stay as they are. */
static bool is_lost(const struct groups *g, unsigned i)
{
    return g->clients.lost == 'a' + (int)i;
}

static bool have_written_since(struct sim_cluster *cluster, void *arg)
{
    const struct groups *g = arg;

    (void)cluster;
    for (unsigned i = 0; i < g->n_groups; i++) {
        if (!is_lost(g, i) && g->clients.last_write_us[i] <= g->clusters[0].recovery_us) {
            return false;
        }
    }
    return true;
}

static bool is_idle(struct sim_cluster *cluster, void *clients)
{
    (void)cluster;
    return clients_are_idle(clients);
}

static bool has_read_all(struct sim_cluster *cluster, void *clients)
{
    (void)cluster;
    return clients_have_read_all(clients);
}

static void expect_converged(struct groups *g)
{
    for (unsigned i = 0; i < n_clusters(g); i++) {
        const bool is_replaced = i < g->n_groups && g->processes[0].groups[i].node != g->clusters[i].nodes;
        const bool has_ended = i >= g->n_groups && g->clusters[i].nodes->lives > 0 &&
                               g->clusters[i].nodes->state != SIM_NODE_UP && g->processes[0].is_up;
        if (is_lost(g, i) || is_replaced || has_ended) {
            continue;
        }
        sim_cluster_expect(&g->clusters[i], sim_cluster_is_converged, NULL, CONVERGE_US, "convergence",
                           "all nodes reach the same index and content");
    }
}

static void finish(struct groups *g)
{
    const struct sim_history_limits limits = {.clock_spread_ms = g->clusters[0].clock_spread_ms, .rate_ppm = 50000};
    struct sim_cluster *first = &g->clusters[0];

    for (unsigned i = 0; i < GIVERS; i++) {
        giver_stop(&g->givers[i]);
    }
    for (unsigned i = 0; i < g->n_groups; i++) {
        sim_cluster_end_faults(&g->clusters[i]);
    }
    sim_cluster_start_all(first);
    for (unsigned i = 0; i < g->n_groups; i++) {
        sim_cluster_fit_ship_rate(&g->clusters[i]);
    }
    first->recovery_us = g->world.now_us;
    clients_start(&g->clients);
    sim_cluster_expect(first, have_written_since, g, WRITE_AGAIN_US, "liveness",
                       "the healed cluster answers writes in each group");
    clients_stop(&g->clients);
    sim_cluster_expect(first, is_idle, &g->clients, 5000000, "liveness", "all calls end");
    expect_converged(g);
    if (!g->world.violated) {
        clients_read_all(&g->clients);
        sim_cluster_expect(first, has_read_all, &g->clients, READ_ALL_US, "liveness", "all keys can be read");
        expect_converged(g);
    }
    if (!g->world.violated) {
        clients_check(&g->clients, &limits);
        apps_check(&g->apps);
    }
}

/* --- Runs --------------------------------------------------------------------------------------------------------- */

struct faults {
    struct sim_faults single;
    struct sim_region_faults regions;
};

static void run_random(struct groups *g, struct sim_run_result *result)
{
    struct faults *faults = calloc(g->n_groups, sizeof *faults);

    if (faults == NULL) {
        abort();
    }
    for (unsigned i = 0; i < g->n_groups; i++) {
        struct sim_cluster *cluster = &g->clusters[i];
        sim_faults_init(&faults[i].single, cluster);
        faults[i].single.gap_us *= g->n_groups;
        sim_region_faults_init(&faults[i].regions, cluster);
        faults[i].regions.gap_us *= g->n_groups;
        sim_clocks_init(&cluster->clocks, cluster);
    }
    sim_cluster_start_all(&g->clusters[0]);
    clients_start(&g->clients);
    apps_start(&g->apps, g->clusters, g->n_groups, g->clusters[0].options.app);
    for (unsigned i = 0; i < GIVERS; i++) {
        giver_start(&g->givers[i], 200000);
    }
    for (unsigned i = 0; i < g->n_groups; i++) {
        sim_faults_start(&faults[i].single);
        sim_region_faults_start(&faults[i].regions);
        sim_clocks_start(&g->clusters[i].clocks);
    }
    sim_cluster_run(&g->clusters[0], g->clusters[0].options.duration_us);
    apps_stop(&g->apps);
    for (unsigned i = 0; i < g->n_groups; i++) {
        sim_region_faults_stop(&faults[i].regions);
        sim_faults_stop(&faults[i].single);
        sim_clocks_stop(&g->clusters[i].clocks);
        result->faults += faults[i].single.inflicted;
        result->tally[SIM_TALLY_MOVES] += faults[i].regions.moves;
        result->tally[SIM_TALLY_REGIONS] += faults[i].regions.faults;
    }
    free(faults);
}

static void explain_violation(const struct groups *g)
{
    const struct sim_world *world = &g->world;
    char key[SIM_KEY_BYTES] = "";

    fprintf(stderr, "violation of \"%s\" at %.6f s (seed %" PRIu64 ", %u nodes, %u groups):\n    %s\n",
            world->invariant, (double)world->violation_us / 1e6, world->seed, g->n_nodes, g->n_groups,
            world->violation);
    if (strncmp(world->violation, "key ", 4) == 0) { /* print the history of that key only */
        const char *end = strstr(world->violation, ": ");
        (void)snprintf(key, sizeof key, "%.*s", (int)(end - world->violation - 4), world->violation + 4);
    }
    sim_world_print_log(world, 60);
    sim_history_print(&g->clients.history, key[0] != '\0' ? key : NULL, world->violation_us, 40);
}

static void sum_up(const struct groups *g, struct sim_run_result *result)
{
    result->violated = g->world.violated;
    memcpy(result->invariant, g->world.invariant, sizeof result->invariant);
    memcpy(result->text, g->world.violation, sizeof result->text);
    result->trace = g->world.trace;
    result->events = g->world.events;
    result->simulated_us = g->world.now_us;
    result->ops_ok = g->clients.ok;
    result->ops_failed = g->clients.failed;
    result->ops_unknown = g->clients.unknown;
    result->ops_checked = g->clients.history.ops_checked;
    result->too_hard = g->clients.history.too_hard;
    result->steps = g->clients.history.steps;
    result->tally[SIM_TALLY_GROUPS] = 1;
    result->tally[SIM_TALLY_APPS] = g->apps.replies;
    result->tally[SIM_TALLY_VERIFIED] = g->apps.verified;
    for (unsigned i = 0; i < GIVERS; i++) {
        result->tally[SIM_TALLY_GIVEN] += g->givers[i].given;
    }
    for (unsigned i = 0; i < g->n_groups; i++) {
        result->elections += g->clusters[i].check.elections;
    }
    for (unsigned i = 0; i < g->n_nodes; i++) {
        result->n_unknown += g->processes[i].n_unknown;
        result->n_tryagain += g->processes[i].n_tryagain;
        result->crashes += g->clusters[0].nodes[i].lives - 1;
    }
}

static bool all_lead(struct sim_cluster *cluster, void *arg)
{
    struct groups *g = arg;

    (void)cluster;
    for (unsigned i = 0; i < g->n_groups; i++) {
        if (sim_cluster_leader(&g->clusters[i]) < 0) {
            return false;
        }
    }
    return true;
}

static void run_scenario(struct groups *g, const struct sim_scenario *scenario)
{
    sim_cluster_start_all(&g->clusters[0]);
    sim_cluster_expect(&g->clusters[0], all_lead, g, 5000000, "liveness", "all groups have leaders");
    clients_start(&g->clients);
    sim_cluster_run(&g->clusters[0], 500000);
    if (!g->world.violated) {
        scenario->run(&g->clusters[0]);
    }
}

void groups_run(const struct sim_options *options, const struct sim_scenario *scenario, bool explain,
                struct sim_run_result *result)
{
    struct groups *g = calloc(1, sizeof *g);
    struct sim_options own = *options;
    struct sim_random random;

    if (g == NULL) {
        abort();
    }
    *result = (struct sim_run_result){.violated = false};
    sim_random_init(&random, options->seed);
    own.plain = scenario != NULL;
    own.n_members = scenario != NULL && scenario->n_spare > 0 ? scenario->n_members : 0;
    if (own.n_members != 0) {
        init(g, &own, "aaabbb");
    } else if (scenario != NULL) {
        init(g, &own, scenario->n_members == 3 ? "aaa" : "aaabbbccc");
    } else {
        init(g, &own, layouts[sim_random_below(&random, 4)]);
    }
    if (scenario != NULL) {
        run_scenario(g, scenario);
    } else {
        run_random(g, result);
    }
    finish(g);
    sum_up(g, result);
    if (result->violated && explain) {
        explain_violation(g);
    }
    fini(g);
    free(g);
}
