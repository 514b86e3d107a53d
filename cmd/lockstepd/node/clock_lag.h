/* When wall clocks are set forward, cluster time catches up slowly, so that TTLs keep their lengths. A ledger's timed
 * ids follow the wall clock, so each leader writes its wall clock to the log (store/timed_id.h). Loop thread. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_CLOCK_LAG_H
#define LOCKSTEP_LOCKSTEPD_NODE_CLOCK_LAG_H

#include "cmd/lockstepd/node/groups/group.h"

void clock_lag_tick(struct group *group);

#endif
