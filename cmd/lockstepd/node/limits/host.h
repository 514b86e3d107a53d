/* The check of the host at the start of the process: what would harm the node later, although its configuration is
 * good. Its findings belong to the process. Main thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_LIMITS_HOST_H
#define LOCKSTEP_LOCKSTEPD_NODE_LIMITS_HOST_H

#include "cmd/lockstepd/config/config.h"

/* Logs the version and the ports, and then the findings. Call it before anything else writes to the log. */
void host_check(const struct config *config);
/* Starts libuv's thread pool, if a probe shows that it can: libuv itself would abort without a message. Call it after
 * node_memory_init, whose budget plans for the stacks. On failure it logs why, and returns false. */
bool host_start_thread_pool(const struct config *config);
/* Returns what the stacks of that pool take of a resource limit. */
uint64_t host_thread_pool_bytes(void);
/* True if the data directory is on tmpfs or ramfs, and LOCKSTEP_DISPOSABLE_DATA=yes does not say that this is meant. */
bool host_has_data_in_memory(void);

#endif
