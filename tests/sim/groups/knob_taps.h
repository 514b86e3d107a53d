/* Lets a run choose what no option of a node can say: a group's uuid, settings that differ between the groups of a node
 * or lie outside an option's range, and limits that are pinned whatever the node derives. The linker sends the node's
 * calls here (--wrap in CMakeLists.txt), and most go on to the real function. */
#ifndef LOCKSTEP_TESTS_SIM_GROUPS_KNOB_TAPS_H
#define LOCKSTEP_TESTS_SIM_GROUPS_KNOB_TAPS_H

#include "tests/sim/groups/process.h"

/* As executor_set_maxmemory, until the node restarts. 0: no limit. */
void knob_pin_maxmemory(struct executor *executor, uint64_t bytes, uint64_t grace_bytes, enum store_policy policy);
/* The node has no limit from now on, also after restarts. */
void knob_lift_maxmemory(struct sim_node *node);
/* As merging_set_memory, also after restarts. The process may be down. */
void knob_pin_merge_memory(struct process *process, const struct merge_memory *memory);

#endif
