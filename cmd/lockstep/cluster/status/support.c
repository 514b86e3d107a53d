/* `lockstep support`: collects what all nodes say about themselves into one file, for a bug report. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/levels.h"
#include "cmd/lockstep/client/query.h"
#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/cluster/status/redact.h"
#include "cmd/lockstep/cluster/status/report.h"
#include "cmd/lockstep/command.h"
#include "cmd/lockstep/format.h"

static const char usage_text[] =
    "Usage: lockstep support FILE [OPTION]...\n"
    "Write a support bundle: the state of all nodes, without keys or secrets.\n"
    "\n"
    "FILE is JSON, and must not exist; - is standard output. It has the status,\n"
    "statistics, options, recent events, slow commands and largest clients of each\n"
    "node. It names nodes with their addresses, shards, groups and regions.\n"
    "\n"
    "Left out are keys, prefixes, values, arguments of commands, passwords, users,\n"
    "names and addresses of clients, the texts of warnings, and the nodes' logs.\n"
    "\n" SEEDS_TEXT "  --timeout-ms T          timeout to connect and for each reply (default 5000)\n"
    "  --json                  print the result as one JSON object\n"
    "  --help                  show this help\n"
    "\n"
    "Exit codes:\n"
    "  0  done\n" EXIT_TEXT "  3  written, but a node is down or has refused a command\n";

struct node_query {
    const struct address *address;
    unsigned timeout_ms;
    json_t *missing;
};

/* Returns `reply`. If that is NULL, records the command as missing, with only the error's code, since its text may name
 * the user. */
static json_t *noted(const struct node_query *node, json_t *reply, const char *command, const char *error)
{
    const int len = reply == NULL ? (int)strspn(error, "ABCDEFGHIJKLMNOPQRSTUVWXYZ") : 0;

    if (reply == NULL) {
        (void)json_array_append_new(node->missing,
                                    json_sprintf("%s: %.*s%s", command, len, error, len > 0 ? "" : "no answer"));
    }
    return reply;
}

static json_t *ask(const struct node_query *node, const char *command)
{
    char error[CONNECTION_ERROR_MAX];

    return noted(node, query_run(node->address, node->timeout_ms, command, error), command, error);
}

static json_t *ask_document(const struct node_query *node, const char *command)
{
    json_t *reply = ask(node, command);
    json_t *document = reply != NULL ? noted(node, json_loads(json_string_value(reply), 0, NULL), command, "") : NULL;

    json_decref(reply);
    return document;
}

static json_t *node_cb(const struct cluster_cursor *at, unsigned timeout_ms)
{
    const struct node_query node = {&at->node->member.address, timeout_ms, json_array()};
    char error[CONNECTION_ERROR_MAX];
    json_t *slowlog = ask(&node, "SLOWLOG GET 128"), *part = json_object();
    json_t *info = redact_info(noted(&node, query_info(node.address, timeout_ms, error), "INFO", error));
    json_t *overview =
        at->node->status.feature_level_max >= LEVEL_OVERVIEW ? ask_document(&node, "LOCKSTEP OVERVIEW") : NULL;

    (void)json_object_set_new(part, "status", ask_document(&node, "LOCKSTEP STATUS"));
    (void)json_object_set(part, "events", json_object_get(overview, "events"));
    (void)json_object_set_new(part, "slowlog", redact_slowlog(slowlog, info));
    (void)json_object_set_new(part, "info", info);
    (void)json_object_set_new(part, "config", redact_config(ask(&node, "CONFIG GET *")));
    (void)json_object_set_new(part, "clients", redact_clients(ask(&node, "CLIENT LIST")));
    (void)json_object_set_new(part, "missing", node.missing);
    json_decref(overview);
    return part;
}

static json_t *missing_of(const struct cluster_status *cluster_status, const json_t *nodes)
{
    json_t *missing = cluster_status->is_complete ? json_array() : json_pack("[s]", "the other shards");

    for (struct cluster_cursor at = {0}; cluster_status_next(cluster_status, &at);) {
        const struct node_name_text name = node_name_format(at.node->member.id, at.view->shard);
        const json_t *own = json_object_get(json_object_get(nodes, name.text), "missing");
        if (own == NULL) {
            (void)json_array_append_new(missing, json_sprintf("node %s: down", name.text));
        }
        for (size_t i = 0; i < json_array_size(own); i++) {
            (void)json_array_append_new(
                missing, json_sprintf("node %s: %s", name.text, json_string_value(json_array_get(own, i))));
        }
    }
    return missing;
}

