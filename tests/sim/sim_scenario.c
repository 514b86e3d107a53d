#include "tests/sim/sim_scenario.h"

#include <string.h>

#include "tests/sim/sim_knobs.h"
#include "tests/sim/sites/scenarios.h"

extern const struct sim_scenario sim_scenarios_crashes[], sim_scenarios_links[], sim_scenarios_leases[],
    sim_scenarios_clocks[], sim_scenarios_disks[], sim_scenarios_upgrade[], sim_scenarios_quarantine[],
    sim_scenarios_rebuild[], sim_scenarios_members[], sim_scenarios_install[], sim_scenarios_files_in_use[],
    sim_scenarios_snapshots[], sim_scenarios_permits[], sim_scenarios_strangers[], sim_scenarios_apply[],
    sim_scenarios_stall[], sim_scenarios_regions[], sim_scenarios_moves[], sim_scenarios_groups[],
    sim_scenarios_types[], sim_scenarios_ledger[], sim_scenarios_tokens[], sim_scenarios_fills[],
    sim_scenarios_timeouts[], sim_scenarios_waiting[], sim_scenarios_once[], sim_scenarios_node_sessions[],
    sim_scenarios_parts[], sim_scenarios_dropped[], sim_scenarios_shard_moves[], sim_scenarios_shard_requests[],
    sim_scenarios_shard_relay[], sim_scenarios_shard_keys[], sim_scenarios_shard_cost[], sim_scenarios_shard_regions[],
    sim_scenarios_shard_restores[], sim_scenarios_shard_tunnels[], sim_scenarios_shard_admin[],
    sim_scenarios_shard_jobs[], sim_scenarios_shard_recovery[], sim_scenarios_merge[], sim_scenarios_merge_shards[],
    sim_scenarios_followers[], sim_scenarios_spares[], sim_scenarios_renewals[], sim_scenarios_limits[],
    sim_scenarios_overlap[], sim_scenarios_jobs[], sim_scenarios_neighbours[], sim_scenarios_damage[],
    sim_scenarios_health[], sim_scenarios_shard_links[];

#define TABLE(name) extern const struct sim_scenario name[];
#include "tests/sim/transactions/tables.def"
#undef TABLE

extern const struct sim_scenario sim_scenarios_hung_disks[], sim_scenarios_tiering[], sim_scenarios_lasting[];
extern const struct sim_scenario_options sim_scenario_options_timeouts[], sim_scenario_options_expiry[],
    sim_scenario_options_tiering[], sim_scenario_options_moves[];

static const struct sim_scenario *const tables[] = {
    sim_scenarios_crashes,        sim_scenarios_links,          sim_scenarios_leases,
    sim_scenarios_clocks,         sim_scenarios_disks,          sim_scenarios_upgrade,
    sim_scenarios_quarantine,     sim_scenarios_rebuild,        sim_scenarios_members,
    sim_scenarios_install,        sim_scenarios_files_in_use,   sim_scenarios_snapshots,
    sim_scenarios_permits,        sim_scenarios_strangers,      sim_scenarios_apply,
    sim_scenarios_stall,          sim_scenarios_regions,        sim_scenarios_moves,
    sim_scenarios_groups,         sim_scenarios_types,          sim_scenarios_ledger,
    sim_scenarios_tokens,         sim_scenarios_fills,          sim_scenarios_timeouts,
    sim_scenarios_waiting,        sim_scenarios_once,           sim_scenarios_node_sessions,
    sim_scenarios_parts,          sim_scenarios_dropped,        sim_scenarios_shard_moves,
    sim_scenarios_shard_requests, sim_scenarios_shard_keys,     sim_scenarios_shard_cost,
    sim_scenarios_shard_regions,  sim_scenarios_shard_restores, sim_scenarios_shard_tunnels,
    sim_scenarios_shard_admin,    sim_scenarios_shard_jobs,     sim_scenarios_merge,
    sim_scenarios_followers,      sim_scenarios_shard_recovery, sim_scenarios_spares,
    sim_scenarios_merge_shards,   sim_scenarios_renewals,       sim_scenarios_limits,
    sim_scenarios_overlap,        sim_scenarios_jobs,           sim_scenarios_damage,
    sim_scenarios_health,         sim_scenarios_neighbours,     sim_scenarios_shard_links,
    sim_scenarios_shard_relay,
#define TABLE(name) name,
#include "tests/sim/transactions/tables.def"
#undef TABLE
    sim_scenarios_hung_disks,     sim_scenarios_tiering,        sim_scenarios_lasting,
};

