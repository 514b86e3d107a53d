#include "cmd/lockstep/cluster/status/load.h"

#include <math.h>
#include <stdlib.h>

#include "cmd/lockstep/client/query.h"
#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/cluster/status/health.h"
#include "cmd/lockstep/format.h"

#define COMMAND_PREFIX "cmdstat_"
#define DATABASE_PREFIX "database_"
#define USER_PREFIX "userstat_"

/* Returns the fields of INFO, or a string that says why they are missing. */
static json_t *sample_cb(const struct cluster_cursor *at, unsigned timeout_ms)
{
    char error[CONNECTION_ERROR_MAX];
    json_t *info = query_info(&at->node->member.address, timeout_ms, error);

    (void)json_object_set_new(info, "sampled_ms", json_integer((json_int_t)now_ms()));
    return info != NULL ? info : json_from_text(error);
}

json_t *cluster_load_sample(const struct cluster_status *cluster_status, unsigned timeout_ms)
{
    return cluster_status_ask(cluster_status, sample_cb, timeout_ms);
}

static double number(const json_t *object, const char *name)
{
    return json_number_value(json_object_get(object, name));
}

static double growth(const json_t *before, const json_t *now, const char *name)
{
    return fmax(0, number(now, name) - number(before, name));
}

static void add(json_t *object, const char *name, double value)
{
    (void)json_object_set_new(object, name, json_real(number(object, name) + value));
}

/* Inserts `row` into `rows`, which is sorted by the field `order`. Takes ownership of `row`. */
static void insert_sorted(json_t *rows, json_t *row, const char *order)
{
    size_t at = json_array_size(rows);

    while (at > 0 && number(json_array_get(rows, at - 1), order) < number(row, order)) {
        at--;
    }
    (void)json_array_insert_new(rows, at, row);
}

/* True for the commands of monitoring tools such as this one, which would make an idle cluster look busy. */
static bool is_monitoring(const char *command)
{
    return strcmp(command, "info") == 0 || strcmp(command, "auth") == 0 || strncmp(command, "lockstep", 8) == 0;
}

/* Returns the rest of a field's name after `prefix`, or NULL if the name does not begin with it. */
static const char *after(const char *field, const char *prefix)
{
    return strncmp(field, prefix, strlen(prefix)) == 0 ? field + strlen(prefix) : NULL;
}

/* Adds the node's rates to its row and to `commands`. */
static void rates_add(json_t *row, json_t *commands, const json_t *before, json_t *now)
{
    const double seconds = growth(before, now, "sampled_ms") / 1000, hits = growth(before, now, "keyspace_hits"),
                 misses = growth(before, now, "keyspace_misses");
    const char *field;
    json_t *counts;

    add(row, "requests_per_s", 0);
    json_object_foreach(now, field, counts)
    {
        const json_t *earlier = json_object_get(before, field);
        const double calls = growth(earlier, counts, "calls");
        const char *name = after(field, COMMAND_PREFIX);
        if (name != NULL && calls > 0 && !is_monitoring(name)) {
            (void)json_object_update_missing_new(commands, json_pack("{s:{s:s}}", name, "command", name));
            add(json_object_get(commands, name), "calls", calls);
            add(json_object_get(commands, name), "calls_per_s", calls / seconds);
            add(json_object_get(commands, name), "total_us", growth(earlier, counts, "usec"));
            add(row, "requests_per_s", calls / seconds);
        }
    }
    add(row, "errors_per_s", growth(before, now, "total_error_replies") / seconds);
    add(row, "cpu_percent",
        100 * (growth(before, now, "used_cpu_sys") + growth(before, now, "used_cpu_user")) / seconds);
    if (hits + misses > 0) {
        add(row, "hit_percent", 100 * hits / (hits + misses));
    }
}

/* Adds the databases of one shard to their rows. If `before` is NULL, the rates are unknown. */
static void databases_add(json_t *databases, const json_t *before, json_t *now)
{
    const char *field;
    json_t *counts;

    json_object_foreach(now, field, counts)
    {
        const char *name = after(field, DATABASE_PREFIX);
        if (name == NULL) {
            continue;
        }
        (void)json_object_update_missing_new(databases, json_pack("{s:{s:I, s:n, s:n}}", name, "database",
                                                                  (json_int_t)strtol(name, NULL, 10), "full_percent",
                                                                  "evicted_per_s"));
        json_t *row = json_object_get(databases, name);
        add(row, "bytes", number(counts, "bytes"));
        if (number(counts, "limit") > 0) {
            add(row, "full_percent", fmax(0, number(counts, "full_percent") - number(row, "full_percent")));
        }
        if (before != NULL) {
            add(row, "evicted_per_s",
                1000 * growth(json_object_get(before, field), counts, "evicted_keys") /
                    growth(before, now, "sampled_ms"));
        }
    }
}

