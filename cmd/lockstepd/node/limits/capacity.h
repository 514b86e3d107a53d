/* How much data a node with a given configuration can hold on this machine. A member limits its data by it (memory.h),
 * and a node that is to join reports it (node/join/profile.h). Any thread. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_LIMITS_CAPACITY_H
#define LOCKSTEP_LOCKSTEPD_NODE_LIMITS_CAPACITY_H

#include "cmd/lockstepd/config/config.h"
#include "cmd/lockstepd/node/limits/memory_budget.h"

/* Fills in the whole budget, and tunes the allocator to it. Call it before the process holds data. */
void capacity_measure(struct memory_budget *budget, const struct config *config, unsigned n_groups);
/* How many bytes of data fit, in all groups together, as store_memory counts them. */
uint64_t capacity_data(const struct memory_budget *budget, const struct config *config);
/* Like capacity_data below feature level 8, where a node holds two datasets while it installs a snapshot. */
uint64_t capacity_twice(const struct memory_budget *budget, const struct config *config);

#endif
