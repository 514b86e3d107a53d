/* `lockstep top`: shows the load of all nodes, and refreshes it periodically. */
#include <stdio.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/cluster/status/load.h"
#include "cmd/lockstep/command.h"
#include "cmd/lockstep/format.h"
#include "cmd/lockstep/table.h"
#include "cmd/lockstep/terminal.h"
#include "cmd/topology/report/object.h"

#define COMMANDS_SHOWN 5u
#define PROBLEMS_SHOWN 3u
#define TENANTS_SHOWN 5u                                   /* rows of databases, and rows of users */
#define OTHER_LINES (COMMANDS_SHOWN + PROBLEMS_SHOWN + 7u) /* screen lines besides the nodes */

static const char usage_text[] = "Usage: lockstep top [OPTION]...\n"
                                 "Show the load of all nodes, and the most frequent commands. If there are\n"
                                 "several, also the largest databases and the busiest users.\n"
                                 "\n" SEEDS_TEXT "  --interval SECONDS      time between two samples (default 1)\n"
                                 "  --count N               end after N samples; 0: at Ctrl-C (default: 0 at a\n"
                                 "                          terminal, else 1)\n"
                                 "  --sort node|requests|cpu|memory\n"
                                 "                          order of the nodes (default: node)\n"
                                 "  --timeout-ms T          timeout to connect and for each reply (default 1000)\n"
                                 "  --json                  print a line with a JSON object for each sample\n"
                                 "  --help                  show this help\n"
                                 "\n"
                                 "Columns:\n"
                                 "  req/s   commands per second, without INFO, AUTH and LOCKSTEP. One that is\n"
                                 "          forwarded to another shard counts there\n"
                                 "  err/s   error replies per second\n"
                                 "  cpu     CPU time; 100% is one core\n"
                                 "  hits    reads that found their key\n"
                                 "  memory  used_memory in INFO: keys, values and the log in memory. The\n"
                                 "          RSS of the process, which the console shows, is usually larger\n"
                                 "  full    data as a share of maxmemory; for a database, of its limit in the\n"
                                 "          shard where it is fullest\n"
                                 "  lag     entries that the leader has committed and the node has not applied\n"
                                 "  work    the leaders' estimate of the time that a user's writes take\n"
                                 "  waiting how long its writes wait for their turn, summed over them\n"
                                 "  throttled\n"
                                 "          how long its rate limit pauses its connections, summed over them\n"
                                 "\n"
                                 "Exit codes, by the last sample:\n"
                                 "  0  all nodes answer, and follow their leaders\n"
                                 "  1  no node answers\n"
                                 "  2  wrong command line\n"
                                 "  3  not all do\n";

struct top {
    struct seeds seeds;
    uint32_t timeout_ms, count;
    double interval_s;
    const char *order;
    bool json;
    json_t *sample; /* the previous sample */
};

static void number_add(struct table *table, const json_t *row, const char *name, const char *unit)
{
    const json_t *value = json_object_get(row, name);

    if (json_is_number(value)) {
        table_add(table, "%.0f%s", json_number_value(value), unit);
    } else {
        table_add(table, "-");
    }
}

/* Returns how many nodes fit on the screen, if `more_lines` are needed in addition to OTHER_LINES. */
static size_t nodes_that_fit(size_t more_lines)
{
    struct winsize size = {0};

    if (ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) != 0 || size.ws_row <= OTHER_LINES + more_lines) {
        return SIZE_MAX;
    }
    return size.ws_row - OTHER_LINES - more_lines;
}

