#include "cmd/lockstep/cluster/jobs/job_client.h"

#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/text.h"
#include "cmd/files/new_group.h"
#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/cluster/jobs/follow.h"
#include "cmd/lockstep/cluster/jobs/records.h"
#include "cmd/lockstep/cluster/view/cluster_status.h"
#include "cmd/lockstep/cluster/view/leader.h"
#include "cmd/lockstep/command.h"
#include "cmd/topology/planners/losses.h"
#include "cmd/topology/record.h"
#include "cmd/topology/report/object.h"

/* The timeout for SUBMIT and CANCEL, which a node answers only once they are committed. */
#define COMMIT_MS 10000u
/* The longest that one round of a job takes, given the timeouts of its actions. */
#define ROUND_MS 30000u

static struct plan plan; /* too large for the stack */

static unsigned timeout_of(const struct job_client *p)
{
    return (unsigned)p->job.timeout_ms;
}

static void note(struct job_client *p, const char *text)
{
    (void)snprintf(p->job.text, sizeof p->job.text, "%s", text);
    p->job.advice[0] = '\0';
}

/* Sets the job's reason and advice locally: without a leader, nobody updates its record. */
static void note_no_runner(struct job_client *p, const struct cluster_view *view, const struct job *job)
{
    uint64_t id = cluster_view_is_up(view, job->restarting) ? 0 : job->restarting;

    for (unsigned i = 0; i < job->visit.up.n && id == 0; i++) {
        id = cluster_view_is_up(view, job->visit.up.ids[i]) ? 0 : job->visit.up.ids[i];
    }
    note(p, "the group that runs the job has no leader");
    if (id != 0 && job->shard == 0 && job->request.kind != JOB_RESTART) {
        (void)snprintf(p->job.text, sizeof p->job.text, "node %s does not answer, and the job waits for a leader",
                       NODE_NAME(id, view->shard));
        (void)snprintf(p->job.advice, sizeof p->job.advice,
                       ". If it is lost for good, run: lockstep region recover --without %s",
                       NODE_NAME(id, view->shard));
    }
    p->job.reason = JOB_AWAITS_LEADER;
}

void job_client_print_heading(const struct job_client *p, unsigned i)
{
    if (i < p->n_shards) {
        printf("%sshard %s:\n", i > 0 ? "\n" : "", p->shards[i].name);
        (void)fflush(stdout);
    }
}

/* While groups are added, each shard gets a heading. */
static void print_headings(struct job_client *p)
{
    for (; p->n_headings < p->n_shards && plan_has_begun_adding(&p->job, p->shards[p->n_headings].number);
         p->n_headings++) {
        job_client_print_heading(p, p->n_headings);
    }
}

struct polling {
    struct job_client *client;
    bool (*step)(struct job_client *p, void *arg); /* returns false after the last step */
    void *arg;
    uint64_t round_end_ms; /* a job has no reason during the first round of a phase */
};

static enum follow_state poll_cb(void *ctx)
{
    struct polling *polling = ctx;
    struct job_client *p = polling->client;
    const bool goes_on = polling->step(p, polling->arg);

    print_headings(p);
    if (!goes_on || p->job.state != JOB_RUNNING || p->job.reason == JOB_REFUSED) {
        return FOLLOW_DONE;
    }
    const enum follow_state state = follow_print(p->job.text, p->told, sizeof p->told);
    polling->round_end_ms = p->job.text[0] != '\0' ? now_ms() + ROUND_MS : polling->round_end_ms;
    return p->job.reason == JOB_AWAITS_KEYS || (p->job.text[0] == '\0' && now_ms() < polling->round_end_ms)
               ? FOLLOW_ADVANCES
               : state;
}

static void repeat(struct job_client *p, bool (*step)(struct job_client *p, void *arg), void *arg)
{
    if (follow_run(poll_cb, &(struct polling){p, step, arg, now_ms() + ROUND_MS}, p->wait_s + 1) == FOLLOW_WAITS) {
        (void)snprintf(p->job.text, sizeof p->job.text, "%.800s%s",
                       p->job.text[0] != '\0' ? p->told : "the job does not run", p->job.advice);
    }
}

/* Refreshes the view, and replaces the seeds with the leader's members, since the given nodes may restart or be
 * removed. */