/* Adds the users of one node to their rows. If `before` is NULL, the rates are unknown. */
static void users_add(json_t *users, const json_t *before, json_t *now)
{
    static const struct {
        const char *counter, *rate;
        double factor; /* converts the counter's growth per millisecond to the rate */
    } rates[] = {{"requests", "requests_per_s", 1000},
                 {"cpu_usec", "cpu_ms_per_s", 1},
                 {"work_usec", "work_ms_per_s", 1},
                 {"waited_usec", "waited_ms_per_s", 1},
                 {"throttled_usec", "throttled_ms_per_s", 1}};
    const char *field;
    json_t *counts;

    json_object_foreach(now, field, counts)
    {
        const char *name = after(field, USER_PREFIX);
        if (name == NULL) {
            continue;
        }
        (void)json_object_update_missing_new(users, json_pack("{s:{s:s}}", name, "user", name));
        json_t *row = json_object_get(users, name);
        const json_t *earlier = json_object_get(before, field);
        /* A user without an earlier line began at 0, unless that sample left users out. */
        const bool has_rates = before != NULL && (earlier != NULL || number(before, "users_left_out") == 0);
        add(row, "clients", number(counts, "connections"));
        for (size_t i = 0; i < sizeof rates / sizeof rates[0]; i++) {
            add(row, rates[i].rate,
                has_rates
                    ? rates[i].factor * growth(earlier, counts, rates[i].counter) / growth(before, now, "sampled_ms")
                    : 0);
        }
    }
}

/* Takes an object of rows, and returns them as an array, the largest by `order` first. */
static json_t *sorted_rows(json_t *rows, const char *order)
{
    json_t *sorted = json_array(), *row;
    const char *key;

    json_object_foreach(rows, key, row)
    {
        insert_sorted(sorted, json_incref(row), order);
    }
    json_decref(rows);
    return sorted;
}

/* True if the counters were not reset between two samples, by a restart or by CONFIG RESETSTAT. */
static bool are_comparable(const json_t *before, const json_t *now)
{
    return json_is_object(before) && growth(before, now, "sampled_ms") > 0 &&
           json_equal(json_object_get(before, "starts"), json_object_get(now, "starts")) &&
           number(now, "total_commands_processed") >= number(before, "total_commands_processed");
}

static json_t *node_row(const struct cluster_cursor *at, const json_t *info)
{
    json_t *row = json_pack("{s:s, s:s, s:n, s:n, s:n, s:n, s:O?, s:O?, s:n, s:n}", "name",
                            NODE_NAME(at->node->member.id, at->view->shard), "role", cluster_node_role(at->node),
                            "requests_per_s", "errors_per_s", "cpu_percent", "hit_percent", "clients",
                            json_object_get(info, "connected_clients"), "memory_bytes",
                            json_object_get(info, "used_memory"), "full_percent", "lag");

    if (number(info, "maxmemory") > 0) {
        add(row, "full_percent", 100 * number(info, "mem_logical") / number(info, "maxmemory"));
    }
    if (at->node->up && at->view->leader != NULL) {
        (void)json_object_set_new(row, "lag", json_integer((json_int_t)cluster_view_lag(at->view, at->node)));
    }
    return row;
}

json_t *cluster_load_compare(const struct cluster_status *cluster_status, const json_t *before, const json_t *now,
                             const char *order)
{
    json_t *nodes = json_array(), *commands = json_object(), *databases = json_object(), *users = json_object(),
           *problems = health_problems(cluster_status);
    double requests = 0;

    for (struct cluster_cursor at = {0}; cluster_status_next(cluster_status, &at);) {
        const struct node_name_text name = node_name_format(at.node->member.id, at.view->shard);
        json_t *info = json_object_get(now, name.text), *row = node_row(&at, info);
        const json_t *earlier =
            are_comparable(json_object_get(before, name.text), info) ? json_object_get(before, name.text) : NULL;
        if (json_is_string(info)) {
            (void)json_array_append_new(problems,
                                        json_sprintf("node %s: INFO: %s", name.text, json_string_value(info)));
        } else if (earlier != NULL) {
            rates_add(row, commands, earlier, info);
        }
        users_add(users, earlier, info);
        if (at.node == at.view->leader) { /* all nodes of a shard have the same data */
            databases_add(databases, earlier, info);
        }
        requests += number(row, "requests_per_s");
        insert_sorted(nodes, row, order);
    }
    return json_pack("{s:I, s:f, s:o, s:o, s:o, s:o, s:o}", "time_ms", (json_int_t)wall_ms(), "requests_per_s",
                     requests, "nodes", nodes, "commands", sorted_rows(commands, "calls_per_s"), "databases",
                     sorted_rows(databases, "bytes"), "users", sorted_rows(users, "cpu_ms_per_s"), "problems",
                     problems);
}
