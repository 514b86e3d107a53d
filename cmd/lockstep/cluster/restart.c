/* `lockstep restart`: submits the job of a rolling restart (cmd/topology/planners/rolling.c), and follows it. */
#include <inttypes.h>
#include <stdio.h>

#include "base/levels.h"
#include "cmd/lockstep/cluster/jobs/job_client.h"
#include "cmd/lockstep/cluster/shard_ask.h"
#include "cmd/lockstep/cluster/status/health.h"
#include "cmd/lockstep/cluster/view/locate.h"
#include "cmd/lockstep/command.h"
#include "cmd/lockstep/format.h"
#include "cmd/topology/planners/rolling.h"
#include "cmd/topology/pool_message.h"
#include "cmd/topology/report/object.h"

static const char usage[] =
    "Usage: lockstep restart [OPTION]...\n"
    "Restart all nodes of all shards and regions, one after the other. If shards\n"
    "share hosts, it goes host by host, and restarts one node of each shard at once.\n"
    "Spares are only listed: restart them on their hosts. The free nodes of a pool\n"
    "are only counted: see lockstep host add.\n"
    "\n"
    "Each node starts the program that is now installed at its path, and reads its\n"
    "configuration again. Before the first one restarts, all check that this program\n"
    "runs and accepts the configuration. The next node restarts when the last one has\n"
    "caught up. In each shard, leaders come last, and hand leadership over first.\n"
    "The cluster runs this as a job, which continues if the command is interrupted.\n"
    "If such a job is running already, the command awaits its end, and begins anew.\n"
    "\n" SEEDS_TEXT "  --dry-run               only check the programs, and show the order\n"
    "  --without NODE          leave out this node, which is lost for good\n"
    "  --timeout-ms T          timeout to connect and for each reply (default 2000)\n"
    "  --wait SECONDS          how long to wait without progress (default 300)\n"
    "  --json                  print one JSON object\n"
    "  --help                  show this help\n"
    "\n" NODE_NAME_TEXT "\n"
    "Exit codes:\n"
    "  0  all nodes have restarted and caught up; --dry-run: all checks have passed\n" EXIT_CHANGE_TEXT;

static bool should_sweep(const struct cluster_status *cluster_status)
{
    const struct cluster_view *views[STORE_SHARDS_MAX];
    unsigned n = 0;

    for (; n < cluster_status->n && n < STORE_SHARDS_MAX; n++) {
        views[n] = &cluster_status->shards[n].view;
    }
    return rolling_should_sweep(views, n);
}

/* Appends the nodes that are not left out, in the order in which a job would restart them now. */
static void list_nodes(const struct job *job, const struct cluster_status *cluster_status, json_t *rows)
{
    struct node_set listed[STORE_SHARDS_MAX] = {0};
    struct job rest = *job;

    memset(&rest.visit, 0, sizeof rest.visit);
    do {
        rest.sweep.host[0] = '\0';
        for (unsigned i = 0; i < cluster_status->n && i < STORE_SHARDS_MAX; i++) {
            const struct cluster_view *view = &cluster_status->shards[i].view;
            rest.visit.restarted = listed[i];
            for (const struct cluster_node *node; (node = rolling_next(&rest, view)) != NULL;) {
                rolling_choose_host(&rest, node);
                node_set_add(&rest.visit.restarted, node->member.id);
                (void)json_array_append_new(rows,
                                            json_pack("{s:s, s:s}", "node", NODE_NAME(node->member.id, view->shard),
                                                      "version", node->status.version));
            }
            listed[i] = rest.visit.restarted;
        }
    } while (rest.sweep.host[0] != '\0');
}

/* Lists the spares. Call before the restarts: a node that has just started has not heard from the spares. The longest
 * list counts. */
static void list_spares(const struct cluster_status *cluster_status, json_t *addresses)
{
    for (unsigned i = 0; i < cluster_status->n; i++) {
        const struct cluster_view *view = &cluster_status->shards[i].view;
        const struct node_spares *best = NULL;
        for (const struct cluster_node *node = view->nodes; node < view->nodes + view->n; node++) {
            best = node->up && (best == NULL || node->status.spares.n > best->n) ? &node->status.spares : best;
        }
        for (unsigned s = 0; best != NULL && s < best->n; s++) {
            (void)json_array_append_new(addresses, json_string(best->at[s].address));
        }
    }
}

/* Returns the number of free nodes, or 0 if the cluster does not answer. Call it before the restarts, since a new
 * leader has not heard from the free nodes. */
