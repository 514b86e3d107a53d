/* Memcached's statistics, mostly made of the reply to INFO. So they need that command's permission, and count the
 * node's Redis clients too. */
#include "cmd/lockstepd/memcached/internal.h"

#include <stdio.h>

struct statistic {
    const char *name;
    const char *field; /* the INFO field, with all text up to its value; NULL if `value` is constant */
    const char *value; /* the value to report if INFO lacks the field */
    const char *plus;  /* another field whose value is added, or NULL */
};

#define CALLS(command) "cmdstat_" command ":calls="
#define FIELD(name, field)                                                                                             \
    {                                                                                                                  \
        name, field, "0", NULL                                                                                         \
    }
#define CONSTANT(name, value)                                                                                          \
    {                                                                                                                  \
        name, NULL, value, NULL                                                                                        \
    }

static const struct statistic general[] = {
    FIELD("pid", "process_id:"),
    FIELD("uptime", "uptime_in_seconds:"),
    FIELD("time", "server_time_usec:"),
    CONSTANT("version", MEMCACHED_VERSION),
    FIELD("lockstep_version", "lockstep_version:"),
    FIELD("pointer_size", "arch_bits:"),
    FIELD("rusage_user", "used_cpu_user:"),
    FIELD("rusage_system", "used_cpu_sys:"),
    FIELD("max_connections", "maxclients:"),
    FIELD("curr_connections", "connected_clients:"),
    FIELD("total_connections", "total_connections_received:"),
    FIELD("rejected_connections", "rejected_connections:"),
    {"cmd_get", CALLS("memcached.get"), "0", CALLS("memcached.gat")},
    FIELD("cmd_flush", CALLS("flushdb")),
    {"cmd_touch", CALLS("memcached.touch"), "0", CALLS("memcached.gat")},
    FIELD("get_hits", "keyspace_hits:"),
    FIELD("get_misses", "keyspace_misses:"),
    FIELD("bytes_read", "total_net_input_bytes:"),
    FIELD("bytes_written", "total_net_output_bytes:"),
    FIELD("limit_maxbytes", "maxmemory:"),
    CONSTANT("accepting_conns", "1"),
    CONSTANT("threads", "1"),
    FIELD("bytes", "used_memory_dataset:"),
    FIELD("evictions", "evicted_keys:"),
    FIELD("reclaimed", "expired_keys:"),
    {0},
};

static const struct statistic settings[] = {
    FIELD("maxbytes", "maxmemory:"), FIELD("maxconns", "maxclients:"), CONSTANT("udpport", "0"),
    CONSTANT("cas_enabled", "yes"),  CONSTANT("flush_enabled", "yes"), {0},
};

bool stats_submit(struct translator *t, struct iovec argument, const struct pending *pending)
{
    static const char *const of_slabs[] = {"items", "slabs", "sizes"};
    const struct iovec info[] = {arg_of("INFO"),  arg_of("server"), arg_of("clients"),      arg_of("memory"),
                                 arg_of("stats"), arg_of("cpu"),    arg_of("commandstats"), arg_of("keyspace")};
    const struct iovec reset[] = {arg_of("CONFIG"), arg_of("RESETSTAT")};
    uint8_t group = argument.iov_len == 0                  ? STATS_GENERAL
                    : arg_is(argument, "settings")         ? STATS_SETTINGS
                    : arg_is(argument, "reset")            ? STATS_RESET
                    : arg_is_one_of(argument, of_slabs, 3) ? STATS_EMPTY
                                                           : STATS_UNKNOWN;
    const struct iovec context = {&group, 1};

    if (group == STATS_RESET) {
        (void)translator_submit(t, reset, 2, pending, context);
    } else if (group != STATS_UNKNOWN) {
        (void)translator_submit(t, info, sizeof info / sizeof info[0], pending, context);
    }
    return group != STATS_UNKNOWN;
}

/* Returns the value after `field`, which begins a line, or an empty value if there is no such line. */
static struct iovec find(struct iovec info, const char *field)
{
    char wanted[64];
    const size_t len = (size_t)snprintf(wanted, sizeof wanted, "\n%s", field);
    char *const found = memmem(info.iov_base, info.iov_len, wanted, len), *const end =
                                                                              (char *)info.iov_base + info.iov_len;
    struct iovec value = {found != NULL ? found + len : end, 0};

    for (const char *at = value.iov_base; at < end && *at != '\r' && *at != ','; at++) {
        value.iov_len++;
    }
    return value;
}

static uint64_t find_number(struct iovec info, const char *field)
{
    uint64_t number;

    return arg_digits(find(info, field), &number) ? number : 0;
}

static void give_number(const struct stats_sink *sink, const char *name, uint64_t number)
{
    char text[sizeof "18446744073709551615"];

    sink->each(sink, name,
               (struct iovec){text, (size_t)snprintf(text, sizeof text, "%llu", (unsigned long long)number)});
}

static void give_all(const struct statistic *s, struct iovec info, const struct stats_sink *sink)
{
    for (; s->name != NULL; s++) {
        const struct iovec value = s->field != NULL ? find(info, s->field) : (struct iovec){0};
        if (s->plus != NULL) {
            give_number(sink, s->name, find_number(info, s->field) + find_number(info, s->plus));
        } else if (strcmp(s->name, "time") == 0) {
            give_number(sink, s->name, find_number(info, s->field) / 1000000);
        } else {
            sink->each(sink, s->name, value.iov_len > 0 ? value : arg_of(s->value));
        }
    }
}

/* Reports the port's own counts. They include cmd_set, because Prometheus's exporter subtracts the three `cas` counts
 * from it. */
static void give_counts(const struct item_counts *counts, const struct stats_sink *sink)
{
#define HITS_AND_MISSES(name, kind)                                                                                    \
    {name "_hits", kind, ITEM_OK},                                                                                     \
    {                                                                                                                  \
        name "_misses", kind, ITEM_NOT_FOUND                                                                           \
    }
    static const struct {
        const char *name;
        enum item_counted kind;
        enum item_result result;
    } rows[] = {HITS_AND_MISSES("delete", ITEM_COUNTED_DELETE), HITS_AND_MISSES("incr", ITEM_COUNTED_INCR),
                HITS_AND_MISSES("decr", ITEM_COUNTED_DECR),     HITS_AND_MISSES("touch", ITEM_COUNTED_TOUCH),
                HITS_AND_MISSES("cas", ITEM_COUNTED_CAS),       {"cas_badval", ITEM_COUNTED_CAS, ITEM_EXISTS}};
#undef HITS_AND_MISSES
    uint64_t sets = 0;

    for (unsigned i = 0; i < ITEM_RESULTS; i++) {
        sets += counts->results[ITEM_COUNTED_SET][i] + counts->results[ITEM_COUNTED_CAS][i];
    }
    give_number(sink, "cmd_set", sets);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        give_number(sink, rows[i].name, counts->results[rows[i].kind][rows[i].result]);
    }
}

void stats_each(const struct translator *t, enum stats_group group, struct iovec info, const struct stats_sink *sink)
{
    char keys[sizeof "db4294967295:keys="];

    if (group == STATS_GENERAL) {
        (void)snprintf(keys, sizeof keys, "db%u:keys=", t->database);
        give_all(general, info, sink);
        give_counts(t->counts, sink);
        give_number(sink, "curr_items", find_number(info, keys));
    } else if (group == STATS_SETTINGS) {
        give_all(settings, info, sink);
        give_number(sink, "item_size_max", t->item_bytes_max);
    }
}
