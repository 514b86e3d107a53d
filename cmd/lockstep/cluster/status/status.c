/* `lockstep status`: shows all nodes of a cluster. Its exit code says whether the next one may restart. */
#include <stdio.h>

#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/cluster/may_stop.h"
#include "cmd/lockstep/cluster/status/report.h"
#include "cmd/lockstep/cluster/view/locate.h"
#include "cmd/lockstep/command.h"
#include "cmd/lockstep/format.h"
#include "cmd/lockstep/terminal.h"

#define TIMEOUT_MS_DEFAULT 1000
#define WATCH_MS 1000

static const char usage_text[] =
    "Usage: lockstep status [OPTION]...\n"
    "Show all nodes of a cluster, in all shards and regions.\n"
    "\n" SEEDS_TEXT "  --watch                 show them again every second, until Ctrl-C\n"
    "  --may-stop NODE         exit with 3 if a group would lose its majority without\n"
    "                          this node, since others are down, lagging or repairing\n"
    "                          their logs, or if that can't be told; else with 0.\n"
    "                          Then stop it within 20 s: jobs wait so long\n"
    "  --permit                with --may-stop: a yes also gives the node a permit to\n"
    "                          stop. For 30 s, other nodes get no yes that needs it\n"
    "  --timeout-ms T          timeout to connect and for each reply (default 1000,\n"
    "                          and 10000 for the list of shards)\n"
    "  --json                  print one JSON object; what is unknown is null\n"
    "  --help                  show this help\n"
    "\n"
    "Columns:\n"
    "  host     the option host-name; shown if some node has it\n"
    "  zone     the option availability-zone; likewise\n"
    "  role     leader, follower, learner (has no vote), candidate, loading (reads its data\n"
    "           after a start, and has no vote yet), removed, refused (the others do not let\n"
    "           it in), waiting (for `lockstep init`) or down\n"
    "  term     Raft term; it grows with every election\n"
    "  applied  last log entry that the node has applied to its data\n"
    "  lag      entries that the leader has committed and the node has not applied\n"
    "  reads    \"local\": the node answers linearizable reads from memory. Any other\n"
    "           word is the reason why it does not, for example \"role\" (it has no\n"
    "           permission from the leader) or \"new-term\"\n"
    "\n"
    "Below the table stands what is wrong, and what to do, and when and why a leader has\n"
    "given leadership away by itself within the last day. Advice follows if pipelines or\n"
    "scripts across shards have cost clients time in the last minute. Damaged files that\n"
    "nodes have found are listed, too. Then, or if it exceeds a minute, so is the age of the\n"
    "oldest complete scrub.\n"
    "\n" NODE_NAME_TEXT "\n"
    "Exit codes:\n"
    "  0  there is a leader, and all other nodes follow it: the next one may restart. With\n"
    "     regions and shards this holds for each group of each shard. Warnings alone\n"
    "     don't change that\n"
    "  1  no node answers, or the shard of NODE was not found\n"
    "  2  wrong command line\n"
    "  3  a node is down, loading, refused, rejoining or repairing damaged files, refuses\n"
    "     the keys of a prefix, or fails its /ready. Or there is no leader, or the shards\n"
    "     don't reach each other. Or a group has two histories or two leaders, a slot has no\n"
    "     owner or two, or a node is less protected than others, is stalled at a log entry,\n"
    "     runs twice, or has writes that the cluster has lost\n";

struct status_options {
    struct seeds seeds;
    uint32_t timeout_ms, list_ms;
    struct node_name may_stop; /* the node of --may-stop; its id is 0 without that option */
    bool json, watch, permit;
};