static bool refresh_view(struct job_client *p, struct seeds *seeds, struct cluster_view *view)
{
    char error[CONNECTION_ERROR_MAX];

    cluster_view_free(view);
    if (!cluster_view_get(view, seeds, timeout_of(p), error)) {
        note(p, error);
        return false;
    }
    if (view->leader != NULL || view->n > seeds->n) {
        cluster_view_seeds(view, seeds);
    }
    return true;
}

/* --- In this process ---------------------------------------------------------------------------------------------- */

static void run_round(struct job_client *p, const struct plan_input *input)
{
    const char *words[1 + PLAN_ARGS_MAX] = {"LOCKSTEP"};
    char reply[LEADER_REPLY_MAX];

    for (plan_begin(&plan, &p->job, input); plan_continue(&plan); plan_answer(&plan, reply)) {
        const struct plan_action *a = &plan.action;
        for (unsigned i = 0; i < a->n_words; i++) {
            words[1 + i] = a->words[i];
        }
        (void)leader_ask(&a->node->member.address, (unsigned)a->timeout_ms, 1 + (int)a->n_words, words, reply);
    }
    p->job = plan.job;
}

/* Returns why a rolling restart in this process must yield to a job that has begun, or NULL. It yields because the
 * cluster's jobs don't know of it. The text is valid until the next call. */
static const char *find_job_in_the_way(const struct job_client *p, const struct cluster_view *view)
{
    static struct job_records records;
    static char reason[100];
    const struct job next_step = {.request = p->job.request};
    char error[CONNECTION_ERROR_MAX];

    (void)job_records_get(&records, view, timeout_of(p), error);
    for (const struct job *other = records.at; other < records.at + records.n; other++) {
        if (job_yields_to(&next_step, other) || (other->state == JOB_RUNNING && job_restarts_node(other))) {
            (void)snprintf(reason, sizeof reason, "job %s (%s) comes first", NODE_NAME(other->id, view->shard),
                           job_kinds[other->request.kind]);
            return reason;
        }
    }
    return NULL;
}

static bool run_here_cb(struct job_client *p, void *arg)
{
    const struct cluster_status *cluster_status = arg;
    unsigned at = 0;

    while (at + 1 < p->n_shards && p->shards[at].number != p->job.shard) {
        at++;
    }
    struct cluster_status_shard *shard = &cluster_status->shards[at];
    if (refresh_view(p, &shard->seeds, &shard->view)) {
        const char *blocked = NULL;
        if (p->job.request.kind == JOB_RESTART && p->job.phase > 0) {
            blocked = find_job_in_the_way(p, &shard->view);
            blocked = blocked == NULL && at > 0 ? find_job_in_the_way(p, &cluster_status->shards[0].view) : blocked;
        }
        run_round(p, &(struct plan_input){.view = &shard->view,
                                          .restart_blocked = blocked,
                                          .next_shard = at + 1 < p->n_shards ? p->shards[at + 1].number : 0,
                                          .is_unrecorded = true});
    }
    if (p->is_dry && p->job.state == JOB_RUNNING && p->job.phase > 0) {
        job_end(&p->job, JOB_DONE);
    }
    return true;
}

/* --- Submitting --------------------------------------------------------------------------------------------------- */

enum attempt { AGAIN, DECIDED, HERE };

static void interrupted_cb(int number)
{
    static const char text[] = "\nlockstep: interrupted. The cluster continues the job: `lockstep job list` shows it\n";
    const ssize_t written = write(STDERR_FILENO, text, sizeof text - 1);

    (void)written;
    (void)raise(number);
}

/* True if this node supports the job, and each group that it leads has the job's feature level. All jobs except a
 * restart also need regions. */
static bool has_level(const struct node_status *status, const struct job *job)
{
    bool has = status->process != 0 && (status->n_groups > 0 || job->request.kind == JOB_RESTART) &&
               (status->leader != status->id || status->feature_level >= job_level(job));

    for (const struct node_group *g = status->groups; has && g < status->groups + status->n_groups; g++) {
        has = g->leader != status->id || g->feature_level >= job_level(job);
    }
    return has;
}

static bool have_level(const struct cluster_status *cluster_status, const struct job *job)
{
    bool have = true;

    for (const struct cluster_status_shard *shard = cluster_status->shards;
         shard < cluster_status->shards + cluster_status->n; shard++) {
        for (unsigned i = 0; have && i < shard->view.n; i++) {
            have = !shard->view.nodes[i].up || has_level(&shard->view.nodes[i].status, job);
        }
    }
    return have;
}

