#include "cmd/lockstep/files/restore/restore_fit.h"

#include <stdlib.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/number.h"
#include "cmd/files/cgroup.h"
#include "cmd/lockstep/format.h"
#include "store/settings.h"

/* The largest share of its memory that a node uses for data by default (cmd/lockstepd/node/limits/memory_budget.h). */
#define HOST_DATA_PERCENT 70u
/* A cache that evicts stays near its limit, and may be above it by this fraction. */
#define EVICTION_SLACK_PART 16u

struct size_text {
    char text[24];
};

static struct size_text size_of(uint64_t bytes)
{
    struct size_text size;

    bytes_format(size.text, sizeof size.text, bytes);
    return size;
}

static void raise_peak(struct fit_peak *peak, uint64_t bytes, const char *shard, const char *group)
{
    if (bytes > peak->bytes) {
        peak->bytes = bytes;
        (void)snprintf(peak->where, sizeof peak->where, "shard %s%s%s", shard, group[0] != '\0' ? ", group " : "",
                       group);
    }
}

void restore_fit_add(struct restore_fit *fit, const struct store *store, const char *shard, const char *group)
{
    struct store_database database;

    for (unsigned i = 0; i < STORE_DATABASES; i++) {
        store_database(store, i, &database);
        raise_peak(&fit->databases[i], database.bytes, shard, group);
    }
    raise_peak(&fit->group, store_memory(store), shard, group);
    fit->all_bytes += store_memory(store);
}

/* Returns the value of an option that is stored in the dataset, or "" if it has none. */
static const char *option_text(const struct store *store, const char *name, char text[STORE_SETTING_VALUE_MAX + 1])
{
    struct store_setting setting;

    text[0] = '\0';
    if (store_setting_find(store, name, &setting)) {
        (void)snprintf(text, STORE_SETTING_VALUE_MAX + 1, "%.*s", (int)setting.value.iov_len,
                       (const char *)setting.value.iov_base);
    }
    return text;
}

/* Nodes store `database-limits` in one spelling, such as "1=4gb,2=512mb,3=1000". */
static void read_database_limits(const struct store *first, uint64_t limits[STORE_DATABASES])
{
    char text[STORE_SETTING_VALUE_MAX + 1], *rest = NULL, *end;

    (void)option_text(first, "database-limits", text);
    for (char *item = strtok_r(text, ",", &rest); item != NULL; item = strtok_r(NULL, ",", &rest)) {
        const unsigned long database = strtoul(item, &end, 10);
        if (database < STORE_DATABASES && *end == '=') {
            const uint64_t number = strtoull(end + 1, &end, 10);
            limits[database] = number << (*end == 'k' ? 10 : *end == 'm' ? 20 : *end == 'g' ? 30 : 0);
        }
    }
}

/* True if `bytes` exceeds `limit`. A limit of 0 means no limit. */
static bool exceeds(uint64_t bytes, uint64_t limit, bool evicts)
{
    return limit != 0 && bytes > limit + (evicts ? limit / EVICTION_SLACK_PART : 0);
}

static void check_options(const struct restore_fit *fit, const struct store *first, json_t *warnings)
{
    char policy[STORE_SETTING_VALUE_MAX + 1];
    uint64_t maxmemory = 0, limits[STORE_DATABASES] = {0};
    const bool evicts = option_text(first, "maxmemory-policy", policy)[0] != '\0' && strcmp(policy, "noeviction") != 0;
    const char *outcome = evicts ? "Keys will be evicted, or writes get -OOM" : "Writes that add data will get -OOM";

    if (store_setting_number(first, "maxmemory", &maxmemory) && exceeds(fit->group.bytes, maxmemory, evicts)) {
        (void)json_array_append_new(
            warnings, json_sprintf("%s will not fit: it has %s of data, and maxmemory is %s. %s. Restore into more "
                                   "shards, or, if the nodes have the memory, run CONFIG SET maxmemory %" PRIu64
                                   "mb in the new cluster",
                                   fit->group.where, size_of(fit->group.bytes).text, size_of(maxmemory).text, outcome,
                                   (fit->group.bytes + fit->group.bytes / 4) / (1u << 20) + 1));
    }
    read_database_limits(first, limits);
    for (unsigned i = 0; i < STORE_DATABASES; i++) {
        const struct fit_peak *peak = &fit->databases[i];
        if (exceeds(peak->bytes, limits[i], evicts)) {
            (void)json_array_append_new(
                warnings, json_sprintf("%s will not fit: its database %u has %s, and a limit of %s. %s. Restore into "
                                       "more shards, or raise the limit with CONFIG SET database-limits",
                                       peak->where, i, size_of(peak->bytes).text, size_of(limits[i]).text, outcome));
        }
    }
}

/* The memory that a node would find if it were started like this process. */
static uint64_t host_bytes(void)
{
    const uint64_t cgroup = cgroup_memory_bytes("");
    uint64_t bytes = (uint64_t)sysconf(_SC_PHYS_PAGES) * (uint64_t)sysconf(_SC_PAGESIZE);
    struct rlimit limit;

    bytes = cgroup != 0 ? min_u64(bytes, cgroup) : bytes;
    bytes = getrlimit(RLIMIT_AS, &limit) == 0 ? min_u64(bytes, limit.rlim_cur) : bytes;
    return getrlimit(RLIMIT_DATA, &limit) == 0 ? min_u64(bytes, limit.rlim_cur) : bytes;
}

json_t *restore_fit_warnings(const struct restore_fit *fit, const struct store *first, bool is_for_this_host)
{
    json_t *warnings = json_array();
    const uint64_t memory = is_for_this_host ? host_bytes() : UINT64_MAX;

    check_options(fit, first, warnings);
    if (fit->all_bytes > memory / 100 * HOST_DATA_PERCENT) {
        (void)json_array_append_new(
            warnings,
            json_sprintf("the data will not fit on this host: it takes %s, and a node keeps at most %u %% of its "
                         "memory, here %s, for data. Unless the node has more memory than this command, or uses "
                         "tiering, restore onto larger hosts or into more shards",
                         size_of(fit->all_bytes).text, HOST_DATA_PERCENT, size_of(memory).text));
    }
    return warnings;
}

void restore_fit_print(const json_t *warnings)
{
    (void)fflush(stdout);
    for (size_t i = 0; i < json_array_size(warnings); i++) {
        fprintf(stderr, "lockstep: warning: %s\n", json_string_value(json_array_get(warnings, i)));
    }
}
