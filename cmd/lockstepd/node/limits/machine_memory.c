#include "cmd/lockstepd/node/limits/machine_memory.h"

#include <malloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/number.h"
#include "base/text.h"
#include "cmd/files/cgroup.h"
#include "store/address_space.h"

/* About what the kernel keeps for a connection, without its buffers. */
#define SOCKET_BYTES ((uint64_t)4 * 1024)
/* The part of it that a cgroup reports as reclaimable, although it is not: the socket's inode and its name. */
#define INODE_BYTES ((uint64_t)1024)

/* Page tables take up to this part of a process's memory, and not all measurements include them. */
#define PAGE_TABLES_PART 256u

/* Memory usage, in pages. */
struct usage {
    unsigned long long address_space, resident, of_files, data;
};

static bool read_usage(struct usage *u)
{
    FILE *file = fopen("/proc/self/statm", "re");
    if (file == NULL) {
        return false;
    }
    const int n = fscanf(file, "%llu %llu %llu %*u %*u %llu", &u->address_space, &u->resident, &u->of_files, &u->data);
    (void)fclose(file);
    return n == 4;
}

static void apply_rlimit(struct memory_budget *budget, int resource, uint64_t used, const char *from)
{
    struct rlimit limit;
    if (getrlimit((__rlimit_resource_t)resource, &limit) != 0 || limit.rlim_cur == RLIM_INFINITY) {
        return;
    }
    const uint64_t left = limit.rlim_cur - min_u64(used, limit.rlim_cur);
    budget->rlimits[resource == RLIMIT_DATA] = limit.rlim_cur;
    if (resource == RLIMIT_AS) {
        budget->address_bytes = max_u64(left, 1);
    }
    if (left < budget->rlimit_bytes) {
        budget->rlimit_bytes = left;
        budget->rlimit_name = from;
        budget->rlimit_is_data = resource == RLIMIT_DATA;
        budget->rlimit_used = used;
    }
}

static uint64_t machine_bytes(void)
{
    return (uint64_t)sysconf(_SC_PHYS_PAGES) * (uint64_t)sysconf(_SC_PAGESIZE);
}

static void take_smallest(struct memory_budget *budget, uint64_t cgroup)
{
    const uint64_t machine = machine_bytes();
    const uint64_t resident = min_u64(machine, cgroup) / max_u64(budget->n_sharing, 1);

    budget->counts_mappings = budget->rlimit_bytes < resident;
    budget->bytes = min_u64(resident, budget->rlimit_bytes);
    budget->from = budget->counts_mappings ? budget->rlimit_name : cgroup < machine ? "the cgroup" : "this machine";
}

bool machine_memory_refresh(struct memory_budget *budget, const char *root)
{
    const uint64_t before = budget->bytes, cgroup = cgroup_memory_bytes(root);

    if (cgroup != 0) {
        take_smallest(budget, cgroup);
        if (budget->counts_mappings || cgroup >= machine_bytes() || !cgroup_find_usage(root, budget->cgroup)) {
            budget->cgroup[0] = '\0';
        }
    }
    return budget->bytes != before;
}

void machine_memory_find(struct memory_budget *budget)
{
    const uint64_t page = (uint64_t)sysconf(_SC_PAGESIZE);
    struct usage u = {0};

    *budget = (struct memory_budget){.rlimit_bytes = UINT64_MAX};
    (void)read_usage(&u);
    apply_rlimit(budget, RLIMIT_AS, u.address_space * page, "ulimit -v");
    apply_rlimit(budget, RLIMIT_DATA, u.data * page, "ulimit -d");
    take_smallest(budget, UINT64_MAX);
    (void)machine_memory_refresh(budget, "");
}

uint64_t machine_memory_of_kernel(const struct memory_budget *budget, uint64_t n_sockets)
{
    const uint64_t charged = budget->cgroup[0] != '\0' ? cgroup_kernel_bytes(budget->cgroup) : UINT64_MAX;
    const uint64_t estimate = budget->counts_mappings ? 0 : n_sockets * SOCKET_BYTES;

    if (charged == UINT64_MAX) {
        return estimate;
    }
    return max_u64(charged / max_u64(budget->n_sharing, 1) + n_sockets * INODE_BYTES, estimate);
}