static bool may_stop(const struct status_report *report, const struct status_options *options)
{
    const uint64_t id = options->may_stop.id;
    const unsigned timeout_ms = options->timeout_ms;
    struct cluster_view *view = &report->cluster_status->own->view;
    const enum quorum_result verdict = report->has_twin ? QUORUM_UNKNOWN : may_stop_ask(view, id, timeout_ms);

    (void)fflush(stdout);
    if (verdict == QUORUM_NEEDS) {
        fprintf(stderr, "lockstep: without node %s there is no majority: bring the other nodes back first\n",
                NODE_NAME(id, view->shard));
    } else if (verdict == QUORUM_UNKNOWN) {
        fprintf(stderr,
                "lockstep: can't tell whether a majority needs node %s: see the problems above, and ask again\n",
                NODE_NAME(id, view->shard));
    } else if (options->permit && !may_stop_take_permit(view, id, timeout_ms)) {
        return false;
    } else if (cluster_view_node(view, id) == NULL) {
        fprintf(stderr, "lockstep: note: node %s is not a member\n", NODE_NAME(id, view->shard));
    }
    return quorum_allows(verdict);
}

static int show_cluster_status(const struct status_options *options, const struct cluster_status *cluster_status)
{
    const struct status_report report = status_report_make(cluster_status, &options->seeds, options->timeout_ms);

    if (options->watch) {
        terminal_clear();
    }
    json_t *json = options->json ? status_report_json(&report) : NULL;
    if (!options->json) {
        status_report_print(&report);
    }
    bool well = report.problems != NULL && json_array_size(report.problems) == 0;
    if (options->may_stop.id != 0) {
        well = may_stop(&report, options);
        (void)json_object_del(json, "healthy"); /* the other shards were not asked */
        (void)json_object_del(json, "all_nodes");
        (void)json_object_set_new(json, "may_stop", json_boolean(well));
    }
    if (json != NULL) {
        json_print(json);
    }
    status_report_free(&report);
    return well ? EXIT_OK : EXIT_PARTLY;
}

/* A node counts only towards its own shard's majority, so --may-stop must not wait for any other shard. */
static int status_show(const struct status_options *options)
{
    const struct node_search search = {.command = "status", .timeout_ms = options->timeout_ms};
    struct node_name name = options->may_stop;
    struct seeds seeds = options->seeds;
    struct cluster_status cluster_status;
    int code = EXIT_FAILED;

    if (name.shard[0] != '\0' && node_locate(&search, &name, &seeds) != EXIT_OK) {
        return EXIT_FAILED;
    }
    if (cluster_status_get_own(&cluster_status, &seeds, options->timeout_ms)) {
        if (name.id == 0) {
            cluster_status_get_others(&cluster_status, options->timeout_ms, options->list_ms);
        }
        code = show_cluster_status(options, &cluster_status);
        if (name.id != 0 && name.shard[0] == '\0' && cluster_status.own->view.shard[0] != '\0') {
            fprintf(stderr, "lockstep: note: this concerns node %s, in the shard of --addr\n",
                    NODE_NAME(name.id, cluster_status.own->view.shard));
        }
    } else {
        fprintf(stderr, "lockstep: %s\n", cluster_status.error);
    }
    cluster_status_free(&cluster_status);
    return code;
}

static bool take_node(void *name, char *text)
{
    return node_name_parse("--may-stop", text, name);
}

int command_status(int argc, char **argv)
{
    struct status_options options = {0};
    const struct option_rule rules[] = {{.name = "addr", .seeds = &options.seeds},
                                        {.name = "may-stop", .take = take_node, .ctx = &options.may_stop},
                                        {.name = "permit", .flag = &options.permit},
                                        {.name = "watch", .flag = &options.watch},
                                        {.name = "timeout-ms", .u32 = &options.timeout_ms, .min = 1, .max = 3600000},
                                        {.name = "json", .flag = &options.json},
                                        {.name = NULL}};
    const struct command_line line = {.usage = usage_text, .rules = rules};
    int code = options_read(&line, argc, argv);

    if (code != OPTIONS_OK) {
        return code;
    }
    if (options.permit && options.may_stop.id == 0) {
        fprintf(stderr, "lockstep: --permit needs --may-stop NODE\n");
        return EXIT_USAGE;
    }
    options.list_ms = options.timeout_ms != 0 ? options.timeout_ms : CLUSTER_STATUS_LIST_MS;
    options.timeout_ms = options.timeout_ms != 0 ? options.timeout_ms : TIMEOUT_MS_DEFAULT;
    code = status_show(&options);
    while (options.watch && fflush(stdout) == 0) {
        pause_ms(WATCH_MS);
        code = status_show(&options);
    }
    return code;
}
