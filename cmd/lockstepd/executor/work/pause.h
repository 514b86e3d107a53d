/* Tells code outside the executor whether it may inspect the store directly. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_WORK_PAUSE_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_WORK_PAUSE_H

#include <stdbool.h>

struct executor;

/* True while an entry is half applied, or a read half done. A speculation hides nothing: it writes to an overlay. */
bool executor_store_is_busy(const struct executor *executor);

#endif
