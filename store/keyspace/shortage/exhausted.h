/* Inside store/: the end of the process when memory is exhausted in the middle of a change. A replica that skipped the
 * rest of the change would differ from the others. Any thread. */
#ifndef LOCKSTEP_STORE_KEYSPACE_SHORTAGE_EXHAUSTED_H
#define LOCKSTEP_STORE_KEYSPACE_SHORTAGE_EXHAUSTED_H

#include <stddef.h>

/* Reports on standard error that `bytes` more were needed, and ends the process with exit status 1. There is no core
 * dump, which would hold all data and say nothing more. */
_Noreturn void memory_exhausted(size_t bytes);

#endif
