/* Inside the executor: applies a committed entry, and answers the requests that have records in it. On the leader these
 * are the requests of a batch. On another node they are its own writes that have no reply yet (remote/recovery.h). */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_WRITES_APPLY_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_WRITES_APPLY_H

#include "cmd/lockstepd/executor/work/work.h"

/* Apply one committed entry. This may pause (work/work.h). */
void apply_entry(struct executor *ex, const struct work_entry *entry);

#endif
