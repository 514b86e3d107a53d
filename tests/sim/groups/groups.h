/* A simulated cluster with several regions and a group for each, as lockstepd runs them. Owns a sim_cluster for each
 * group: its replicas, network, disks and checks. The nodes of one position are one process (process.h). Faults and
 * steps of scenarios that are written for a sim_cluster work on each of the groups. Also owns the clients, and who
 * gives prefixes. */
#ifndef LOCKSTEP_TESTS_SIM_GROUPS_GROUPS_H
#define LOCKSTEP_TESTS_SIM_GROUPS_GROUPS_H

#include "tests/sim/apps/apps.h"
#include "tests/sim/groups/givers.h"
#include "tests/sim/sim_cluster.h"
#include "tests/sim/sim_run.h"

struct groups {
    struct sim_world world;
    struct sim_cluster clusters[PROCESS_GROUPS_MAX];
    struct process processes[SIM_NODES_MAX];
    unsigned n_groups, n_nodes;
    struct sim_cluster *next; /* the last of groups_prepare_next, after the other clusters; NULL: there is none */
    struct clients clients;
    struct apps apps;
    struct giver givers[GIVERS];
    struct caller caller; /* of scenarios */
};

/* The whole cluster, for a scenario that got the cluster of its first group. */
struct groups *groups_of(struct sim_cluster *first);
/* A cluster for a group with this name (NULL: any) that nodes get by a renewal, an added one or a lost one's successor.
 * Its replicas are compared with each other, but not with a witness. */
void groups_prepare_next(struct groups *g, const char *name);
/* Runs the scenario, or random faults if it is NULL, as sim_run does. */
void groups_run(const struct sim_options *options, const struct sim_scenario *scenario, bool explain,
                struct sim_run_result *result);

#endif
