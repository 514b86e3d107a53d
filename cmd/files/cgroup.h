/* Limits that the process's cgroup and those above it set (versions 1 and 2). Any thread. */
#ifndef LOCKSTEP_FILES_CGROUP_H
#define LOCKSTEP_FILES_CGROUP_H

#include <stdint.h>

/* Returns the memory limit, UINT64_MAX if there is none, or 0 if it can't be read now. `root` prefixes all paths. */
uint64_t cgroup_memory_bytes(const char *root);
/* Returns the CPU quota in cores, rounded down, but at least 1. */
uint64_t cgroup_cores(const char *root);

#endif
