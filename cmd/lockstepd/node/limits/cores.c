#include "cmd/lockstepd/node/limits/cores.h"

#include <sched.h>
#include <unistd.h>

#include "cmd/files/cgroup.h"

/* An estimate of how many threads keep the executing one busy: a socket's read and write cost several commands. */
#define IO_THREADS_DEFAULT_MAX 8u

uint64_t cores_available(void)
{
    cpu_set_t set;
    const long allowed = sched_getaffinity(0, sizeof set, &set) == 0 ? CPU_COUNT(&set) : sysconf(_SC_NPROCESSORS_ONLN);
    const uint64_t cores = allowed > 0 ? (uint64_t)allowed : 1, quota = cgroup_cores("");

    return quota < cores ? quota : cores;
}

/* One core is left for the log, for snapshots and for the kernel. A single I/O thread would only take over the work of
 * the executing one. */
uint32_t cores_io_threads(uint64_t cores)
{
    if (cores < 4) {
        return 1;
    }
    return cores - 1 < IO_THREADS_DEFAULT_MAX ? (uint32_t)cores - 1 : IO_THREADS_DEFAULT_MAX;
}
