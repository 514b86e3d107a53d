/* `lockstep job`: lists the long operations of a cluster, waits for one, or cancels it. The balancer and the
 * replacement of nodes keep their own records, and are listed while they run. */
#include <getopt.h>

#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/cluster/jobs/job_client.h"
#include "cmd/lockstep/cluster/jobs/records.h"
#include "cmd/lockstep/cluster/shard_ask.h"
#include "cmd/lockstep/cluster/shard_follow.h"
#include "cmd/lockstep/cluster/view/cluster_status.h"
#include "cmd/lockstep/command.h"
#include "cmd/topology/planners/planner.h"
#include "cmd/topology/report/object.h"

#define NEWER_JOBS "the cluster has jobs that only a newer version can show: use that version"
#define BALANCER "balancer"
#define POLL_MS 100u

static const char usage[] =
    "Usage: lockstep job [OPTION]... ACTION\n"
    "Show and control the changes of topology that a cluster runs by itself.\n"
    "\n"
    "Actions:\n"
    "  list        show running jobs, what they wait for, and the last finished ones\n"
    "  wait JOB    follow a job until it ends\n"
    "  cancel JOB  end a job that has changed nothing yet\n"
    "\n"
    "JOB is a name from the list. `" BALANCER "` moves slots, and can be cancelled at any\n"
    "time. The replacement of a node is only listed: see lockstep member.\n"
    "\n" SEEDS_TEXT "  --timeout-ms T          timeout to connect and for each reply (default 1000)\n"
    "  --wait SECONDS          how long to wait without progress (default 60)\n"
    "  --force                 cancel: also leave a change half done. Its command\n"
    "                          finishes it later\n"
    "  --json                  list: print one JSON object\n"
    "  --help                  show this help\n"
    "\n"
    "Exit codes:\n"
    "  0  done\n"
    "  1  failed; wait: also if the job has failed, is cancelled, or makes no progress\n"
    "  2  wrong command line\n"
    "  3  list: a shard does not answer, or has jobs of a newer version\n";

struct job_options {
    struct seeds seeds;
    uint32_t timeout_ms, wait_s;
    bool json, force;
};

static struct job_records records; /* too large for the stack */

static int fail(const char *text)
{
    fprintf(stderr, "lockstep job: %s\n", text);
    return EXIT_FAILED;
}

static json_t *add_row(json_t *rows, const char *name, const char *command, const char *state, const char *text)
{
    json_t *row = json_pack("{s:s, s:o, s:s, s:o}", "job", name, "command", json_from_text(command), "state", state,
                            "text", json_from_text(text));

    return json_array_append_new(rows, row) == 0 ? row : NULL;
}

static void add_rows(json_t *rows, const struct cluster_view *view)
{
    const struct node_replacement *last = &cluster_view_best_node(view)->status.spares.replacement;
    char command[100], text[JOB_TEXT_BYTES + JOB_ADVICE_BYTES];

    for (const struct job *job = records.at; job < records.at + records.n; job++) {
        const bool is_orphan = job->state == JOB_RUNNING && job_records_runner(view, job) == NULL;
        (void)snprintf(text, sizeof text, "%s%s", job->text,
                       wall_ms() / 1000 >= job->progress_s + JOB_STALLED_S ? job->advice : "");
        json_t *row = add_row(rows, NODE_NAME(job->id, view->shard), job_title(job).text, job_states[job->state],
                              is_orphan ? "the group that runs the job has no leader" : text);
        (void)json_object_update_new(
            row, json_pack("{s:s, s:s, s:b, s:I, s:I}", "phase", plan_phase_name(job), "reason",
                           job_reasons[is_orphan ? JOB_AWAITS_LEADER : job->reason], "committed", job->is_committed,
                           "created_s", (json_int_t)job->created_s, "progress_s", (json_int_t)job->progress_s));
    }
    if (strcmp(last->state, "running") == 0) {
        (void)snprintf(command, sizeof command, "member replace %s", NODE_NAME(last->old_id, view->shard));
        (void)add_row(rows, "-", command, last->state, last->waits);
    }
}

