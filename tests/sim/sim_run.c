#include "tests/sim/sim_run.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/apps/apps.h"
#include "tests/sim/groups/groups.h"
#include "tests/sim/merge/merged.h"
#include "tests/sim/scenarios/lasting.h"
#include "tests/sim/sim_knobs.h"
#include "tests/sim/sites/scenarios.h"
#include "tests/sim/shards/sharded.h"
#include "tests/sim/sim_fault.h"
#include "tests/sim/sim_members.h"
#include "tests/sim/sim_mismatch.h"
#include "tests/sim/sim_regions.h"
#include "tests/sim/sim_spares.h"
#include "tests/sim/sim_timeouts.h"

const char *const sim_tally_names[SIM_TALLIES] = {
    [SIM_TALLY_TAKEN] = "snapshots taken",
    [SIM_TALLY_PUT_OFF] = "snapshots put off for another node's",
    [SIM_TALLY_OVERDUE] = "snapshots begun without a permit",
    [SIM_TALLY_FETCHED] = "snapshots installed from another node",
    [SIM_TALLY_RESUMED] = "snapshots fetched in several attempts",
    [SIM_TALLY_CHANGES] = "membership changes committed",
    [SIM_TALLY_SPARES] = "members replaced by spares",
    [SIM_TALLY_DAMAGES] = "files damaged",
    [SIM_TALLY_OUTAGES] = "clusters that rightly stay down after damage",
    [SIM_TALLY_ERRORS] = "disk requests failed",
    [SIM_TALLY_TORN] = "writes torn",
    [SIM_TALLY_OVERLAPPED] = "log writes overlapped",
    [SIM_TALLY_OVERLAPS_CUT] = "crashes during overlapping writes",
    [SIM_TALLY_FULL] = "disks made nearly full",
    [SIM_TALLY_NO_SPACE] = "requests refused by a full disk",
    [SIM_TALLY_SLOW] = "disks made slow",
    [SIM_TALLY_RATES] = "changes of a clock's rate within the bound",
    [SIM_TALLY_JUMPS] = "jumps of a wall clock",
    [SIM_TALLY_MOVES] = "homes moved",
    [SIM_TALLY_TIMEOUTS] = "election timeouts changed",
    [SIM_TALLY_REGIONS] = "regions cut off or killed",
    [SIM_TALLY_STALLS] = "stalls of a node",
    [SIM_TALLY_GROUPS] = "clusters with several groups",
    [SIM_TALLY_GIVEN] = "prefixes given to another group",
    [SIM_TALLY_APPS] = "replies to applications",
    [SIM_TALLY_VERIFIED] = "writes near a deadline verified",
    [SIM_TALLY_HANDED] = "moves of slots",
    [SIM_TALLY_ABORTED] = "moves of slots aborted",
    [SIM_TALLY_COMPARED] = "keys compared across a move",
    [SIM_TALLY_MOVED] = "redirects followed",
    [SIM_TALLY_CROSSED] = "requests across shards",
    [SIM_TALLY_PREPARED] = "batches prepared",
    [SIM_TALLY_LOST] = "shards lost and recovered",
    [SIM_TALLY_MERGED] = "steps merged",
    [SIM_TALLY_RESYNCS] = "comparisons of merge groups",
    [SIM_TALLY_CONFLICTS] = "conflicts between regions",
    [SIM_TALLY_ORIGINS] = "new origins",
    [SIM_TALLY_LIMITED] = "memory limits",
    [SIM_TALLY_SOLD] = "units of bounded counters spent",
    [SIM_TALLY_COLD_READS] = "reads of cold values",
    [SIM_TALLY_READ_AHEADS] = "reads ahead",
    [SIM_TALLY_COLLECTIONS] = "cold bytes moved to collect garbage",
    [SIM_TALLY_SCRATCH_FAULTS] = "requests to a scratch disk failed or damaged",
    [SIM_TALLY_SCRATCH_FAILURES] = "restarts caused by a scratch disk",
};

