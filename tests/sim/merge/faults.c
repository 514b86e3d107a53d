#include "tests/sim/merge/faults.h"

#include <stdlib.h>

#include "tests/sim/merge/sharding.h"
#include "tests/sim/sim_fault.h"

/* Longer applies delay heartbeats enough for an election. */
#define CALM_APPLY_US_MAX 2000u

/* Heals all, cuts off a region in one or both directions, cuts one link or all, or blocks directions by chance. */
static void cut(struct merged *m)
{
    const unsigned kind = (unsigned)sim_random_below(&m->random, 8);
    const unsigned region = (unsigned)sim_random_below(&m->random, MERGE_REGIONS);

    for (unsigned i = 0; i < MERGE_REGIONS * MERGE_REGIONS; i++) {
        const unsigned from = i / MERGE_REGIONS, to = i % MERGE_REGIONS;
        const bool touches = from == region || to == region;
        const bool blocks[] = {false,        touches,  touches, from == region,
                               to == region, !touches, true,    sim_random_chance(&m->random, 400000)};
        if (from != to) {
            merged_block(m, from, to, blocks[kind]);
        }
    }
}

/* All nodes of a region, or of the cluster, are down at once. */
static void outage(struct merged *m)
{
    const int region = 'a' + (int)sim_random_below(&m->random, MERGE_REGIONS);
    const bool is_total = sim_random_chance(&m->random, 200000);
    const uint64_t us = sim_random_range(&m->random, 200000, 4000000);

    for (unsigned i = 0; i < m->n_processes; i++) {
        if (is_total || m->layout[i % m->n_nodes] == region) {
            merged_restart(m, i, us + sim_random_below(&m->random, 300000));
        }
    }
}

static void calm_down(struct merged *m)
{
    m->clients.expects_no_error = true;
    for (unsigned i = 0; i < m->n_nodes * m->n_clusters; i++) {
        struct sim_node_config *config = &m->clusters[i / m->n_nodes].nodes[i % m->n_nodes].config;
        config->slow_apply_us = config->slow_apply_us < CALM_APPLY_US_MAX ? config->slow_apply_us : CALM_APPLY_US_MAX;
    }
}

/* Moves need linked regions. The next fault falls near the moment at which the first region decides. */
static void begin_move(struct merged *m)
{
    merged_cut_off(m, 0, false);
    merged_cut_off(m, 1, false);
    sharding_ask_any(m);
    if (sharding_await_freeze(m, 2000000) < MERGE_REGIONS) {
        sim_cluster_run(m->clusters, sim_random_delay(&m->random, 1000, 800000));
        if (!m->clients.expects_no_error && sim_random_chance(&m->random, 400000)) {
            merged_restart(m, (unsigned)sim_random_below(&m->random, m->n_processes), 200000);
        }
    }
}

static void run_cuts(struct merged *m, uint64_t duration_us, bool renews, struct sim_run_result *result)
{
    const uint64_t until_us = m->world.now_us + duration_us;
    const bool has_outages = !m->clients.expects_no_error && sim_random_chance(&m->random, 300000);
    const bool cuts_last = sim_random_chance(&m->random, 250000);
    const uint64_t gap_us = cuts_last ? duration_us : sim_random_range(&m->random, 100000, 1000000);

    sim_cluster_run(m->clusters, sim_random_below(&m->random, 300000));
    while (m->world.now_us < until_us && !m->world.violated) {
        const uint64_t us = 1 + sim_random_below(&m->random, 2 * gap_us), left_us = until_us - m->world.now_us;
        if (m->n_shards > 1 && (m->goals == 0 || sim_random_chance(&m->random, 700000))) {
            begin_move(m);
        }
        if (renews && sim_random_chance(&m->random, 300000)) {
            merged_renew(m, (unsigned)sim_random_below(&m->random, MERGE_REGIONS));
        } else if (has_outages && sim_random_chance(&m->random, 300000)) {
            outage(m);
            result->faults++;
        } else {
            cut(m);
            result->tally[SIM_TALLY_REGIONS]++;
        }
        sim_cluster_run(m->clusters, us < left_us ? us : left_us);
    }
}

void merge_faults_run(struct merged *m, uint64_t duration_us, struct sim_run_result *result)
{
    const bool is_calm = sim_random_chance(&m->random, 333333);
    const unsigned n = is_calm ? 0 : m->n_clusters;
    struct sim_faults *faults = calloc(m->n_clusters, sizeof *faults);

    if (faults == NULL) {
        abort();
    }
    if (is_calm) {
        calm_down(m);
    }
    for (unsigned k = 1; k < n; k++) {
        sim_faults_init(&faults[k], &m->clusters[k]);
        faults[k].gap_us *= 2 * m->n_shards * m->n_shards;
        faults[k].length_us /= 3;
        sim_faults_start(&faults[k]);
    }
    run_cuts(m, duration_us, !is_calm && sim_random_chance(&m->random, 300000), result);
    for (unsigned k = 1; k < n; k++) {
        sim_faults_stop(&faults[k]);
        result->faults += faults[k].inflicted;
    }
    free(faults);
}