static int list(const struct job_options *o, const struct cluster_status *cluster_status)
{
    char error[CONNECTION_ERROR_MAX];
    json_t *rows = json_array();
    int code = cluster_status->is_complete ? EXIT_OK : EXIT_PARTLY;
    bool has_newer = false;

    if (!cluster_status->is_complete) {
        (void)fail(cluster_status->error);
    }
    for (const struct cluster_status_shard *shard = cluster_status->shards;
         shard < cluster_status->shards + cluster_status->n; shard++) {
        if (job_records_get(&records, &shard->view, o->timeout_ms, error)) {
            add_rows(rows, &shard->view);
            has_newer = has_newer || records.has_newer;
        } else {
            fprintf(stderr, "lockstep job: %s%s%s\n", shard->view.shard, cluster_status->n > 1 ? ": " : "", error);
            code = cluster_status->n > 1 ? EXIT_PARTLY : EXIT_FAILED;
        }
    }
    if (has_newer) {
        (void)fail(NEWER_JOBS);
        code = EXIT_PARTLY;
    }
    if (object_text(cluster_status->list, "goal")[0] != '\0') {
        const char *command = object_is(cluster_status->list, "goal", "move")     ? "shard move"
                              : object_is(cluster_status->list, "goal", "remove") ? "shard remove"
                                                                                  : "shard rebalance";
        (void)add_row(rows, BALANCER, command, job_states[JOB_RUNNING], object_text(cluster_status->list, "message"));
    }
    if (o->json) {
        json_print(json_pack("{s:O}", "jobs", rows));
    } else if (json_array_size(rows) > 0 || code == EXIT_OK) {
        puts(json_array_size(rows) > 0 ? "JOB       STATE      COMMAND" : "There are no jobs.");
    }
    for (size_t i = 0; i < json_array_size(rows) && !o->json; i++) {
        const json_t *row = json_array_get(rows, i);
        printf("%-9s %-10s %s\n", object_text(row, "job"), object_text(row, "state"), object_text(row, "command"));
        if (object_text(row, "text")[0] != '\0') {
            printf("%-20s %s\n", "", object_text(row, "text"));
        }
    }
    json_decref(rows);
    return code;
}

static int cancel(const struct job_options *o, const struct job_client *p)
{
    const uint64_t until_ms = now_ms() + 1000 * (uint64_t)o->wait_s;
    char reply[LEADER_REPLY_MAX] = "!the group that runs the job has no leader", error[CONNECTION_ERROR_MAX];
    struct answer answer;

    for (;; pause_ms(POLL_MS)) {
        struct cluster_view view;
        const struct cluster_node *runner =
            cluster_view_get(&view, &p->seeds, o->timeout_ms, error) ? job_records_runner(&view, &p->job) : NULL;
        if (runner != NULL) {
            (void)leader_ask(&runner->member.address, o->timeout_ms, o->force ? 5 : 4,
                             PLAN_ARGS("LOCKSTEP", "JOB", "CANCEL", DIGITS(p->job.id), "FORCE"), reply);
        }
        cluster_view_free(&view);
        answer = answer_of(reply);
        if (answer.kind == ANSWER_OK) {
            printf("cancelled: %s\n", job_title(&p->job).text);
            return EXIT_OK;
        }
        if (answer_is_refusal(&answer) || now_ms() > until_ms) {
            return fail(answer.text);
        }
    }
}

static int follow(struct job_client *p)
{
    if (!job_client_follow(p)) {
        fprintf(stderr, "lockstep job: %s: %s\n",
                p->job.state == JOB_RUNNING ? "not done yet" : job_states[p->job.state], p->job.text);
        return EXIT_FAILED;
    }
    printf("done: %s\n", job_title(&p->job).text);
    return EXIT_OK;
}

