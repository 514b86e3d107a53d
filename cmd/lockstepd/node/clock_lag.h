/* After wall clocks were set forward, cluster time catches up slowly, so that TTLs keep their lengths. Timed ids follow
 * the wall clocks, so a group's leader logs its own for the ledgers (store/timed_id.h). Loop thread. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_CLOCK_LAG_H
#define LOCKSTEP_LOCKSTEPD_NODE_CLOCK_LAG_H

#include "cmd/lockstepd/node/groups/group.h"

void clock_lag_tick(struct group *group);

#endif