/* Reads two lines such as "VmData: 132 kB" from a file of /proc. A value stays as it is if its line is missing. */
static void read_sizes(const char *path, const char *const names[2], uint64_t bytes[2])
{
    FILE *file = fopen(path, "re");
    char line[128];

    if (file == NULL) {
        return;
    }
    while (fgets(line, sizeof line, file) != NULL) {
        for (unsigned i = 0; i < 2; i++) {
            if (text_starts_with(line, names[i])) {
                bytes[i] = strtoull(line + strlen(names[i]), NULL, 10) * 1024;
            }
        }
    }
    (void)fclose(file);
}

/* Returns the least that a resource limit leaves now, or UINT64_MAX if there is none, or if that can't be read. statm
 * would count the stacks of coroutines as data, which ulimit -d does not. */
static uint64_t rlimits_left(const struct memory_budget *budget)
{
    static const char *const names[] = {"VmSize:", "VmData:"};
    static const uint64_t slack[] = {STORE_MAPPING_SLACK_BYTES, 0};
    uint64_t mapped[2] = {0, 0}, left = UINT64_MAX;

    if (budget->rlimits[0] != 0 || budget->rlimits[1] != 0) {
        read_sizes("/proc/self/status", names, mapped);
    }
    for (unsigned i = 0; i < 2; i++) {
        if (budget->rlimits[i] != 0 && mapped[i] != 0) {
            left = min_u64(left, saturating_sub(budget->rlimits[i], mapped[i] + slack[i]));
        }
    }
    return left;
}

uint64_t machine_memory_used(const struct memory_budget *budget, uint64_t data_bytes)
{
    const uint64_t left = budget->counts_mappings ? rlimits_left(budget) : UINT64_MAX;
    struct usage u;

    if (left != UINT64_MAX) {
        return saturating_sub(budget->bytes, left);
    }
    if (!budget->counts_mappings && read_usage(&u)) {
        return (u.resident - u.of_files) * (uint64_t)sysconf(_SC_PAGESIZE);
    }
    const struct mallinfo2 heap = mallinfo2();
    return data_bytes + heap.uordblks + heap.hblkhd;
}

uint64_t machine_memory_untouched(const struct memory_budget *budget)
{
    const char *const names[] = {budget->rlimit_is_data ? "VmData:" : "VmSize:", "RssAnon:"};
    uint64_t bytes[2] = {0, 0};

    if (budget->counts_mappings) {
        read_sizes("/proc/self/status", names, bytes);
    }
    return saturating_sub(bytes[0], bytes[1] + budget->rlimit_used);
}

uint64_t machine_memory_left(const struct memory_budget *budget, uint64_t used_bytes, const char *root)
{
    static const char *const names[] = {"MemAvailable:", "SwapFree:"};
    uint64_t system[2] = {UINT64_MAX, 0};
    char path[CGROUP_PATH_BYTES];

    if (budget->counts_mappings) {
        return min_u64(saturating_sub(budget->bytes, used_bytes), rlimits_left(budget));
    }
    (void)snprintf(path, sizeof path, "%.256s/proc/meminfo", root);
    read_sizes(path, names, system);
    const uint64_t own = saturating_sub(budget->bytes * max_u64(budget->n_sharing, 1), used_bytes);
    const uint64_t resident = min_u64(own, min_u64(system[0], cgroup_memory_left(root)));
    const uint64_t swap = system[1] != 0 ? min_u64(system[1], cgroup_swap_left(root)) : 0;

    return min_u64(saturating_sub(resident + swap, budget->bytes / PAGE_TABLES_PART), rlimits_left(budget));
}

void machine_memory_trim(void)
{
    (void)malloc_trim(0);
}
