/* Limits of memory as the kernel shows them, in a directory that stands for the root of the file system. */
#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cmd/files/cgroup.h"
#include "cmd/lockstepd/node/limits/cores.h"
#include "cmd/lockstepd/node/limits/machine_memory.h"
#include "tests/unit/suite.h"

#define MIB ((uint64_t)1024 * 1024)

static char root[64];

static void setup(void)
{
    strcpy(root, "/tmp/memory_budget.XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(root));
}

static void teardown(void)
{
    char command[128];
    (void)snprintf(command, sizeof command, "rm -r %s", root);
    ck_assert_int_eq(system(command), 0);
}

static void write_file(const char *path, const char *text)
{
    char full[256];
    (void)snprintf(full, sizeof full, "%s%s", root, path);
    for (char *slash = strchr(full + strlen(root) + 1, '/'); slash != NULL; slash = strchr(slash + 1, '/')) {
        *slash = '\0';
        (void)mkdir(full, 0700);
        *slash = '/';
    }
    FILE *file = fopen(full, "w");
    ck_assert_ptr_nonnull(file);
    ck_assert_int_ge(fputs(text, file), 0);
    ck_assert_int_eq(fclose(file), 0);
}

START_TEST(without_cgroups_there_is_no_limit)
{
    ck_assert_uint_eq(cgroup_memory_bytes(root), UINT64_MAX);
    write_file("/proc/self/cgroup", "0::/\n");
    ck_assert_uint_eq(cgroup_memory_bytes(root), UINT64_MAX);
}
END_TEST

START_TEST(version_2_the_smallest_limit_on_the_way_up_counts)
{
    write_file("/proc/self/cgroup", "0::/system.slice/lockstepd.service\n");
    write_file("/sys/fs/cgroup/system.slice/lockstepd.service/memory.max", "max\n");
    ck_assert_uint_eq(cgroup_memory_bytes(root), UINT64_MAX);
    write_file("/sys/fs/cgroup/system.slice/memory.max", "2000000000\n");
    ck_assert_uint_eq(cgroup_memory_bytes(root), 2000000000);
    write_file("/sys/fs/cgroup/system.slice/lockstepd.service/memory.high", "1000000000\n");
    ck_assert_uint_eq(cgroup_memory_bytes(root), 1000000000);
}
END_TEST

START_TEST(version_2_charges_the_kernels_memory_and_version_1_is_estimated)
{
    struct memory_budget budget = {.rlimit_bytes = UINT64_MAX};

    write_file("/proc/self/cgroup", "4:memory:/\n0::/pod/not-visible\n");
    write_file("/sys/fs/cgroup/memory/memory.limit_in_bytes", "100000000\n");
    ck_assert(machine_memory_refresh(&budget, root));
    ck_assert_uint_eq(machine_memory_of_kernel(&budget, 10), 40960);
    write_file("/sys/fs/cgroup/pod/memory.current", "90000000\n");
    write_file("/sys/fs/cgroup/pod/memory.stat",
               "anon 50000000\nfile 7000000\nsock 1\nfile_mapped 9\nslab_reclaimable 3000000\n");
    (void)machine_memory_refresh(&budget, root);
    ck_assert_uint_eq(machine_memory_of_kernel(&budget, 10), 30000000 + 10 * 1024);
    write_file("/sys/fs/cgroup/pod/memory.stat", "anon 50000000\n");
    ck_assert_uint_eq(machine_memory_of_kernel(&budget, 10), 40960);
}
END_TEST

START_TEST(version_1_in_a_container_that_sees_the_path_from_outside)
{
    write_file("/proc/self/cgroup", "11:cpu,cpuacct:/docker/abc\n4:memory:/docker/abc\n0::/docker/abc\n");
    write_file("/sys/fs/cgroup/memory/memory.limit_in_bytes", "536870912\n");
    ck_assert_uint_eq(cgroup_memory_bytes(root), 512 * MIB);
}
END_TEST

/* What is left to a process that uses 100 MiB of its 256, without the MiB for page tables. */
static uint64_t left_mib(unsigned n_sharing)
{
    const struct memory_budget budget = {.bytes = 256 * MIB, .n_sharing = n_sharing};

    return machine_memory_left(&budget, 100 * MIB, root) / MIB + 1;
}

START_TEST(what_is_left_depends_on_the_neighbours)
{
    ck_assert_uint_eq(left_mib(0), 156);
    ck_assert_uint_eq(left_mib(2), 412);
    write_file("/proc/meminfo", "MemFree: 1024 kB\nMemAvailable: 307200 kB\nSwapFree: 0 kB\n");
    ck_assert_uint_eq(left_mib(2), 300);
    write_file("/proc/self/cgroup", "0::/pool/node\n");
    write_file("/sys/fs/cgroup/pool/memory.max", "536870912\n");
    write_file("/sys/fs/cgroup/pool/memory.stat", "anon 419430400\nfile 99999999\nshmem 10485760\n");
    ck_assert_uint_eq(left_mib(2), 102);
    write_file("/proc/self/cgroup", "4:memory:/\n");
    write_file("/sys/fs/cgroup/memory/memory.limit_in_bytes", "536870912\n");
    write_file("/sys/fs/cgroup/memory/memory.stat", "shmem 1\ntotal_rss 419430400\ntotal_shmem 20971520\n");
    ck_assert_uint_eq(left_mib(2), 92);
}
END_TEST

START_TEST(swap_space_counts_as_far_as_the_cgroup_may_use_it)
{
    write_file("/proc/meminfo", "MemAvailable: 9999999 kB\nSwapFree: 1024000 kB\n");
    write_file("/proc/self/cgroup", "0::/pod\n");
    write_file("/sys/fs/cgroup/pod/memory.swap.max", "max\n");
    ck_assert_uint_eq(left_mib(0), 1156);
    write_file("/sys/fs/cgroup/pod/memory.swap.max", "31457280\n");
    write_file("/sys/fs/cgroup/pod/memory.swap.current", "10485760\n");
    ck_assert_uint_eq(left_mib(0), 176);
    write_file("/sys/fs/cgroup/pod/memory.swap.max", "0\n");
    ck_assert_uint_eq(left_mib(0), 156);
    write_file("/proc/self/cgroup", "4:memory:/\n");
    write_file("/sys/fs/cgroup/memory/memory.limit_in_bytes", "268435456\n");
    write_file("/sys/fs/cgroup/memory/memory.memsw.limit_in_bytes", "9223372036854771712\n");
    ck_assert_uint_eq(left_mib(0), 1156);
    write_file("/sys/fs/cgroup/memory/memory.memsw.limit_in_bytes", "536870912\n");
    write_file("/sys/fs/cgroup/memory/memory.stat", "total_swap 10485760\n");
    ck_assert_uint_eq(left_mib(0), 402);
    write_file("/sys/fs/cgroup/memory/memory.swappiness", "0\n");
    ck_assert_uint_eq(left_mib(0), 156);
}
END_TEST

START_TEST(a_cpu_quota_counts_in_whole_cores)
{
    write_file("/proc/self/cgroup", "5:cpuset:/pod\n3:cpu,cpuacct:/pod\n0::/pod\n");
    write_file("/sys/fs/cgroup/pod/cpu.max", "max 100000\n");
    write_file("/sys/fs/cgroup/cpu,cpuacct/cpu.cfs_quota_us", "-1\n");
    write_file("/sys/fs/cgroup/cpu,cpuacct/cpu.cfs_period_us", "50000\n");
    ck_assert_uint_eq(cgroup_cores(root), UINT64_MAX);
    write_file("/sys/fs/cgroup/pod/cpu.max", "650000 100000\n");
    ck_assert_uint_eq(cgroup_cores(root), 6);
    write_file("/sys/fs/cgroup/cpu,cpuacct/cpu.cfs_quota_us", "10000\n");
    ck_assert_uint_eq(cgroup_cores(root), 1);
}
END_TEST

START_TEST(io_threads_leave_one_core)
{
    ck_assert_uint_eq(cores_io_threads(1), 1);
    ck_assert_uint_eq(cores_io_threads(3), 1);
    ck_assert_uint_eq(cores_io_threads(4), 3);
    ck_assert_uint_eq(cores_io_threads(96), 8);
}
END_TEST

static uint64_t address_space(void)
{
    unsigned long long pages = 0;
    FILE *file = fopen("/proc/self/statm", "r");
    ck_assert_ptr_nonnull(file);
    ck_assert_int_eq(fscanf(file, "%llu", &pages), 1);
    ck_assert_int_eq(fclose(file), 0);
    return pages * (uint64_t)sysconf(_SC_PAGESIZE);
}

START_TEST(a_resource_limit_counts_without_what_is_used)
{
    struct memory_budget budget;
    machine_memory_find(&budget);
    ck_assert_uint_gt(budget.bytes, 0);
    /* A sanitizer reserves terabytes of address space, so the limit is set above what this process has. */
    const struct rlimit limit = {.rlim_cur = address_space() + 1400 * MIB, .rlim_max = RLIM_INFINITY};
    ck_assert_int_eq(setrlimit(RLIMIT_AS, &limit), 0);
    machine_memory_find(&budget);
    ck_assert_str_eq(budget.from, "ulimit -v");
    ck_assert_uint_le(budget.bytes, 1400 * MIB);
    ck_assert_uint_gt(budget.bytes, 1000 * MIB);
}
END_TEST

START_TEST(a_process_without_free_descriptors_keeps_its_budget)
{
    struct memory_budget budget = {.rlimit_bytes = UINT64_MAX};
    struct rlimit before;
    write_file("/proc/self/cgroup", "0::/\n");
    write_file("/sys/fs/cgroup/memory.max", "536870912\n");
    ck_assert(machine_memory_refresh(&budget, root));
    ck_assert_int_eq(getrlimit(RLIMIT_NOFILE, &before), 0);
    const int lowered = setrlimit(RLIMIT_NOFILE, &(struct rlimit){.rlim_max = before.rlim_max});
    const bool has_changed = machine_memory_refresh(&budget, root);
    ck_assert_int_eq(setrlimit(RLIMIT_NOFILE, &before), 0);
    ck_assert_int_eq(lowered, 0);
    ck_assert(!has_changed);
    ck_assert_uint_eq(budget.bytes, 512 * MIB);
}
END_TEST

#define BUDGET(size) (&(struct memory_budget){.bytes = (size), .n_groups = 1, .buffer_bytes = 72 * MIB})

START_TEST(data_gets_70_percent_and_everything_fits)
{
    struct memory_budget *mapped = BUDGET(400 * MIB);

    mapped->counts_mappings = true;
    ck_assert_uint_eq(memory_budget_data(mapped), 166 * MIB); /* stacks count */
    mapped->n_io_threads = 10;
    ck_assert_uint_eq(memory_budget_data(mapped) / MIB, 154);
    struct memory_budget *large_writes = BUDGET(600 * MIB);
    large_writes->entry_bytes = 16 * MIB;
    ck_assert_uint_le(memory_budget_data(large_writes), (600 - 16 - 150) * MIB - large_writes->buffer_bytes);
    ck_assert_uint_eq(memory_budget_data(BUDGET(2000 * MIB)), 1400 * MIB);
    ck_assert_uint_eq(memory_budget_data(BUDGET(600 * MIB)), 420 * MIB);
    ck_assert_uint_eq(memory_budget_data(BUDGET(200 * MIB)), 125 * MIB);
    ck_assert_uint_eq(memory_budget_less_overhead(1400, 100, 100), 1400);
    ck_assert_uint_eq(memory_budget_less_overhead(1400, 700, 700), 800);
    ck_assert_uint_eq(memory_budget_less_overhead(1400, 1000, 2000), 500);
    ck_assert_uint_eq(memory_budget_less_overhead(1400, 0, 7000), 1);
    ck_assert_uint_eq(memory_budget_grace(400, 1600), 100);
    ck_assert_uint_eq(memory_budget_grace(1600, 1600), 100);
    ck_assert_uint_eq(memory_budget_grace(2000, 1600), 500); /* the operator knows better */
    const struct memory_budget small = {.bytes = 1024 * MIB, .entry_bytes = 16 * MIB};
    ck_assert_uint_eq(memory_budget_account(&small, 700 * MIB, 50 * MIB), 896 * MIB);
    ck_assert_uint_eq(memory_budget_account(&small, 700 * MIB, 150 * MIB), 914 * MIB);
    ck_assert_uint_eq(memory_budget_account(&small, 900 * MIB, 150 * MIB), 960 * MIB);
    for (uint64_t bytes = 512 * MIB; bytes < 1000000 * MIB; bytes += bytes / 3) {
        const uint64_t data = memory_budget_data(BUDGET(bytes));
        const uint64_t held = data + data / 14 + memory_budget_grace(data, data);
        ck_assert(!memory_budget_is_short(BUDGET(bytes), data + data / 14));
        ck_assert_uint_le(held + memory_budget_clients_left(BUDGET(bytes), held) + 72 * MIB, bytes);
    }
}
END_TEST

START_TEST(stacks_and_backlogs_leave_the_data_its_part)
{
    struct memory_budget *mapped = BUDGET(160 * MIB);

    mapped->counts_mappings = true;
    ck_assert_uint_eq(memory_budget_mapped(mapped, 0), 45 * MIB);
    ck_assert_uint_eq(memory_budget_mapped(mapped, 80 * MIB), 45 * MIB);
    ck_assert_uint_eq(memory_budget_mapped(mapped, 100 * MIB), 25 * MIB);
    ck_assert_uint_eq(memory_budget_mapped(mapped, 150 * MIB), 5 * MIB);
    ck_assert_uint_eq(memory_budget_least_mapped(&(struct memory_budget){.n_groups = 1}), 78 * MIB);
    ck_assert_uint_eq(memory_budget_least_mapped(&(struct memory_budget){.n_groups = 6, .rlimit_is_data = true}),
                      166 * MIB);
    mapped->n_groups = 6;
    ck_assert_uint_gt(memory_budget_mapped(mapped, 160 * MIB), 0);
    ck_assert_uint_eq(memory_budget_backlog(BUDGET(64 * MIB), 0), 8 * MIB);
    ck_assert_uint_eq(memory_budget_backlog(BUDGET(2000 * MIB), 0), (2000 - 16 - 250 - 1400) * MIB);
}
END_TEST

START_TEST(old_versions_get_two_fifths_of_what_buffers_leave)
{
    ck_assert_uint_eq(memory_budget_clients(16000 * MIB, 256 * MIB), 2000 * MIB);
    ck_assert_uint_eq(memory_budget_clients(1600 * MIB, 256 * MIB), 256 * MIB);
    ck_assert_uint_eq(memory_budget_clients(400 * MIB, 256 * MIB), 100 * MIB);
    ck_assert_uint_eq(memory_budget_data_twice(10000 * MIB, 500 * MIB), 3800 * MIB);
    ck_assert_uint_eq(memory_budget_data_twice(400 * MIB, 500 * MIB),
                      120 * MIB);                        /* buffers count for a quarter at most */
    ck_assert_uint_gt(memory_budget_data(BUDGET(0)), 0); /* which would mean no limit */
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("memory_budget");
    TCase *tc = tcase_create("all");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_test(tc, a_process_without_free_descriptors_keeps_its_budget);
    tcase_add_test(tc, without_cgroups_there_is_no_limit);
    tcase_add_test(tc, version_2_the_smallest_limit_on_the_way_up_counts);
    tcase_add_test(tc, version_2_charges_the_kernels_memory_and_version_1_is_estimated);
    tcase_add_test(tc, version_1_in_a_container_that_sees_the_path_from_outside);
    tcase_add_test(tc, what_is_left_depends_on_the_neighbours);
    tcase_add_test(tc, swap_space_counts_as_far_as_the_cgroup_may_use_it);
    tcase_add_test(tc, a_cpu_quota_counts_in_whole_cores);
    tcase_add_test(tc, io_threads_leave_one_core);
    tcase_add_test(tc, a_resource_limit_counts_without_what_is_used);
    tcase_add_test(tc, data_gets_70_percent_and_everything_fits);
    tcase_add_test(tc, stacks_and_backlogs_leave_the_data_its_part);
    tcase_add_test(tc, old_versions_get_two_fifths_of_what_buffers_leave);
    suite_add_tcase(suite, tc);
    return suite_run(suite);
}
