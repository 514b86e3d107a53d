/* How many threads a node uses for its clients. Any thread. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_LIMITS_CORES_H
#define LOCKSTEP_LOCKSTEPD_NODE_LIMITS_CORES_H

#include <stdint.h>

/* The cores that this process may use, by its affinity and its cgroups. */
uint64_t cores_available(void);
/* Returns the default of `io-threads`, which counts the executing thread. */
uint32_t cores_io_threads(uint64_t cores);

#endif