/* Returns the group that is to run the job: the first one, or for a recovery the first that survives. Returns NULL if
 * that group has no leader. */
static const struct region_group *choose_group(const struct job_client *p, const struct job *running)
{
    const struct region_group *chosen = NULL;
    const unsigned n = p->job.request.kind == JOB_REGION_RECOVER ? plan.regions.n_groups : plan.regions.n_groups > 0;

    for (const struct region_group *g = plan.regions.groups; g < plan.regions.groups + n; g++) {
        const struct lost_group *lost = losses_find(&plan, g->state->name);
        if (lost != NULL && (lost->ends || strcmp(lost->successor, g->state->cluster) != 0)) {
            continue;
        }
        if (running != NULL && strcmp(g->state->cluster, running->cluster) == 0) {
            return g->leader != 0 ? g : NULL;
        }
        chosen = chosen == NULL && g->leader != 0 ? g : chosen;
    }
    return chosen;
}

/* `group` is "" in a cluster without regions. */
static enum attempt send_to(struct job_client *p, const struct address *leader, const char *group)
{
    char record[JOB_RECORD_BYTES], reply[LEADER_REPLY_MAX];
    const char *const words[] = {"LOCKSTEP", "JOB", "SUBMIT", record, "GROUP", group};

    if (!job_record_write(&p->job, record)) {
        return HERE;
    }
    if (leader_ask(leader, COMMIT_MS, group[0] != '\0' ? 6 : 4, words, reply)) {
        p->job.id = strtoull(reply + 1, NULL, 10);
        note(p, "");
        p->job.reason = JOB_NO_REASON;
        return DECIDED;
    }
    const struct answer answer = answer_of(reply);
    note(p, answer.text);
    if (answer.kind == ANSWER_FORBIDDEN) {
        fputs("note: this user may not run LOCKSTEP JOB, so the change stops if this command is interrupted\n", stderr);
        return HERE;
    }
    p->job.reason = answer_is_refusal(&answer) ? JOB_REFUSED : JOB_AWAITS_LEADER;
    return AGAIN;
}

/* Without a leader, a dry run finds any other obstacle. If the first group is lost, `group repair` and `prefix give`
 * run in this process instead. */
static enum attempt attempt_without_leader(struct job_client *p, const struct job *running)
{
    const enum job_kind kind = p->job.request.kind;
    const bool is_lost = plan.regions.n_groups > 0 && !plan.regions.groups[0].is_served;

    if (running != NULL || kind == JOB_REGION_RECOVER) {
        note_no_runner(p, plan.view, running != NULL ? running : &p->job);
    } else if (is_lost && (kind == JOB_GROUP_REPAIR || kind == JOB_PREFIX_GIVE)) {
        return HERE;
    } else {
        run_round(p,
                  &(struct plan_input){.view = plan.view, .next_shard = 1, .blocked = "the first group has no leader"});
        p->job.advice[0] = '\0'; /* no other job is in the way */
    }
    return AGAIN;
}

static void note_shards(struct job_client *p, const struct cluster_status *cluster_status)
{
    for (p->n_shards = 0;
         cluster_status->list != NULL && p->n_shards < cluster_status->n && p->n_shards < STORE_SHARDS_MAX;
         p->n_shards++) {
        const struct cluster_status_shard *shard = &cluster_status->shards[p->n_shards];
        p->shards[p->n_shards].number = (uint64_t)object_integer(shard->row, "number");
        memcpy(p->shards[p->n_shards].name, shard->view.shard, NODE_SHARD_BYTES);
    }
}

static enum attempt attempt(struct job_client *p, struct cluster_status *cluster_status)
{
    const bool is_alone = job_is_in_one_shard(&p->job);
    struct job found;

