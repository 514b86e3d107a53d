/* Watches the calls from the server's executor to the replica: replica_propose, replica_read_start and
 * replica_read_local. The linker sends them here (--wrap in CMakeLists.txt), and they go on unchanged. Replies to
 * clients carry no log index, so this is where reads and writes are compared with what the cluster has acknowledged.
 * That finds a stale read of any key, also of one that nobody has written since.
 *
 * It also measures the delay of echoes, in replica_time_receive. */
#ifndef LOCKSTEP_TESTS_SIM_SIM_TAPS_H
#define LOCKSTEP_TESTS_SIM_SIM_TAPS_H

#include "tests/sim/sim_node.h"

/* The entry of a proposal that replica_fsm.apply got is applied now. Frees it, and returns the executor's own. */
struct proposal *sim_taps_applies(struct proposal *proposal, uint64_t index);

#endif