static json_t *bundle_collect(const struct cluster_status *cluster_status, const struct seeds *seeds,
                              unsigned timeout_ms)
{
    const struct status_report report = status_report_make(cluster_status, seeds, timeout_ms);
    json_t *nodes = cluster_status_ask(cluster_status, node_cb, timeout_ms);

    for (size_t i = 0; i < json_array_size(report.warnings); i++) {
        (void)json_object_del(json_array_get(report.warnings, i), "steps"); /* their commands can name keys */
    }
    json_t *bundle =
        json_pack("{s:s, s:I, s:o, s:o, s:o}", "version", LOCKSTEP_VERSION, "time_ms", (json_int_t)wall_ms(), "missing",
                  missing_of(cluster_status, nodes), "status", status_report_json(&report), "nodes", nodes);
    status_report_free(&report);
    return redact_texts(bundle);
}

/* Writes the bundle to `path`. Returns false and sets errno on failure. */
static bool bundle_write(const json_t *bundle, const char *path)
{
    const bool is_file = strcmp(path, "-") != 0;
    char *text = json_dumps(bundle, JSON_INDENT(1) | JSON_ENSURE_ASCII | JSON_REAL_PRECISION(12));
    const int fd = text == NULL ? -1
                   : is_file    ? open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600)
                                : STDOUT_FILENO;
    bool ok = fd >= 0 && dprintf(fd, "%s\n", text) >= 0;

    if (is_file && fd >= 0) {
        ok = close(fd) == 0 && ok;
        if (!ok) {
            (void)unlink(path);
        }
    }
    free(text);
    return ok;
}

static int bundle_save(const json_t *bundle, const char *path, bool json)
{
    json_t *missing = json_object_get(bundle, "missing");

    if (!bundle_write(bundle, path)) {
        fprintf(stderr, "lockstep support: can't write %s: %s\n", path, strerror(errno));
        return EXIT_FAILED;
    }
    for (size_t i = 0; i < json_array_size(missing); i++) {
        fprintf(stderr, "lockstep support: missing: %s\n", json_string_value(json_array_get(missing, i)));
    }
    if (strcmp(path, "-") != 0 && json) {
        json_print(json_pack("{s:o, s:O}", "file", json_from_text(path), "missing", missing));
    } else if (strcmp(path, "-") != 0) {
        printf("wrote %s\n", path);
    }
    return json_array_size(missing) == 0 ? EXIT_OK : EXIT_PARTLY;
}

int command_support(int argc, char **argv)
{
    struct seeds seeds = {.n = 0};
    uint32_t timeout_ms = 5000;
    bool json = false;
    const struct option_rule rules[] = {{.name = "addr", .seeds = &seeds},
                                        {.name = "timeout-ms", .u32 = &timeout_ms, .min = 1, .max = 3600000},
                                        {.name = "json", .flag = &json},
                                        {.name = NULL}};
    const struct command_line line = {
        .usage = usage_text, .rules = rules, .operands = "FILE", .operands_min = 1, .operands_max = 1};
    int code = options_read(&line, argc, argv);
    struct cluster_status cluster_status;

    if (code != OPTIONS_OK) {
        return code;
    }
    if (cluster_status_get(&cluster_status, &seeds, timeout_ms)) {
        fprintf(stderr, "asking %u node%s\n", cluster_status_count(&cluster_status),
                cluster_status_count(&cluster_status) == 1 ? "" : "s");
        json_t *bundle = bundle_collect(&cluster_status, &seeds, timeout_ms);
        code = bundle_save(bundle, argv[optind], json);
        json_decref(bundle);
    } else {
        fprintf(stderr, "lockstep support: %s\n", cluster_status.error);
        code = EXIT_FAILED;
    }
    cluster_status_free(&cluster_status);
    return code;
}
