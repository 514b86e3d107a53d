#include "cmd/files/cgroup.h"

#include <errno.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/number.h"
#include "base/text.h"

#define PATH_BYTES 4096u
/* Version 1 shows a number above this if there is no limit. */
#define UNLIMITED_BYTES (UINT64_C(1) << 62)

/* Returns the limit to assume if a file can't be opened. A process that is out of descriptors must not conclude that it
 * has no limit. */
static uint64_t unopened(void)
{
    return errno == EMFILE || errno == ENFILE || errno == ENOMEM ? 0 : UINT64_MAX;
}

/* Reads the first or second token of a file as a number. Returns UINT64_MAX if the token is not a limit, as "max" and
 * -1 are not. */
static uint64_t read_number(const char *directory, const char *name, unsigned word)
{
    char path[PATH_BYTES + 64], words[2][24] = {"", ""};
    (void)snprintf(path, sizeof path, "%s/%s", directory, name);
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        return unopened();
    }
    const int n = fscanf(file, "%23s %23s", words[0], words[1]);
    (void)fclose(file);
    return n > (int)word && words[word][0] >= '0' && words[word][0] <= '9' ? strtoull(words[word], NULL, 10)
                                                                           : UINT64_MAX;
}

static uint64_t memory_of(const char *directory)
{
    const uint64_t high = read_number(directory, "memory.high", 0); /* the kernel throttles above this limit */
    return min_u64(min_u64(read_number(directory, "memory.max", 0), high),
                   read_number(directory, "memory.limit_in_bytes", 0)); /* cgroup v1 */
}

static uint64_t cores_of(const char *directory)
{
    const uint64_t quota = min_u64(read_number(directory, "cpu.max", 0), read_number(directory, "cpu.cfs_quota_us", 0));
    const uint64_t period =
        min_u64(read_number(directory, "cpu.max", 1), read_number(directory, "cpu.cfs_period_us", 0));
    if (quota == UINT64_MAX || period == UINT64_MAX || period == 0) {
        return UINT64_MAX;
    }
    return quota > period ? quota / period : 1;
}

/* True if the name is in a list such as "cpu,cpuacct". */
static bool is_listed(const char *list, const char *name)
{
    for (size_t len; *list != '\0'; list += len + (list[len] == ',')) {
        len = strcspn(list, ",");
        if (len == strlen(name) && strncmp(list, name, len) == 0) {
            return true;
        }
    }
    return false;
}

/* Returns the smallest limit of the cgroup and its ancestors. A process in a container may see the host's path of its
 * cgroup, which does not exist in the container. The root's files then hold the process's own limits. */
static uint64_t limit_of_group(const char *mount, const char *group, uint64_t (*limit_of)(const char *directory))
{
    char path[PATH_BYTES];
    uint64_t limit = UINT64_MAX;
    const int n = snprintf(path, sizeof path, "%s%s", mount, group);
    if (n < 0 || (size_t)n >= sizeof path) {
        return limit;
    }
    for (char *end = path + n; end != NULL && end >= path + strlen(mount); end = strrchr(path, '/')) {
        *end = '\0';
        limit = min_u64(limit, limit_of(path));
    }
    return limit;
}

static uint64_t limit_of_process(const char *root, const char *controller, uint64_t (*limit_of)(const char *directory))
{
    char path[PATH_BYTES], mount[PATH_BYTES], line[PATH_BYTES];
    uint64_t limit = UINT64_MAX;
    (void)snprintf(path, sizeof path, "%s/proc/self/cgroup", root);
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        return unopened();
    }
    while (fgets(line, sizeof line, file) != NULL) { /* "0::/group" or "4:memory:/group" */
        line[strcspn(line, "\n")] = '\0';
        char *controllers = strchr(line, ':');
        char *group = controllers != NULL ? strchr(controllers + 1, ':') : NULL;
        if (group == NULL) {
            continue;
        }
        *group++ = '\0';
        if (controllers[1] == '\0' || is_listed(controllers + 1, controller)) {
            (void)snprintf(mount, sizeof mount, "%.4000s/sys/fs/cgroup%s%.32s", root, controllers[1] == '\0' ? "" : "/",
                           controllers + 1);
            limit = min_u64(limit, limit_of_group(mount, group, limit_of));
        }
    }
    (void)fclose(file);
    return limit;
}

uint64_t cgroup_memory_bytes(const char *root)
{
    return limit_of_process(root, "memory", memory_of);
}