static int control(const struct job_options *o, const struct cluster_status *cluster_status,
                   const struct node_name *name, bool cancels)
{
    const struct cluster_status_shard *shard =
        name->shard[0] != '\0' ? cluster_status_find(cluster_status, name->shard) : cluster_status->shards;
    char error[CONNECTION_ERROR_MAX];
    struct job_client p = {.wait_s = o->wait_s};

    if (!cluster_status->is_complete && (shard == NULL || name->shard[0] == '\0')) {
        return fail(cluster_status->error);
    }
    if (shard != NULL && !job_records_get(&records, &shard->view, o->timeout_ms, error)) {
        return fail(error);
    }
    for (const struct job *job = records.at; shard != NULL && job < records.at + records.n; job++) {
        if (job->id == name->id) {
            p.job = *job;
            cluster_view_seeds(&shard->view, &p.seeds);
            return cancels ? cancel(o, &p) : follow(&p);
        }
    }
    return fail(shard != NULL && records.has_newer ? NEWER_JOBS : "there is no such job: lockstep job list shows them");
}

static int control_balancer(const struct job_options *o, bool cancels)
{
    struct shard_asker asker = {.seeds = o->seeds, .wait_s = o->wait_s};
    json_t *status = shard_ask_current(&asker);
    const bool is_idle = object_is(status, "state", "idle") && (cancels || object_is(status, "outcome", ""));

    json_decref(status);
    if (status == NULL || is_idle) {
        return fail(is_idle ? "the balancer has no job: lockstep job list shows those that run"
                            : leader_reason(asker.error));
    }
    if (!cancels) {
        return shard_submit_goal(&asker, PLAN_ARGS("STATUS"), 1, false, NULL);
    }
    json_t *reply = shard_ask(&asker, PLAN_ARGS("STOP"), 1);
    if (reply == NULL) {
        return fail(leader_reason(asker.error));
    }
    json_decref(reply);
    puts("cancelled: slots that were moved stay where they are");
    return EXIT_OK;
}

int command_job(int argc, char **argv)
{
    struct job_options o = {.timeout_ms = 1000, .wait_s = 60};
    const struct option_rule rules[] = {{.name = "addr", .seeds = &o.seeds},
                                        {.name = "timeout-ms", .u32 = &o.timeout_ms, .min = 1, .max = 3600000},
                                        {.name = "wait", .u32 = &o.wait_s, .min = 0, .max = 86400},
                                        {.name = "force", .flag = &o.force},
                                        {.name = "json", .flag = &o.json},
                                        {.name = NULL}};
    const struct command_line line = {
        .usage = usage, .rules = rules, .operands = "ACTION", .operands_min = 1, .operands_max = 2};
    int code = options_read(&line, argc, argv);
    struct cluster_status cluster_status = {0};
    struct node_name name = {0};

    if (code != OPTIONS_OK) {
        return code;
    }
    const bool lists = argc - optind == 1, cancels = strcmp(argv[optind], "cancel") == 0;
    if (lists ? strcmp(argv[optind], "list") != 0 : !cancels && strcmp(argv[optind], "wait") != 0) {
        (void)fail("give list, wait JOB, or cancel JOB (lockstep job --help)");
        return EXIT_USAGE;
    }
    if (!lists && strcmp(argv[optind + 1], BALANCER) == 0) {
        return control_balancer(&o, cancels);
    }
    if (!lists && !node_name_parse("JOB", argv[optind + 1], &name)) {
        return EXIT_USAGE;
    }
    code = !cluster_status_get(&cluster_status, &o.seeds, o.timeout_ms) ? fail(cluster_status.error)
           : lists                                                      ? list(&o, &cluster_status)
                                                                        : control(&o, &cluster_status, &name, cancels);
    cluster_status_free(&cluster_status);
    return code;
}