static void nodes_print(const json_t *nodes, size_t more_lines)
{
    static const char *const headings[] = {"node", "role",    "req/s",  "err/s", "cpu",
                                           "hits", "clients", "memory", "full",  "lag"};
    struct table table = {.headings = headings, .n_columns = sizeof headings / sizeof headings[0], .n_left = 2};
    const size_t room = nodes_that_fit(more_lines);

    for (size_t i = 0; i < json_array_size(nodes) && i < room; i++) {
        const json_t *node = json_array_get(nodes, i);
        char memory[32] = "-";
        if (object_number(node, "memory_bytes") > 0) {
            bytes_format(memory, sizeof memory, object_number(node, "memory_bytes"));
        }
        table_add(&table, "%s", object_text(node, "name"));
        table_add(&table, "%s", object_text(node, "role"));
        number_add(&table, node, "requests_per_s", "");
        number_add(&table, node, "errors_per_s", "");
        number_add(&table, node, "cpu_percent", "%");
        number_add(&table, node, "hit_percent", "%");
        number_add(&table, node, "clients", "");
        table_add(&table, "%s", memory);
        number_add(&table, node, "full_percent", "%");
        number_add(&table, node, "lag", "");
    }
    table_print(&table);
    if (json_array_size(nodes) > room) {
        printf("and %zu more: --sort puts the busiest first\n", json_array_size(nodes) - room);
    }
}

static void commands_print(const json_t *commands)
{
    static const char *const headings[] = {"command", "calls/s", "us/call"};
    struct table table = {.headings = headings, .n_columns = sizeof headings / sizeof headings[0], .n_left = 1};

    for (size_t i = 0; i < json_array_size(commands) && i < COMMANDS_SHOWN; i++) {
        const json_t *command = json_array_get(commands, i);
        table_add(&table, "%s", object_text(command, "command"));
        number_add(&table, command, "calls_per_s", "");
        table_add(&table, "%.1f",
                  json_number_value(json_object_get(command, "total_us")) /
                      json_number_value(json_object_get(command, "calls")));
    }
    if (json_array_size(commands) > 0) {
        putchar('\n');
        table_print(&table);
    }
}

/* Counts the lines of a table of databases or users, including the empty line before it. A single row says nothing that
 * the table of nodes doesn't, unless it `is_notable`. */
static size_t lines_of(const json_t *rows, bool is_notable)
{
    const size_t n = json_array_size(rows);

    return n > 1 || is_notable ? 2 + (n < TENANTS_SHOWN ? n : TENANTS_SHOWN) : 0;
}

static void users_print(const json_t *users)
{
    static const char *const headings[] = {"user", "clients", "req/s", "cpu", "work", "waiting", "throttled"};
    static const char *const times[] = {"cpu_ms_per_s", "work_ms_per_s", "waited_ms_per_s", "throttled_ms_per_s"};
    struct table table = {.headings = headings, .n_columns = sizeof headings / sizeof headings[0], .n_left = 1};

    for (size_t i = 0; i < json_array_size(users) && i < TENANTS_SHOWN; i++) {
        const json_t *user = json_array_get(users, i);
        table_add(&table, "%.40s", object_text(user, "user"));
        number_add(&table, user, "clients", "");
        number_add(&table, user, "requests_per_s", "");
        for (size_t k = 0; k < sizeof times / sizeof times[0]; k++) {
            number_add(&table, user, times[k], " ms/s");
        }
    }
    putchar('\n');
    table_print(&table);
}

static void databases_print(const json_t *databases)
{
    static const char *const headings[] = {"database", "data", "full", "evicted/s"};
    struct table table = {.headings = headings, .n_columns = sizeof headings / sizeof headings[0], .n_left = 1};

    for (size_t i = 0; i < json_array_size(databases) && i < TENANTS_SHOWN; i++) {
        const json_t *database = json_array_get(databases, i);
        char bytes[32];
        bytes_format(bytes, sizeof bytes, (uint64_t)json_number_value(json_object_get(database, "bytes")));
        number_add(&table, database, "database", "");
        table_add(&table, "%s", bytes);
        number_add(&table, database, "full_percent", "%");
        number_add(&table, database, "evicted_per_s", "");
    }
    putchar('\n');
    table_print(&table);
}

static void load_print(const json_t *load)
{
    const json_t *problems = json_object_get(load, "problems"), *databases = json_object_get(load, "databases");
    const size_t database_lines =
        lines_of(databases, json_is_number(json_object_get(json_array_get(databases, 0), "full_percent")));
    const json_t *users = json_object_get(load, "users");
    const size_t user_lines = lines_of(users, false);

    printf("%.0f requests/s%s\n", json_number_value(json_object_get(load, "requests_per_s")),
           json_array_size(problems) > 0 ? "; NOT HEALTHY: see lockstep status" : "");
    for (size_t i = 0; i < json_array_size(problems) && i < PROBLEMS_SHOWN; i++) {
        puts(json_string_value(json_array_get(problems, i)));
    }
    putchar('\n');
    nodes_print(json_object_get(load, "nodes"), database_lines + user_lines);
    commands_print(json_object_get(load, "commands"));
    if (database_lines > 0) {
        databases_print(databases);
    }
    if (user_lines > 0) {
        users_print(users);
    }
}

