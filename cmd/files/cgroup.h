/* Limits that the process's cgroup and those above it set (versions 1 and 2). Any thread. */
#ifndef LOCKSTEP_FILES_CGROUP_H
#define LOCKSTEP_FILES_CGROUP_H

#include <stdint.h>

/* The memory limit. `root` is prepended to all paths. UINT64_MAX: there is no limit. 0: it can't be read now. */
uint64_t cgroup_memory_bytes(const char *root);
/* The CPU quota, rounded down, but at least 1. */
uint64_t cgroup_cores(const char *root);

#endif
