#include "cmd/files/spill.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

#include "base/number.h"
#include "cmd/files/cgroup.h"
#include "cmd/files/scratch_file.h"

/* Fractions of the process's memory. */
#define RESERVE_PART 4u /* the part that is reserved for keys and buffers */
#define WARM_PART 16u   /* the part for a store's values once the file is in use; the page cache keeps the hot ones */
#define MARGIN_PART 32u /* spill_check fails if less than this part is free; the process exits below half of it */
#define MARGIN_BYTES_MIN ((uint64_t)10 << 20) /* a store maps up to 8 MiB at once */
#define BUFFER_PART 32u
#define BUFFER_BYTES_MIN ((uint64_t)2 << 20)
#define BUFFER_BYTES_MAX ((uint64_t)32 << 20)
/* The file may be this many times as large as memory. Each store has a table of its segments. */
#define FILE_TIMES 1024u
#define MEASURE_US 1000u

static struct {
    const char *dir;
    int exit_code;
} options = {.exit_code = 1};

static struct {
    pid_t pid;                       /* the process that owns the fields below */
    struct store_tier_device device; /* passes requests on to the file */
    struct scratch_file file;
    bool is_open;
    /* The errno of the first failure to create or write the file, which then stops growing. EMEDIUMTYPE means that the
     * file system is in memory. */
    int error;
    uint64_t resident_bytes_max, limit_bytes, left_bytes;
    uint64_t measured_us;
} spill;

/* --- Memory ------------------------------------------------------------------------------------------------------- */

/* Other processes, such as a node, may hold much of the machine's memory. */
static uint64_t machine_bytes(void)
{
    FILE *file = fopen("/proc/meminfo", "re");
    unsigned long long kib;
    const bool is_known =
        file != NULL && fscanf(file, "MemTotal: %*u kB MemFree: %*u kB MemAvailable: %llu", &kib) == 1;

    if (file != NULL) {
        (void)fclose(file);
    }
    return is_known ? kib * 1024 : (uint64_t)sysconf(_SC_PHYS_PAGES) * (uint64_t)sysconf(_SC_PAGESIZE);
}

static uint64_t rlimit_bytes(int resource)
{
    struct rlimit limit;

    return getrlimit((__rlimit_resource_t)resource, &limit) == 0 ? limit.rlim_cur : UINT64_MAX;
}

/* Finds the memory limit that leaves the least memory free. */
static void measure(void)
{
    unsigned long long mapped = 0, resident = 0, of_files = 0, data = 0;
    FILE *file = fopen("/proc/self/statm", "re");

    if (file != NULL) {
        (void)!fscanf(file, "%llu %llu %llu %*u %*u %llu", &mapped, &resident, &of_files, &data);
        (void)fclose(file);
    }
    const struct {
        uint64_t bytes, used_pages;
    } limits[] = {{spill.resident_bytes_max, resident - of_files},
                  {rlimit_bytes(RLIMIT_AS), mapped},
                  {rlimit_bytes(RLIMIT_DATA), data}};
    for (size_t i = 0; i < sizeof limits / sizeof limits[0]; i++) {
        const uint64_t used = limits[i].used_pages * (uint64_t)sysconf(_SC_PAGESIZE);
        const uint64_t left = limits[i].bytes - min_u64(used, limits[i].bytes);
        if (i == 0 || left < spill.left_bytes) {
            spill.limit_bytes = limits[i].bytes;
            spill.left_bytes = left;
        }
    }
}

/* Measures memory and returns true, unless the last measurement is less than MEASURE_US old. */
static bool measure_if_due(void)
{
    struct timespec now;

    (void)clock_gettime(CLOCK_MONOTONIC, &now);
    const uint64_t now_us = (uint64_t)now.tv_sec * 1000000 + (uint64_t)now.tv_nsec / 1000;
    if (now_us - spill.measured_us < MEASURE_US) {
        return false;
    }
    spill.measured_us = now_us;
    measure();
    return true;
}

static uint64_t margin_bytes(void)
{
    return max_u64(spill.limit_bytes / MARGIN_PART, MARGIN_BYTES_MIN);
}

static struct store_tier_limits limits_of(const struct store *store)
{
    const uint64_t space = store_warm_memory(store) + spill.left_bytes;
    const uint64_t fitting = spill.is_open ? 0 : space - min_u64(space, spill.limit_bytes / RESERVE_PART);
    const uint64_t keep = max_u64(fitting, spill.limit_bytes / WARM_PART);
    const uint64_t all = store_fixed_memory(store) + space;

    return (struct store_tier_limits){
        .keep_bytes = keep,
        .wait_bytes = keep,
        .stop_bytes = keep,
        .cold_bytes = UINT64_MAX,
        .fixed_bytes = 1 + all - min_u64(all, spill.limit_bytes / RESERVE_PART),
        .buffer_bytes = min_u64(max_u64(spill.limit_bytes / BUFFER_PART, BUFFER_BYTES_MIN), BUFFER_BYTES_MAX)};
}

/* --- The device --------------------------------------------------------------------------------------------------- */