/* Refreshes the seeds, since the node of --addr, or its whole shard, may fail while the user watches. */
static void seeds_renew(struct seeds *seeds, const struct cluster_status *cluster_status)
{
    struct seeds up = {.n = 0};

    for (struct cluster_cursor at = {0}; up.n < SEEDS_MAX && cluster_status_next(cluster_status, &at);) {
        if (at.node->up) {
            up.at[up.n++] = at.node->member.address;
        }
    }
    if (up.n > 0 && cluster_status->is_complete && cluster_status->own->view.leader != NULL) {
        *seeds = up;
    }
}

/* Takes a sample and shows it. The first one is only the baseline for the second. Returns the exit code. */
static int sample_show(struct top *top)
{
    struct cluster_status cluster_status;

    if (!cluster_status_get_own(&cluster_status, &top->seeds, top->timeout_ms)) {
        fprintf(stderr, "lockstep top: %s\n", cluster_status.error);
        cluster_status_free(&cluster_status);
        return EXIT_FAILED;
    }
    cluster_status_get_others(&cluster_status, top->timeout_ms, top->timeout_ms + CLUSTER_STATUS_LIST_MS);
    json_t *sample = cluster_load_sample(&cluster_status, top->timeout_ms),
           *load = cluster_load_compare(&cluster_status, top->sample, sample, top->order);
    const int code = json_array_size(json_object_get(load, "problems")) == 0 ? EXIT_OK : EXIT_PARTLY;
    if (top->sample != NULL && top->json) {
        json_print_line(json_incref(load));
    } else if (top->sample != NULL) {
        if (top->count != 1) {
            terminal_clear();
        }
        load_print(load);
    }
    seeds_renew(&top->seeds, &cluster_status);
    json_decref(load);
    json_decref(top->sample);
    top->sample = sample;
    cluster_status_free(&cluster_status);
    return code;
}

static bool take_order(void *ctx, char *text)
{
    static const char *const orders[][2] = {
        {"node", ""}, {"requests", "requests_per_s"}, {"cpu", "cpu_percent"}, {"memory", "memory_bytes"}};
    struct top *top = ctx;

    for (size_t i = 0; i < sizeof orders / sizeof orders[0]; i++) {
        if (strcmp(text, orders[i][0]) == 0) {
            top->order = orders[i][1];
            return true;
        }
    }
    fprintf(stderr, "lockstep: --sort wants node, requests, cpu or memory, not \"%s\"\n", text);
    return false;
}

int command_top(int argc, char **argv)
{
    struct top top = {.timeout_ms = 1000, .count = isatty(STDOUT_FILENO) == 1 ? 0 : 1, .interval_s = 1, .order = ""};
    const struct option_rule rules[] = {{.name = "addr", .seeds = &top.seeds},
                                        {.name = "interval", .real = &top.interval_s, .low = 0.1, .high = 3600},
                                        {.name = "count", .u32 = &top.count, .min = 0, .max = UINT32_MAX},
                                        {.name = "sort", .take = take_order, .ctx = &top},
                                        {.name = "timeout-ms", .u32 = &top.timeout_ms, .min = 1, .max = 3600000},
                                        {.name = "json", .flag = &top.json},
                                        {.name = NULL}};
    int code = options_read(&(struct command_line){.usage = usage_text, .rules = rules}, argc, argv);

    if (code != OPTIONS_OK) {
        return code;
    }
    code = sample_show(&top);
    for (uint32_t i = 0; top.sample != NULL && (top.count == 0 || i < top.count) && fflush(stdout) == 0; i++) {
        pause_ms((unsigned)(top.interval_s * 1000));
        code = sample_show(&top);
    }
    json_decref(top.sample);
    return code;
}
