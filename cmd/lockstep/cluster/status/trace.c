/* `lockstep trace`: shows the slowest recent requests of all nodes, by phase. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "cmd/lockstep/client/query.h"
#include "cmd/lockstep/cluster/view/cluster_status.h"
#include "cmd/lockstep/command.h"
#include "cmd/lockstep/format.h"
#include "cmd/topology/answer.h"
#include "cmd/topology/report/object.h"

#define KEPT_S 900u

static const char usage_text[] =
    "Usage: lockstep trace [OPTION]...\n"
    "Show the slowest recent requests of a cluster, and where their time went.\n"
    "\n" SEEDS_TEXT "  --count N               show at most N requests (default 20)\n"
    "  --seconds N             only those of the last N seconds (default and at most 900)\n"
    "  --timeout-ms T          timeout to connect and for each reply (default 2000)\n"
    "  --json                  print one JSON object, with the clients' addresses\n"
    "  --help                  show this help\n"
    "\n"
    "Each node samples up to 256 requests per second, and keeps the 16 slowest of each\n"
    "minute. A request is shown with its client's node and its first key.\n"
    "\n"
    "Phases, in milliseconds:\n"
    "  queue       waiting for earlier requests\n"
    "  forwarding  on the way to the leader or to another shard, and back\n"
    "  disk        the leader writes its log\n"
    "  quorum      waiting for other replicas, or for an election\n"
    "  locks       waiting for a transaction across shards, or for a move of keys\n"
    "  execution   the command or script runs\n"
    "  scratch     with tiering: waiting for the scratch disk; shown if a request did\n"
    "\n"
    "Exit codes:\n"
    "  0  all nodes have answered\n" EXIT_TEXT "  3  some nodes could not be asked; they are named\n";

static const char *const phases[] = {"queue", "forwarding", "disk", "quorum", "locks", "execution", "scratch"};
#define N_PHASES (sizeof phases / sizeof phases[0])

struct trace_options {
    struct seeds seeds;
    uint32_t count, seconds, timeout_ms;
    bool json;
};

/* --- Asking ------------------------------------------------------------------------------------------------------- */

/* Gives the node's requests, or a string that says why not. */
static json_t *ask_cb(const struct cluster_cursor *at, unsigned timeout_ms)
{
    char error[CONNECTION_ERROR_MAX];
    json_t *reply = query_run(&at->node->member.address, timeout_ms, "LOCKSTEP TRACE", error);

    if (reply == NULL) {
        return json_from_text(
            answer_of_error(error, strlen(error)) == ANSWER_TOO_OLD ? "its version does not trace requests" : error);
    }
    json_t *requests = json_is_string(reply) ? json_loads(json_string_value(reply), 0, NULL) : NULL;
    json_decref(reply);
    if (!json_is_array(requests)) {
        json_decref(requests);
        return json_string("its reply is malformed");
    }
    return requests;
}

/* Merges a node's requests into `slowest`, which stays sorted, and no longer than --count. */
static void merge(const struct trace_options *o, json_t *slowest, const char *node, const json_t *requests)
{
    for (size_t i = 0; i < json_array_size(requests); i++) {
        json_t *request = json_array_get(requests, i);
        const uint64_t total_us = object_number(request, "total_us");
        size_t at = json_array_size(slowest);
        if (!json_is_object(request) || object_number(request, "age_ms") > (uint64_t)o->seconds * 1000) {
            continue;
        }
        while (at > 0 && object_number(json_array_get(slowest, at - 1), "total_us") < total_us) {
            at--;
        }
        (void)json_object_set_new(request, "node", json_from_text(node));
        (void)json_array_insert(slowest, at, request);
        (void)json_array_remove(slowest, o->count);
    }
}

/* Gives what --json prints. */
static json_t *collect(const struct trace_options *o, const struct cluster_status *cluster_status)
{
    json_t *answers = cluster_status_ask(cluster_status, ask_cb, o->timeout_ms), *slowest = json_array(),
           *missing = json_array();
    int n_asked = 0;

    for (struct cluster_cursor at = {0}; cluster_status_next(cluster_status, &at);) {
        const struct node_name_text name = node_name_format(at.node->member.id, at.view->shard);
        json_t *answer = json_object_get(answers, name.text);
        if (json_is_array(answer)) {
            merge(o, slowest, name.text, answer);
            n_asked++;
        } else {
            (void)json_array_append_new(
                missing, json_pack("{s:o, s:o}", "node", json_from_text(name.text), "error",
                                   answer != NULL ? json_incref(answer) : json_from_text(at.node->error)));
        }
    }
    if (!cluster_status->is_complete) {
        (void)json_array_append_new(missing,
                                    json_pack("{s:n, s:o}", "node", "error", json_from_text(cluster_status->error)));
    }
    json_decref(answers);
    return json_pack("{s:o, s:i, s:o}", "requests", slowest, "nodes_asked", n_asked, "not_asked", missing);
}

