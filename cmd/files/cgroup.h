/* Limits that the process's cgroup and those above it set (versions 1 and 2). Any thread. */
#ifndef LOCKSTEP_FILES_CGROUP_H
#define LOCKSTEP_FILES_CGROUP_H

#include <stdbool.h>
#include <stdint.h>

#define CGROUP_PATH_BYTES 512u

/* Returns the memory limit, UINT64_MAX if there is none, or 0 if it can't be read now. `root` prefixes all paths. */
uint64_t cgroup_memory_bytes(const char *root);
/* Returns what those limits leave now, beside the heaps and shared memory of all processes, or UINT64_MAX. */
uint64_t cgroup_memory_left(const char *root);
/* Returns how much more the cgroups allow to be swapped out. It is huge if they set no limit. */
uint64_t cgroup_swap_left(const char *root);
/* Finds the directory in which version 2 reports the memory of the process's cgroup. Returns false, and leaves
 * `directory` as it is, if there is none. */
bool cgroup_find_usage(const char *root, char directory[CGROUP_PATH_BYTES]);
/* Returns the kernel's memory that is charged to that cgroup and can't be reclaimed, above all the buffers of sockets.
 * Returns UINT64_MAX if it can't be read now. */
uint64_t cgroup_kernel_bytes(const char *directory);
/* Returns the CPU quota in cores, rounded down, but at least 1. */
uint64_t cgroup_cores(const char *root);

#endif
