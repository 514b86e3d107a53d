/* For sim_cluster.c: the settings of a cluster, drawn from its seed. Scenarios (options.plain) use fixed settings for
 * the most part. The order of the draws is part of what a seed means. */
#ifndef LOCKSTEP_TESTS_SIM_SIM_SETTINGS_H
#define LOCKSTEP_TESTS_SIM_SIM_SETTINGS_H

#include "tests/sim/sim_cluster.h"

/* Some clusters have not been upgraded since version 0.2.0. */
#define SIM_OLDER_LEVEL 7u
#define SIM_DISK_BYTES (64u << 20)
#define SIM_TTL_MAX_MS 4000u
/* A leader with a fast clock lets cluster time run by that clock until it has samples of the other clocks. Then cluster
 * time stands still until real time has caught up. With wild clocks it may be ahead by this much. */
#define SIM_WILD_AHEAD_MS 60000u

unsigned sim_settings_n_nodes(struct sim_cluster *cluster);
/* Of all nodes. Also notes in `cluster` what others need to know of them. */
void sim_settings_node(struct sim_cluster *cluster, struct sim_node_config *config);
void sim_settings_clock(struct sim_cluster *cluster, struct sim_clock *clock);
void sim_settings_workload(struct sim_cluster *cluster, struct sim_workload_config *config);

#endif
