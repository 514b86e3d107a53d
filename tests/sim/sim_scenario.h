/* Named scenarios: regression tests of whole clusters. Each file in scenarios/ has a table of them; a new file is
 * listed in sim_scenario.c. */
#ifndef LOCKSTEP_TESTS_SIM_SIM_SCENARIO_H
#define LOCKSTEP_TESTS_SIM_SIM_SCENARIO_H

#include "tests/sim/sim_cluster.h"

struct sim_scenario {
    const char *name;   /* NULL ends a table */
    const char *doc;    /* one line */
    unsigned n_members; /* nodes in the first configuration */
    unsigned n_spare;   /* further nodes, which have empty disks and wait to be added */
    /* Called when there is a leader, and clients are busy. Afterwards sim_cluster_finish heals the cluster and checks
     * it. */
    void (*run)(struct sim_cluster *cluster);
};

/* A scenario whose name ends like this has no one-shot batches: the first shard coordinates all transactions. */
#define SIM_INTERACTIVE "-interactive"
/* Two rows of a table: a scenario, and its twin with interactive batches. */
#define SIM_BOTH_BATCHES(name, doc, ...)                                                                               \
    {name, doc, __VA_ARGS__},                                                                                          \
    {                                                                                                                  \
        name SIM_INTERACTIVE, doc, __VA_ARGS__                                                                         \
    }

/* Of the few scenarios whose nodes have other options than usual: called before the first start. */
struct sim_scenario_options {
    const char *name; /* of the scenario; NULL ends a table */
    void (*set)(struct sim_cluster *cluster);
};
void sim_scenario_set_options(const struct sim_scenario *scenario, struct sim_cluster *cluster);

/* Does it need the clients of groups/groups.h? Then `run` gets the cluster of the first group.
 * With nine nodes there are three regions, and a group for each of them. With three nodes there is one group. */
bool sim_scenario_has_groups(const struct sim_scenario *scenario);
/* Does it need shards/sharded.h? Then `run` gets the cluster of the first shard, and the spare nodes make up further
 * shards of the same size. Shards of six nodes have two regions. */
bool sim_scenario_has_shards(const struct sim_scenario *scenario);
/* Does it need merge/merged.h? Then `run` gets the cluster of the first group. */
bool sim_scenario_merges(const struct sim_scenario *scenario);
/* By number, from 0; NULL after the last one. */
const struct sim_scenario *sim_scenario_at(unsigned i);
const struct sim_scenario *sim_scenario_find(const char *name);

#endif
