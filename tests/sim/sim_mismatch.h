/* Effects must reply at apply as they did in their trial. This module checks that, and lets a scenario break it. */
#ifndef LOCKSTEP_TESTS_SIM_SIM_MISMATCH_H
#define LOCKSTEP_TESTS_SIM_SIM_MISMATCH_H

#include "tests/sim/sim_node.h"

/* At the beginning of a run. */
void sim_mismatch_reset(void);
/* The next `n` INCRBY commands of trials are logged with the amount 1000. The run then tolerates mismatches. */
void sim_mismatch_inject(unsigned n);
/* After the node has applied an entry. */
void sim_mismatch_check(const struct sim_node *node, uint64_t index);

#endif
