/* Random faults of scratch disks (groups/scratch.h). A run without tiering stays as it is. Borrows the cluster. */
#ifndef LOCKSTEP_TESTS_SIM_SIM_SCRATCH_FAULTS_H
#define LOCKSTEP_TESTS_SIM_SIM_SCRATCH_FAULTS_H

#include "tests/sim/sim_cluster.h"

struct sim_scratch_faults {
    struct sim_cluster *cluster; /* NULL: there are none */
    struct sim_random random;
    struct sim_task next;
    uint64_t gap_us;
};

/* `gap_us`: the mean time between two faults. */
void sim_scratch_faults_start(struct sim_scratch_faults *faults, struct sim_cluster *cluster, uint64_t gap_us);
/* Ends them all. */
void sim_scratch_faults_stop(struct sim_scratch_faults *faults);

#endif
