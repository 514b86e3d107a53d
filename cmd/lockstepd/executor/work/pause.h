/* What code outside the executor needs to know of paused work. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_WORK_PAUSE_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_WORK_PAUSE_H

#include <stdbool.h>
#include <stdint.h>

struct executor;

/* True while an entry is half applied, or a read half done, so that nobody may inspect the store. A speculation hides
 * nothing: it writes to an overlay. */
bool executor_store_is_busy(const struct executor *executor);
/* Pauses an entry while it takes `bytes` of memory or more. With 0, all entries pause at their next pause point. */
void executor_limit_entries(struct executor *executor, uint64_t bytes);

#endif