static void tally(const struct sim_cluster *cluster, struct sim_run_result *result)
{
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        const struct sim_node_tally of = sim_node_tally(&cluster->nodes[i]);
        const struct sim_disk *disk = &cluster->nodes[i].disk;

        result->tally[SIM_TALLY_TAKEN] += of.taken;
        result->tally[SIM_TALLY_PUT_OFF] += of.put_off;
        result->tally[SIM_TALLY_OVERDUE] += of.overdue;
        result->tally[SIM_TALLY_FETCHED] += of.fetched;
        result->tally[SIM_TALLY_RESUMED] += of.resumed;
        result->tally[SIM_TALLY_DAMAGES] += cluster->nodes[i].damages;
        result->tally[SIM_TALLY_ERRORS] += disk->errors;
        result->tally[SIM_TALLY_TORN] += disk->torn;
        result->tally[SIM_TALLY_OVERLAPPED] += disk->overlapped;
        result->tally[SIM_TALLY_OVERLAPS_CUT] += disk->overlaps_cut;
        result->tally[SIM_TALLY_NO_SPACE] += disk->no_space;
    }
    const unsigned n = cluster->check.n_configurations;
    result->tally[SIM_TALLY_CHANGES] = n > 0 ? n - 1 : 0;
}

static void run_random(struct sim_cluster *cluster, struct apps *apps, struct sim_run_result *result)
{
    struct sim_faults faults;
    struct sim_members members;
    struct sim_spares spares;
    struct sim_region_faults regions;
    struct sim_timeouts timeouts;

    sim_faults_init(&faults, cluster);
    sim_members_init(&members, cluster);
    sim_region_faults_init(&regions, cluster);
    sim_timeouts_init(&timeouts, cluster);
    sim_clocks_init(&cluster->clocks, cluster);
    faults.broken_clock = (unsigned)(sim_clocks_victim(&cluster->clocks) + 1); /* no other clock may be wrong besides
                                                                                * the wild one */
    sim_cluster_start_all(cluster);
    sim_workload_start(&cluster->workload);
    if (sim_random_chance(&cluster->mixer.random, 500000)) {
        sim_mixer_start(&cluster->mixer, sim_random_range(&cluster->mixer.random, 2000, 20000));
    }
    if (!cluster->options.wild_clocks) { /* applications excuse no stale read */
        apps_start(apps, cluster, 1, cluster->options.app);
    }
    sim_faults_start(&faults);
    if (!sim_spares_draw(&spares, cluster) ||
        cluster->options.seed % 4 == 0) { /* other changes soon use up all nodes */
        sim_members_start(&members);
    }
    sim_region_faults_start(&regions);
    sim_timeouts_start(&timeouts);
    sim_clocks_start(&cluster->clocks);
    sim_cluster_run(cluster, cluster->options.duration_us);
    apps_stop(apps);
    sim_members_stop(&members);
    sim_spares_stop(&spares);
    sim_region_faults_stop(&regions);
    sim_timeouts_stop(&timeouts);
    sim_faults_stop(&faults);
    sim_clocks_stop(&cluster->clocks);
    if (!cluster->options.wild_clocks && !cluster->world->violated) {
        lasting_run(cluster);
    }
    result->faults = faults.inflicted;
    result->tally[SIM_TALLY_SPARES] = spares.done;
    result->tally[SIM_TALLY_MOVES] = regions.moves;
    result->tally[SIM_TALLY_TIMEOUTS] = timeouts.accepted;
    result->tally[SIM_TALLY_REGIONS] = regions.faults;
    result->tally[SIM_TALLY_FULL] = faults.full;
    result->tally[SIM_TALLY_SLOW] = faults.slow;
    result->tally[SIM_TALLY_RATES] = cluster->clocks.rate_changes;
    result->tally[SIM_TALLY_JUMPS] = faults.wall_jumps;
    result->tally[SIM_TALLY_STALLS] = faults.stalls;
}

static void run_scenario(struct sim_cluster *cluster, const struct sim_scenario *scenario)
{
    sim_scenario_set_options(scenario, cluster);
    sim_cluster_start_all(cluster);
    if (!sim_cluster_expect(cluster, sim_cluster_has_leader, NULL, 5000000, "liveness", "a leader is elected")) {
        return;
    }
    sim_workload_start(&cluster->workload);
    sim_cluster_run(cluster, 500000);
    if (!cluster->world->violated) {
        scenario->run(cluster);
    }
}

static void explain_violation(struct sim_cluster *cluster)
{
    const struct sim_world *world = cluster->world;
    const char *key = NULL;
    char copy[SIM_KEY_BYTES] = "";

    fprintf(stderr, "violation of \"%s\" at %.6f s (seed %" PRIu64 ", %u nodes):\n    %s\n", world->invariant,
            (double)world->violation_us / 1e6, world->seed, cluster->n_nodes, world->violation);
    if (strncmp(world->violation, "key ", 4) == 0) { /* print the history of that key only */
        snprintf(copy, sizeof copy, "%.*s", (int)strcspn(world->violation + 4, ":"), world->violation + 4);
        key = copy;
    }
    fprintf(stderr, "  the last events:\n");
    sim_world_print_log(world, 60);
    fprintf(stderr, "  operations around that time%s%s:\n", key == NULL ? "" : " on key ", key == NULL ? "" : key);
    sim_history_print(&cluster->history, key, world->violation_us, key == NULL ? 30 : 60);
}