/* --- Printing ----------------------------------------------------------------------------------------------------- */

static int width_of(const char *heading)
{
    return strlen(heading) > 7 ? (int)strlen(heading) : 7;
}

static void time_print(const char *heading, uint64_t us)
{
    if (us == 0) {
        printf(" %*s", width_of(heading), "-");
    } else {
        printf(" %*.*f", width_of(heading), us >= 100000 ? 0 : us >= 1000 ? 1 : 3, (double)us / 1000);
    }
}

static void request_print(const json_t *request, int node_width, size_t n_phases)
{
    const char *key = json_string_value(json_object_get(request, "key"));

    printf("%-*s %3" PRIu64 " s", node_width, object_text(request, "node"), object_number(request, "age_ms") / 1000);
    time_print("total ms", object_number(request, "total_us"));
    for (size_t i = 0; i < n_phases; i++) {
        time_print(phases[i], object_number(json_object_get(request, "phases_us"), phases[i]));
    }
    printf("  %s%s%s%s\n", object_text(request, "command"), key != NULL ? " " : "", key != NULL ? key : "",
           object_flag(request, "key_truncated") ? "..." : "");
}

static void requests_print(const json_t *requests)
{
    int node_width = (int)strlen("node");
    size_t n_phases = N_PHASES - 1;

    for (size_t i = 0; i < json_array_size(requests); i++) {
        const int len = (int)strlen(object_text(json_array_get(requests, i), "node"));
        node_width = len > node_width ? len : node_width;
        if (object_number(json_object_get(json_array_get(requests, i), "phases_us"), "scratch") > 0) {
            n_phases = N_PHASES;
        }
    }
    printf("%-*s   ago total ms", node_width, "node");
    for (size_t i = 0; i < n_phases; i++) {
        printf(" %*s", width_of(phases[i]), phases[i]);
    }
    puts("  request");
    for (size_t i = 0; i < json_array_size(requests); i++) {
        request_print(json_array_get(requests, i), node_width, n_phases);
    }
}

static int show(const struct trace_options *o, json_t *found)
{
    const json_t *requests = json_object_get(found, "requests"), *missing = json_object_get(found, "not_asked");
    const bool has_answers = object_number(found, "nodes_asked") > 0;

    if (o->json) {
        json_print(json_incref(found));
    } else if (json_array_size(requests) > 0) {
        requests_print(requests);
    } else if (has_answers) {
        printf("No request of the last %" PRIu32 " s is recorded.\n", o->seconds);
    }
    (void)fflush(stdout);
    for (size_t i = 0; i < json_array_size(missing) && !o->json; i++) {
        const char *node = object_text(json_array_get(missing, i), "node");
        fprintf(stderr, "lockstep trace: could not ask %s%s: %s\n", node[0] != '\0' ? "node " : "the other shards",
                node, object_text(json_array_get(missing, i), "error"));
    }
    return !has_answers ? EXIT_FAILED : json_array_size(missing) > 0 ? EXIT_PARTLY : EXIT_OK;
}

int command_trace(int argc, char **argv)
{
    struct trace_options o = {.count = 20, .seconds = KEPT_S, .timeout_ms = 2000};
    const struct option_rule rules[] = {{.name = "addr", .seeds = &o.seeds},
                                        {.name = "count", .u32 = &o.count, .min = 1, .max = 10000},
                                        {.name = "seconds", .u32 = &o.seconds, .min = 1, .max = KEPT_S},
                                        {.name = "timeout-ms", .u32 = &o.timeout_ms, .min = 1, .max = 3600000},
                                        {.name = "json", .flag = &o.json},
                                        {.name = NULL}};
    int code = options_read(&(struct command_line){.usage = usage_text, .rules = rules}, argc, argv);
    struct cluster_status cluster_status;

    if (code != OPTIONS_OK) {
        return code;
    }
    if (cluster_status_get_own(&cluster_status, &o.seeds, o.timeout_ms)) {
        cluster_status_get_others(&cluster_status, o.timeout_ms,
                                  o.timeout_ms > CLUSTER_STATUS_LIST_MS ? o.timeout_ms : CLUSTER_STATUS_LIST_MS);
        json_t *found = collect(&o, &cluster_status);
        code = show(&o, found);
        json_decref(found);
    } else {
        fprintf(stderr, "lockstep trace: %s\n", cluster_status.error);
        code = EXIT_FAILED;
    }
    cluster_status_free(&cluster_status);
    return code;
}