    if (!(is_alone ? cluster_status_get_own : cluster_status_get)(cluster_status, &p->seeds, timeout_of(p))) {
        note(p, cluster_status->error);
        p->job.reason = p->job.request.kind == JOB_REGION_REMOVE && p->told[0] == '\0' ? JOB_REFUSED : JOB_AWAITS_NODE;
        return AGAIN;
    }
    if (!is_alone && (!cluster_status->is_complete || (cluster_status->shards[0].view.leader != NULL &&
                                                       !cluster_status_confirm(cluster_status, timeout_of(p))))) {
        note(p, cluster_status->error);
        return AGAIN;
    }
    const struct cluster_view *view = &cluster_status->shards[0].view;
    const struct job *running = job_records_find(view, &p->job, &found) ? &found : NULL;
    note_shards(p, cluster_status);
    cluster_view_seeds(view, &p->seeds);
    memcpy(p->shard, view->shard, sizeof p->shard);
    if (p->is_dry) {
        return HERE;
    }
    if (running != NULL && running->state != JOB_RUNNING) {
        p->job = found;
        return DECIDED;
    }
    if (running == NULL && p->job.id == 0 && (is_alone || view->leader != NULL) &&
        !have_level(cluster_status, &p->job)) {
        return HERE;
    }
    p->is_own = running == NULL;
    plan_begin(&plan, &p->job, &(struct plan_input){.view = view});
    if (plan.regions.n_groups == 0 && view->leader != NULL) {
        return send_to(p, &view->leader->member.address, "");
    }
    const struct region_group *group = choose_group(p, running);
    return group != NULL ? send_to(p, regions_leader(view, group), group->state->name)
                         : attempt_without_leader(p, running);
}

static bool attempt_cb(struct job_client *p, void *arg)
{
    enum attempt *result = arg;
    struct cluster_status cluster_status = {0};

    *result = attempt(p, &cluster_status);
    if (*result == HERE) {
        p->job.id = 0;
        repeat(p, run_here_cb, &cluster_status);
    }
    cluster_status_free(&cluster_status);
    return *result == AGAIN;
}

bool job_client_submit(struct job_client *p)
{
    enum attempt result = AGAIN;

    repeat(p, attempt_cb, &result);
    return result == DECIDED || p->job.state == JOB_DONE;
}

/* --- Following ---------------------------------------------------------------------------------------------------- */

static bool update_cb(struct job_client *p, void *view)
{
    struct job found;

    if (p->job.state != JOB_RUNNING || !refresh_view(p, &p->seeds, view)) {
        return true;
    }
    const bool is_found = job_records_find(view, &p->job, &found);
    if (is_found && found.version >= p->job.version) {
        p->job = found;
    }
    if (p->job.state == JOB_RUNNING && (!is_found || job_records_runner(view, &p->job) == NULL)) {
        note_no_runner(p, view, &p->job);
    }
    return true;
}

/* Cancels the job, so that it does not restart nodes long after the command has failed. */
static void withdraw(struct job_client *p, const struct cluster_view *view)
{
    const struct cluster_node *runner = job_records_runner(view, &p->job);
    char reply[LEADER_REPLY_MAX];

    if (runner != NULL && leader_ask(&runner->member.address, COMMIT_MS, 4,
                                     PLAN_ARGS("LOCKSTEP", "JOB", "CANCEL", DIGITS(p->job.id)), reply)) {
        job_end(&p->job, JOB_CANCELLED);
    }
}

bool job_client_follow(struct job_client *p)
{
    struct cluster_view view = {0};

    (void)sigaction(SIGINT, &(struct sigaction){.sa_handler = interrupted_cb, .sa_flags = (int)SA_RESETHAND}, NULL);
    repeat(p, update_cb, &view);
    if (p->job.state == JOB_RUNNING && p->is_own && !p->job.is_committed) {
        withdraw(p, &view);
    }
    (void)signal(SIGINT, SIG_DFL);
    cluster_view_free(&view);
    return p->job.state == JOB_DONE;
}

bool job_client_init(struct job_client *p)
{
    uint8_t uuid[16];

    if (!new_group_uuid(uuid)) {
        note(p, "the system gives no random numbers");
        return false;
    }
    hex_format(p->job.token, uuid, sizeof uuid);
    return true;
}

bool job_client_run(struct job_client *p)
{
    return job_client_init(p) && job_client_submit(p) && job_client_follow(p);
}

bool job_client_is_running(const struct job_client *p)
{
    return p->job.id != 0 && p->job.state == JOB_RUNNING;
}

int job_client_fail(const struct job_client *p)
{
    if (job_client_is_running(p)) {
        fprintf(stderr, "The cluster continues as soon as it can: lockstep job wait %s\n",
                NODE_NAME(p->job.id, p->shard));
    }
    return EXIT_FAILED;
}