/* Half of the random runs that are to have regions have a group for each of them. */
static bool has_groups(const struct sim_options *options, const struct sim_scenario *scenario)
{
    return scenario != NULL ? sim_scenario_has_groups(scenario) : options->regions && options->seed % 2 == 1;
}

static void run_one_group(const struct sim_options *options, const struct sim_scenario *scenario, bool explain,
                          struct sim_run_result *result)
{
    struct sim_cluster *cluster = calloc(1, sizeof *cluster);
    struct sim_options own = *options;
    struct apps apps = {0};

    if (cluster == NULL) {
        abort();
    }
    memset(result, 0, sizeof *result);
    own.plain = scenario != NULL;
    if (scenario != NULL) {
        own.n_nodes = own.n_nodes != 0 ? own.n_nodes : scenario->n_members + scenario->n_spare;
        own.n_members = scenario->n_spare != 0 ? scenario->n_members : 0;
    }
    sim_cluster_init(cluster, &own);
    if (scenario != NULL) {
        run_scenario(cluster, scenario);
    } else {
        run_random(cluster, &apps, result);
    }
    sim_cluster_finish(cluster);
    apps_check(&apps);
    result->tally[SIM_TALLY_APPS] = apps.replies;
    result->tally[SIM_TALLY_VERIFIED] = apps.verified;
    result->tally[SIM_TALLY_OUTAGES] = cluster->stays_down;
    result->violated = cluster->world->violated;
    memcpy(result->invariant, cluster->world->invariant, sizeof result->invariant);
    memcpy(result->text, cluster->world->violation, sizeof result->text);
    tally(cluster, result);
    result->trace = cluster->world->trace;
    result->events = cluster->world->events;
    result->simulated_us = cluster->world->now_us;
    result->ops_ok = cluster->workload.ok;
    result->ops_failed = cluster->workload.failed;
    result->ops_unknown = cluster->workload.unknown;
    result->ops_checked = cluster->history.ops_checked;
    result->too_hard = cluster->history.too_hard;
    result->steps = cluster->history.steps;
    result->elections = cluster->check.elections;
    result->recovery_us = cluster->recovery_us;
    result->wild_episodes = cluster->clocks.episodes;
    result->stale = cluster->clocks.stale;
    memcpy(result->stale_text, cluster->clocks.stale_text, sizeof result->stale_text);
    result->late_max_us = cluster->clocks.late_max_us;
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        result->crashes += cluster->nodes[i].lives - 1;
        result->n_unknown += cluster->processes[i].n_unknown;
        result->n_tryagain += cluster->processes[i].n_tryagain;
        result->local_reads += cluster->nodes[i].local_reads;
    }
    if (result->violated && explain) {
        explain_violation(cluster);
    }
    apps_fini(&apps);
    sim_cluster_fini(cluster);
    free(cluster);
}

void sim_run(const struct sim_options *options, const struct sim_scenario *scenario, bool explain,
             struct sim_run_result *result)
{
    sim_knobs = scenario == NULL ? sim_knobs_draw(options->seed) : sim_knobs_default();
    if (options->tiering || (scenario == NULL && !options->merge && !options->wild_clocks)) {
        sim_knobs.tiering = sim_knobs_draw_tiering(options->seed, options->tiering);
    }
    scratch_totals = (struct scratch_totals){0};
    sim_mismatch_reset();
    if (sites_scenario_run(options, scenario, explain, result)) {
        return;
    }
    if (scenario != NULL ? sim_scenario_merges(scenario) : options->merge) {
        merged_run(options, scenario, explain, result);
    } else if (scenario != NULL ? sim_scenario_has_shards(scenario) : options->n_shards != 0) {
        sharded_run(options, scenario, explain, result);
    } else if (has_groups(options, scenario)) {
        groups_run(options, scenario, explain, result);
    } else {
        run_one_group(options, scenario, explain, result);
    }
    result->tally[SIM_TALLY_COLD_READS] = scratch_totals.reads;
    result->tally[SIM_TALLY_READ_AHEADS] = scratch_totals.read_aheads;
    result->tally[SIM_TALLY_COLLECTIONS] = scratch_totals.moved_bytes;
    result->tally[SIM_TALLY_SCRATCH_FAULTS] = scratch_totals.faults;
    result->tally[SIM_TALLY_SCRATCH_FAILURES] = scratch_totals.failures;
}
