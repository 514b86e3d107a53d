/* Scenarios in which prefixes with keys become merge prefixes, while clients in all regions write them. */
#ifndef LOCKSTEP_TESTS_SIM_MERGE_CONVERSION_H
#define LOCKSTEP_TESTS_SIM_MERGE_CONVERSION_H

#include "tests/sim/sim_cluster.h"

void scenario_convert(struct sim_cluster *first);
void scenario_convert_faults(struct sim_cluster *first);

#endif
