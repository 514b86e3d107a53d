#include "cmd/lockstep/cluster/shard_check.h"

#include <inttypes.h>
#include <signal.h>
#include <stdio.h>

#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/cluster/shard_ask.h"
#include "cmd/lockstep/cluster/view/cluster_status.h"
#include "cmd/lockstep/command.h"
#include "cmd/lockstep/format.h"
#include "cmd/topology/report/object.h"
#include "store/arg.h"
#include "store/together.h"

#define TIMEOUT_MS 5000u

static volatile sig_atomic_t is_interrupted;

static void interrupted_cb(int number)
{
    (void)number;
    is_interrupted = 1;
}

/* Sends a command to one node, and returns the reply. On failure, prints why and returns NULL. */
static json_t *ask(const struct cluster_cursor *at, const char *const *words, unsigned n)
{
    const struct cluster_node *node = at->node;
    struct shard_asker asker = {.seeds = {.at = {node->member.address}, .n = 1}};
    json_t *reply = node->up ? shard_ask(&asker, words, n) : NULL;

    if (reply == NULL) {
        fprintf(stderr, "lockstep shard: node %s: %s\n", NODE_NAME(node->member.id, at->view->shard),
                node->up ? leader_reason(asker.error) : node->error);
    }
    return reply;
}

/* Runs the check on all nodes. One that fails to start it is marked as down, so its old counts are ignored. */
static void count(struct cluster_status *cluster_status, uint32_t seconds)
{
    char text[16];
    unsigned n_started = 0;

    (void)sigaction(SIGINT, &(struct sigaction){.sa_handler = interrupted_cb, .sa_flags = (int)SA_RESETHAND}, NULL);
    (void)snprintf(text, sizeof text, "%" PRIu32, seconds);
    for (struct cluster_cursor at = {0}; cluster_status_next(cluster_status, &at);) {
        struct cluster_node *node = at.node;
        json_t *reply = node->up ? ask(&at, (const char *[]){"CHECK", "START", text}, 3) : NULL;
        if (reply == NULL && node->up) {
            node->up = false;
            (void)snprintf(node->error, sizeof node->error, "has not counted");
        }
        n_started += reply != NULL;
        json_decref(reply);
    }
    if (n_started == 0) {
        return;
    }
    fprintf(stderr, "Counting the requests of clients for %" PRIu32 " s, or until Ctrl-C ...\n", seconds);
    for (const uint64_t until_ms = now_ms() + (uint64_t)seconds * 1000; !is_interrupted && now_ms() < until_ms;) {
        pause_ms(50);
    }
    for (struct cluster_cursor at = {0}; cluster_status_next(cluster_status, &at);) {
        json_decref(at.node->up ? ask(&at, (const char *[]){"CHECK", "STOP"}, 2) : NULL);
    }
}

static void add_number(json_t *sum, const char *name, uint64_t number)
{
    (void)json_object_set_new(sum, name, json_integer((json_int_t)((object_number(sum, name) + number) & INT64_MAX)));
}

static void add_row(json_t *rows, json_t *row)
{
    for (size_t i = 0; i < json_array_size(rows); i++) {
        json_t *known = json_array_get(rows, i);
        if (object_is(known, "command", object_text(row, "command")) &&
            object_is(known, "reason", object_text(row, "reason"))) {
            add_number(known, "count", object_number(row, "count"));
            return;
        }
    }
    (void)json_object_update_missing_new(
        row, json_pack("{s:s}", "advice", "Upgrade all nodes, run lockstep upgrade, and check again."));
    (void)json_array_append(rows, row);
}

static void add_rows(json_t *sum, const json_t *part, const char *name)
{
    const json_t *rows = json_object_get(part, name);

    for (size_t i = 0; i < json_array_size(rows); i++) {
        add_row(json_object_get(sum, name), json_array_get(rows, i));
    }
}