/* Returns the sum of the lines of memory.stat that begin with these names, or UINT64_MAX if one is missing. */
static uint64_t sum_stat(const char *directory, const char *const names[], unsigned n)
{
    char path[PATH_BYTES + 16], line[128];
    uint64_t sum = 0;
    unsigned n_found = 0;

    (void)snprintf(path, sizeof path, "%s/memory.stat", directory);
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        return UINT64_MAX;
    }
    while (n_found < n && fgets(line, sizeof line, file) != NULL) {
        for (unsigned i = 0; i < n; i++) {
            if (text_starts_with(line, names[i])) {
                sum += strtoull(line + strlen(names[i]), NULL, 10);
                n_found++;
            }
        }
    }
    (void)fclose(file);
    return n_found == n ? sum : UINT64_MAX;
}

/* The next two functions return at least 1, since 0 stands for a limit that can't be read now. */
static uint64_t memory_left_of(const char *directory)
{
    static const char *const v2[] = {"anon ", "shmem "}, *const v1[] = {"total_rss ", "total_shmem "};
    const uint64_t limit = memory_of(directory);

    if (limit == 0 || limit > UNLIMITED_BYTES) {
        return UINT64_MAX;
    }
    uint64_t used = sum_stat(directory, v2, 2);
    used = used != UINT64_MAX ? used : sum_stat(directory, v1, 2);
    return used != UINT64_MAX ? max_u64(saturating_sub(limit, used), 1) : UINT64_MAX;
}

static uint64_t swap_left_of(const char *directory)
{
    static const char *const swapped[] = {"total_swap "};
    uint64_t limit = read_number(directory, "memory.swap.max", 0), used = 0;

    if (limit != UINT64_MAX) {
        used = read_number(directory, "memory.swap.current", 0);
    } else if (read_number(directory, "memory.swappiness", 0) == 0) { /* version 1 from here on */
        limit = 0;
    } else if ((limit = read_number(directory, "memory.memsw.limit_in_bytes", 0)) <= UNLIMITED_BYTES) {
        limit = saturating_sub(limit, memory_of(directory));
        used = sum_stat(directory, swapped, 1);
    }
    return max_u64(saturating_sub(limit, used != UINT64_MAX ? used : 0), 1);
}

uint64_t cgroup_memory_left(const char *root)
{
    const uint64_t left = limit_of_process(root, "memory", memory_left_of);

    return left != 0 ? left : UINT64_MAX;
}

uint64_t cgroup_swap_left(const char *root)
{
    return limit_of_process(root, "memory", swap_left_of);
}

/* memory.stat has a line for sockets, but it may lag by many MB on a machine with many cores. memory.current does not
 * lag, so the result is what the other lines leave of it. */
uint64_t cgroup_kernel_bytes(const char *directory)
{
    static const char *const others[] = {"anon ", "file ", "slab_reclaimable "};
    const uint64_t before = read_number(directory, "memory.current", 0);
    const uint64_t explained = before != 0 && before != UINT64_MAX ? sum_stat(directory, others, 3) : UINT64_MAX;

    if (explained == UINT64_MAX) {
        return UINT64_MAX;
    }
    const uint64_t current = min_u64(before, read_number(directory, "memory.current", 0)); /* it may have changed */
    return saturating_sub(current, explained);
}

bool cgroup_find_usage(const char *root, char directory[CGROUP_PATH_BYTES])
{
    char path[CGROUP_PATH_BYTES], line[PATH_BYTES];
    bool has_line = false;

    (void)snprintf(path, sizeof path, "%s/proc/self/cgroup", root);
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        return false;
    }
    while (!has_line && fgets(line, sizeof line, file) != NULL) {
        has_line = text_starts_with(line, "0::");
    }
    (void)fclose(file);
    char *const mount_end = path + snprintf(path, sizeof path, "%.256s/sys/fs/cgroup", root);
    if (has_line) {
        const size_t len = min_u64(strcspn(line + 3, "\n"), (size_t)(path + sizeof path - 1 - mount_end));
        *(char *)mempcpy(mount_end, line + 3, len) = '\0';
    }
    for (char *end = path + strlen(path); has_line && end != NULL && end >= mount_end; end = strrchr(path, '/')) {
        *end = '\0'; /* as in limit_of_group, the process may not see its own directory */
        if (cgroup_kernel_bytes(path) != UINT64_MAX) {
            memcpy(directory, path, sizeof path);
            return true;
        }
    }
    return false;
}

uint64_t cgroup_cores(const char *root)
{
    const uint64_t cores = limit_of_process(root, "cpu", cores_of);
    return cores > 0 ? cores : 1;
}
