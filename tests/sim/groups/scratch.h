/* The simulated scratch disk of a process. Implements cmd/lockstepd/node/tier/scratch.h, and checks that the stores use
 * only segments that they own. Requests end in any order. Those that block take no time, and so never hang. */
#ifndef LOCKSTEP_TESTS_SIM_GROUPS_SCRATCH_H
#define LOCKSTEP_TESTS_SIM_GROUPS_SCRATCH_H

#include "tests/sim/sim_world.h"

struct process;

struct scratch_faults {
    uint64_t delay_us; /* typical, on top of the disk's own */
    bool hangs;
    bool is_full; /* the file can't grow */
    uint32_t write_error_ppm, read_error_ppm, damage_ppm;
};

/* Embedded by the process. It outlives a crash, and the file on it does not. */
struct scratch_disk {
    /* public */
    struct scratch_faults faults;
    /* public, read only */
    unsigned n_reading;  /* requests in flight */
    uint64_t n_blocking; /* requests that the event loop has waited for */
    unsigned n_failures; /* that have ended the process */
    /* private */
    struct sim_random random;
    struct sim_task restart;
};

/* Of all disks, since the run has reset them. */
extern struct scratch_totals {
    uint64_t reads, read_aheads, moved_bytes, faults, failures;
} scratch_totals;

void scratch_disk_init(struct process *process);
void scratch_disk_fini(struct process *process);
/* Before each start: draws by sim_knobs.tiering whether the process has a scratch file this time, and opens it. */
void scratch_disk_configure(struct process *process);

#endif
