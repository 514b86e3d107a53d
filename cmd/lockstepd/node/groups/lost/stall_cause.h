/* Describes the request that has ended the process, for `lockstep status`. Pure. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_GROUPS_LOST_STALL_CAUSE_H
#define LOCKSTEP_LOCKSTEPD_NODE_GROUPS_LOST_STALL_CAUSE_H

#include "consensus/integrity/stall.h"

/* Implements replica_fsm.describe. */
void stall_cause_find(const void *data, size_t len, uint32_t record, struct stall_cause *cause);

#endif