static json_t *collect_counts(const struct cluster_status *cluster_status)
{
    json_t *sum = json_pack("{s:i, s:i, s:i, s:i, s:i, s:[], s:i, s:[], s:[]}", "nodes",
                            (int)cluster_status_count(cluster_status), "nodes_counted", 0, "ms", 0, "requests", 0,
                            "refused", 0, "commands", "slow", 0, "slow_commands", "together");
    struct together suggested = {0};

    for (struct cluster_cursor at = {0}; cluster_status_next(cluster_status, &at);) {
        json_t *part = ask(&at, (const char *[]){"CHECK"}, 1);
        const json_t *prefixes = json_object_get(part, "together");
        const uint64_t ms = object_number(part, "ms"), longest_ms = object_number(sum, "ms");
        add_number(sum, "nodes_counted", object_flag(part, "has_run"));
        add_number(sum, "ms", ms > longest_ms ? ms - longest_ms : 0);
        add_number(sum, "requests", object_number(part, "requests"));
        add_number(sum, "refused", object_number(part, "refused"));
        add_number(sum, "slow", object_number(part, "slow"));
        add_rows(sum, part, "commands");
        add_rows(sum, part, "slow_commands");
        for (size_t i = 0; json_is_string(json_array_get(prefixes, i)); i++) {
            (void)together_add(&suggested, arg_of(json_string_value(json_array_get(prefixes, i))));
        }
        json_decref(part);
    }
    for (unsigned i = 0; i < suggested.n; i++) {
        (void)json_array_append_new(json_object_get(sum, "together"), json_string(suggested.prefixes[i].text));
    }
    return sum;
}

static void print_rows(const json_t *rows)
{
    for (size_t i = 0; i < json_array_size(rows); i++) {
        const json_t *row = json_array_get(rows, i);
        printf("%10" PRIu64 "  %s: %s%s%s\n", object_number(row, "count"), object_text(row, "command"),
               object_text(row, "reason"), object_is(row, "example", "") ? "" : ", for example ",
               object_text(row, "example"));
        printf("%12s%s\n", "", object_text(row, "advice"));
    }
}

/* Clients have chosen the prefixes, so they are quoted for the shell. */
static void print_suggestion(const json_t *prefixes)
{
    text_print("These prefixes would keep scripts in one shard. Give those whose keys fit into one shard when you add "
               "the second:");
    printf("    lockstep shard add NAME HOST:PORT");
    for (size_t i = 0; i < json_array_size(prefixes); i++) {
        printf(" --together '");
        for (const char *c = json_string_value(json_array_get(prefixes, i)); *c != '\0'; c++) {
            printf("%s%c", *c == '\'' ? "'\\'" : "", *c);
        }
        putchar('\'');
    }
    putchar('\n');
}

static void print(const json_t *sum)
{
    if (object_number(sum, "nodes_counted") == 0) {
        puts("No node has counted which requests shards would refuse or slow down: `lockstep shard check` does.");
        return;
    }
    printf("%" PRIu64 " of %" PRIu64 " requests would be refused (%" PRIu64 " s, %" PRIu64 " of %" PRIu64 " nodes).\n",
           object_number(sum, "refused"), object_number(sum, "requests"), (object_number(sum, "ms") + 500) / 1000,
           object_number(sum, "nodes_counted"), object_number(sum, "nodes"));
    print_rows(json_object_get(sum, "commands"));
    if (object_number(sum, "slow") > 0) {
        printf("%" PRIu64 " may cross shards. That is slower, and refused to clients in cluster mode.\n",
               object_number(sum, "slow"));
        print_rows(json_object_get(sum, "slow_commands"));
    }
    if (json_array_size(json_object_get(sum, "together")) > 0) {
        print_suggestion(json_object_get(sum, "together"));
    } else if (object_number(sum, "slow") + object_number(sum, "refused") > 0) {
        text_print("Keys stay together if they have the same hash tag, as {user:7}:name and {user:7}:cart do, or a "
                   "prefix of `shard add --together`.");
    }
}

int shard_check(const struct seeds *seeds, uint32_t seconds, bool json)
{
    struct cluster_status cluster_status;

    if (!cluster_status_get(&cluster_status, seeds, TIMEOUT_MS) || !cluster_status.is_complete) {
        fprintf(stderr, "lockstep shard: %s\n", cluster_status.error);
        cluster_status_free(&cluster_status);
        return EXIT_FAILED;
    }
    if (seconds > 0) {
        count(&cluster_status, seconds);
    }
    json_t *sum = collect_counts(&cluster_status);
    const int code = object_number(sum, "refused") > 0                                             ? EXIT_PARTLY
                     : object_number(sum, "nodes_counted") < cluster_status_count(&cluster_status) ? EXIT_NOT_LOOKED
                                                                                                   : EXIT_OK;
    if (json) {
        json_print(json_incref(sum));
    } else {
        print(sum);
    }
    json_decref(sum);
    cluster_status_free(&cluster_status);
    return code;
}
