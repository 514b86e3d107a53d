/* Asks the operating system how much memory this process may use. Any thread. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_LIMITS_MACHINE_MEMORY_H
#define LOCKSTEP_LOCKSTEPD_NODE_LIMITS_MACHINE_MEMORY_H

#include "cmd/lockstepd/node/limits/memory_budget.h"

/* Finds the smallest of the machine's memory, the limits of the process's cgroup and of those above it (versions 1 and
 * 2), and the process's resource limits. Call it at the start: what the process uses already is left out of resource
 * limits. */
void machine_memory_find(struct memory_budget *budget);
/* Reads the limits again, in case of a resize. `root` is as in cgroup.h. Returns true if `bytes` has changed. */
bool machine_memory_refresh(struct memory_budget *budget, const char *root);
/* Returns the bytes of the process that count against the budget now. Without /proc or a free file descriptor, it
 * returns `data_bytes` plus the C library's heap. */
uint64_t machine_memory_used(const struct memory_budget *budget, uint64_t data_bytes);
/* Returns the kernel's memory that counts against the budget besides that, while so many clients are connected. */
uint64_t machine_memory_of_kernel(const struct memory_budget *budget, uint64_t n_sockets);
/* Bytes that count against the budget although they are not resident, such as most of each thread's stack. */
uint64_t machine_memory_untouched(const struct memory_budget *budget);
/* Returns by how much a process that uses `used_bytes` of its budget can grow now before the system ends it, or refuses
 * it memory. That includes swap space and what the other nodes of a pool leave unused. It reads several files. */
uint64_t machine_memory_left(const struct memory_budget *budget, uint64_t used_bytes, const char *root);
/* Gives the free memory of the C library's heap back to the system. */
void machine_memory_trim(void);

#endif