static uint64_t count_free_nodes(const struct job_client *p, const struct cluster_status *cluster_status)
{
    struct shard_asker asker = {.seeds = p->seeds, .timeout_ms = (uint32_t)p->job.timeout_ms};
    uint64_t n = 0;

    if (health_levels(cluster_status).used < LEVEL_POOL) {
        return 0;
    }
    json_t *reply = shard_ask(&asker, (const char *[]){"HOSTS"}, 1);
    const json_t *hosts = json_object_get(reply, "hosts");
    for (size_t i = 0; i < json_array_size(hosts); i++) {
        n += object_number(json_array_get(hosts, i), "free");
    }
    json_decref(reply);
    return n;
}

static void print_result(const struct job_client *p, const struct cluster_status *cluster_status, const json_t *rows,
                         const json_t *spares, uint64_t n_free)
{
    const struct levels levels = health_levels(cluster_status);

    puts(p->is_dry ? "The installed programs accept their configurations. The nodes would restart in this order:"
                   : "The nodes have restarted:");
    for (size_t i = 0; i < json_array_size(rows); i++) {
        const json_t *row = json_array_get(rows, i);
        printf("  node %s runs %s\n", json_string_value(json_object_get(row, "node")),
               json_string_value(json_object_get(row, "version")));
    }
    for (size_t i = 0; i < json_array_size(spares); i++) {
        printf("The spare %s is left out. Unless you have restarted it, run on its host: systemctl restart lockstepd\n",
               json_string_value(json_array_get(spares, i)));
    }
    if (n_free > 0) {
        printf("The pool's free nodes are left out (%" PRIu64 "). `lockstep host add` upgrades and restarts them.\n",
               n_free);
    }
    if (!p->is_dry && levels.used != 0 && levels.used < levels.known_by_all) {
        puts("To switch on the new features, run: lockstep upgrade");
    }
}

/* A job that was running already may have restarted nodes before the present program was installed. */
static bool restart_all(struct job_client *p)
{
    const struct job request = p->job;

    if (!job_client_run(p)) {
        return false;
    }
    if (p->job.id == 0 || p->is_own) {
        return true;
    }
    fprintf(stderr, "job %s had begun before this command, so all nodes restart once more\n",
            NODE_NAME(p->job.id, p->shard));
    *p = (struct job_client){.seeds = p->seeds, .wait_s = p->wait_s, .job = request};
    return job_client_run(p);
}

static int run(struct job_client *p, bool json)
{
    struct cluster_status cluster_status = {0};
    json_t *rows = json_array(), *spares = json_array();
    uint64_t n_free = 0;

    if (cluster_status_get(&cluster_status, &p->seeds, (unsigned)p->job.timeout_ms)) {
        list_spares(&cluster_status, spares);
        n_free = count_free_nodes(p, &cluster_status);
        p->job.sweep.is_on = should_sweep(&cluster_status);
    }
    cluster_status_free(&cluster_status);
    cluster_status = (struct cluster_status){0};
    const bool is_done = restart_all(p);
    if (!is_done) {
        fprintf(stderr, "lockstep restart: %s: %s\n",
                p->job.phase > 0 || job_client_is_running(p) ? "not done yet" : "no node was restarted", p->job.text);
    } else if (cluster_status_get(&cluster_status, &p->seeds, (unsigned)p->job.timeout_ms)) {
        list_nodes(&p->job, &cluster_status, rows);
    }
    if (json) {
        json_print(
            json_pack("{s:b, s:b, s:O, s:O}", "done", is_done, "dry_run", p->is_dry, "nodes", rows, "spares", spares));
    } else if (is_done) {
        print_result(p, &cluster_status, rows, spares, n_free);
    }
    json_decref(rows);
    json_decref(spares);
    cluster_status_free(&cluster_status);
    return is_done ? EXIT_OK : job_client_fail(p);
}

int command_restart(int argc, char **argv)
{
    struct job_client p = {.job = {.request.kind = JOB_RESTART, .timeout_ms = 2000}};
    uint32_t wait_s = 300;
    char *without = NULL;
    bool json = false;
    const struct option_rule rules[] = {{.name = "addr", .seeds = &p.seeds},
                                        {.name = "dry-run", .flag = &p.is_dry},
                                        {.name = "without", .text = &without},
                                        {.name = "timeout-ms", .u64 = &p.job.timeout_ms, .min = 1, .max = 3600000},
                                        {.name = "wait", .u32 = &wait_s, .min = 0, .max = 86400},
                                        {.name = "json", .flag = &json},
                                        {.name = NULL}};
    int code = options_read(&(struct command_line){.usage = usage, .rules = rules}, argc, argv);

    if (code != OPTIONS_OK) {
        return code;
    }
    p.wait_s = wait_s;
    code = job_client_exclude_node(&p, "restart", without);
    return code != EXIT_OK ? code : run(&p, json);
}