static const char *directory(void)
{
    const char *named = options.dir != NULL ? options.dir : getenv("TMPDIR");

    return named != NULL && named[0] != '\0' ? named : "/var/tmp";
}

static const char *describe(enum store_tier_fault fault, int error)
{
    static char text[512];

    (void)snprintf(text, sizeof text,
                   "the data does not fit into memory, and a scratch file in %.200s can't be %s: %s. Set %s to a "
                   "directory on a good disk, with room for twice the data",
                   directory(), fault == STORE_TIER_UNWRITABLE ? "written" : "read",
                   error == 0             ? "it is damaged"
                   : error == EMEDIUMTYPE ? "that directory is in memory too (tmpfs)"
                                          : strerror(error),
                   options.dir != NULL ? "tier-dir" : "TMPDIR");
    return text;
}

/* Returns 0 or an errno. */
static int open_file(void)
{
    const uint64_t bytes = (uint64_t)spill.device.n_segments * STORE_TIER_SEGMENT_BYTES;
    const int error = scratch_file_open(&spill.file, directory(), bytes, false);

    if (error != 0) {
        return error;
    }
    if (spill.file.is_in_memory) {
        scratch_file_close(&spill.file);
        return EMEDIUMTYPE;
    }
    (void)unlink(spill.file.path);
    spill.is_open = true;
    return 0;
}

static bool allocate_cb(struct store_tier_device *device, uint32_t *segment)
{
    (void)device;
    if (!spill.is_open && spill.error == 0) {
        spill.error = open_file();
    }
    if (spill.error == 0 && !spill.file.device.allocate(&spill.file.device, segment)) {
        spill.error = EFBIG;
    }
    return spill.error == 0;
}

static void release_cb(struct store_tier_device *device, uint32_t segment)
{
    (void)device;
    spill.file.device.release(&spill.file.device, segment);
    if (scratch_file_used_bytes(&spill.file) == 0) {
        scratch_file_close(&spill.file);
        spill.is_open = false;
    }
}

static void run_cb(struct store_tier_device *device, struct store_tier_io *io)
{
    (void)device;
    spill.file.device.run(&spill.file.device, io);
    if (spill.error == 0 && io->kind != STORE_TIER_READ && io->kind != STORE_TIER_READ_AHEAD) {
        spill.error = io->error;
    }
}

static void fail_cb(struct store_tier_device *device, enum store_tier_fault fault, int error)
{
    (void)device;
    if (fault == STORE_TIER_UNWRITABLE && (!measure_if_due() || spill.left_bytes >= margin_bytes() / 2)) {
        return;
    }
    fprintf(stderr, "%s: %s\n", program_invocation_short_name,
            describe(fault, fault == STORE_TIER_UNWRITABLE ? spill.error : error));
    _exit(options.exit_code);
}

/* --- Stores ------------------------------------------------------------------------------------------------------- */

void spill_configure(const char *dir, int exit_code)
{
    options.dir = dir;
    options.exit_code = exit_code;
}

static void init(void)
{
    const uint64_t cgroup = cgroup_memory_bytes("");

    memset(&spill, 0, sizeof spill);
    spill.pid = getpid();
    spill.resident_bytes_max = min_u64(machine_bytes(), cgroup != 0 ? cgroup : UINT64_MAX);
    measure();
    const uint64_t bytes = min_u64(spill.limit_bytes, STORE_TIER_DEVICE_BYTES_MAX / FILE_TIMES) * FILE_TIMES;
    spill.device = (struct store_tier_device){
        .segment_bytes = STORE_TIER_SEGMENT_BYTES,
        .n_segments = (uint32_t)(max_u64(bytes, SCRATCH_FILE_BYTES_MIN) / STORE_TIER_SEGMENT_BYTES),
        .allocate = allocate_cb,
        .release = release_cb,
        .run = run_cb,
        .fail = fail_cb};
}

void spill_attach(struct store *store)
{
    if (spill.pid != getpid()) {
        init();
    }
    measure();
    store_tier_attach(
        store, &(struct store_tier_config){.device = &spill.device, .limits = limits_of(store), .is_blocking = true});
}

const char *spill_check(struct store *store)
{
    if (measure_if_due()) {
        const struct store_tier_limits limits = limits_of(store);
        store_tier_tick(store, &limits);
    }
    return spill.error != 0 && spill.left_bytes < margin_bytes() ? describe(STORE_TIER_UNWRITABLE, spill.error) : NULL;
}

/* A snapshot reads the next value through buffers, while the store still keeps the last one. */
const char *spill_check_loaded(const struct store *store)
{
    struct store_tier_stats stats;

    store_tier_stats(store, &stats);
    measure();
    return stats.longest_bytes > BUFFER_BYTES_MIN &&
                   spill.left_bytes < 3 * stats.longest_bytes + 2 * BUFFER_BYTES_MIN + MARGIN_BYTES_MIN
               ? "there is too little memory for the longest values. Give this process more memory: see the host's, "
                 "the limit of its container, and ulimit -v"
               : NULL;
}
