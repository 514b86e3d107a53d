/* Random faults. Draws from the seed which kinds happen and how often, and inflicts them on a cluster, each for a
 * while. Borrows the cluster. */
#ifndef LOCKSTEP_TESTS_SIM_SIM_FAULT_H
#define LOCKSTEP_TESTS_SIM_SIM_FAULT_H

#include "tests/sim/sim_scratch_faults.h"

#define SIM_FAULTS_AT_ONCE 4u

enum sim_fault_kind {
    SIM_FAULT_PARTITION,
    SIM_FAULT_CRASH,
    SIM_FAULT_CRASH_INSIDE, /* a crash in the middle of an event, at the n-th call into the env */
    SIM_FAULT_CRASH_ALL,
    SIM_FAULT_STOP,
    SIM_FAULT_STALL,
    SIM_FAULT_SLOW_DISK,
    SIM_FAULT_DISK_ERRORS,
    SIM_FAULT_FULL_DISK,
    SIM_FAULT_CLOCK,
    SIM_FAULT_BREAK_LINKS,
    SIM_FAULT_SPIKES,
    SIM_FAULT_DAMAGE, /* of files (sim_damage.h) */
    SIM_FAULT_TRANSFER,
    SIM_FAULT_OUTAGE, /* the group has no quorum for seconds, with entries on their way */
    SIM_FAULT_KINDS
};

struct sim_faults;

struct sim_fault {
    struct sim_task end;
    struct sim_faults *faults;
    enum sim_fault_kind kind;
    unsigned node;
    bool active;
};

struct sim_faults {
    struct sim_cluster *cluster;
    struct sim_random random;
    struct sim_task next;
    uint32_t weights[SIM_FAULT_KINDS]; /* 0: none in this run */
    uint64_t gap_us;                   /* mean time between two */
    uint64_t length_us;                /* mean duration */
    struct sim_fault active[SIM_FAULTS_AT_ONCE];
    unsigned broken_clock; /* number of the node whose wall clock is broken, 0: none */
    unsigned victim;       /* number of the only node whose files are damaged, 0: none yet */
    bool damages_all;
    struct sim_scratch_faults scratch;
    uint64_t inflicted;
    uint64_t slow, full;         /* how many had an effect */
    uint64_t wall_jumps, stalls; /* how many of them were jumps of a wall clock, and stalls of a node */
};

void sim_faults_init(struct sim_faults *faults, struct sim_cluster *cluster);
/* Before the start: damage is frequent, and hits any node. So data may get lost. */
void sim_faults_damage_all(struct sim_faults *faults);
void sim_faults_start(struct sim_faults *faults);
/* All followers stall for `length_us`. The leader goes on, and loses its quorum. */
void sim_fault_stall_followers(struct sim_cluster *cluster, uint64_t length_us);
/* End them all. sim_cluster_heal does the rest. */
void sim_faults_stop(struct sim_faults *faults);

#endif