const struct sim_scenario *sim_scenario_at(unsigned i)
{
    for (unsigned k = 0; k < sizeof tables / sizeof tables[0]; k++) {
        for (const struct sim_scenario *scenario = tables[k]; scenario->name != NULL; scenario++) {
            if (i-- == 0) {
                return scenario;
            }
        }
    }
    return sites_scenario_at(i);
}

void sim_scenario_set_options(const struct sim_scenario *scenario, struct sim_cluster *cluster)
{
    static const struct sim_scenario_options *const all[] = {sim_scenario_options_timeouts, sim_scenario_options_expiry,
                                                             sim_scenario_options_tiering, sim_scenario_options_moves};

    if (strstr(scenario->name, SIM_INTERACTIVE) != NULL) {
        sim_knobs.server.one_shot_bytes = 1;
    }
    for (size_t i = 0; i < sizeof all / sizeof all[0]; i++) {
        for (const struct sim_scenario_options *o = all[i]; o->name != NULL; o++) {
            if (strcmp(o->name, scenario->name) == 0) {
                o->set(cluster);
            }
        }
    }
}

static bool is_in(const struct sim_scenario *table, const struct sim_scenario *scenario)
{
    while (table->name != NULL && table != scenario) {
        table++;
    }
    return table->name != NULL;
}

bool sim_scenario_has_groups(const struct sim_scenario *scenario)
{
    return is_in(sim_scenarios_groups, scenario) || is_in(sim_scenarios_waiting, scenario) ||
           is_in(sim_scenarios_once, scenario) || is_in(sim_scenarios_node_sessions, scenario) ||
           is_in(sim_scenarios_parts, scenario) || is_in(sim_scenarios_renewals, scenario) ||
           is_in(sim_scenarios_limits, scenario) || is_in(sim_scenarios_jobs, scenario) ||
           is_in(sim_scenarios_neighbours, scenario);
}

bool sim_scenario_has_shards(const struct sim_scenario *scenario)
{
    bool has_transactions = false;

#define TABLE(name) has_transactions = has_transactions || is_in(name, scenario);
#include "tests/sim/transactions/tables.def"
#undef TABLE
    return is_in(sim_scenarios_shard_moves, scenario) || is_in(sim_scenarios_shard_requests, scenario) ||
           is_in(sim_scenarios_shard_keys, scenario) || is_in(sim_scenarios_shard_cost, scenario) ||
           is_in(sim_scenarios_shard_regions, scenario) || is_in(sim_scenarios_shard_restores, scenario) ||
           is_in(sim_scenarios_shard_tunnels, scenario) || is_in(sim_scenarios_shard_admin, scenario) ||
           is_in(sim_scenarios_shard_jobs, scenario) || is_in(sim_scenarios_shard_recovery, scenario) ||
           is_in(sim_scenarios_shard_links, scenario) || is_in(sim_scenarios_shard_relay, scenario) ||
           is_in(sim_scenarios_tiering, scenario) || has_transactions;
}

bool sim_scenario_merges(const struct sim_scenario *scenario)
{
    return is_in(sim_scenarios_merge, scenario) || is_in(sim_scenarios_merge_shards, scenario);
}

const struct sim_scenario *sim_scenario_find(const char *name)
{
    const struct sim_scenario *scenario;

    for (unsigned i = 0; (scenario = sim_scenario_at(i)) != NULL; i++) {
        if (strcmp(scenario->name, name) == 0) {
            return scenario;
        }
    }
    return NULL;
}
