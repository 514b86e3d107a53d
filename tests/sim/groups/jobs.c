/* Scenarios in which the cluster runs jobs (docs/internals/JOBS.md). Each is submitted once. After every event a check
 * makes sure that no node begins a restart which takes a group's majority. */
#include <stdio.h>

#include "cmd/lockstepd/control/jobs/runner.h"
#include "cmd/lockstepd/control/services.h"
#include "cmd/lockstepd/util/uuid.h"
#include "consensus/members/replacement.h"
#include "tests/sim/groups/steps.h"
#include "tests/sim/sim_regions.h"

/* Lines are split at blanks. */
#define ADD "\"kind\":\"group\\u0020add\",\"group\":\"orders\",\"region\":\"a\""
#define REPAIR(group, id) "\"kind\":\"group\\u0020repair\",\"group\":\"" group "\",\"number\":" #id
#define GIVE "\"kind\":\"prefix\\u0020give\",\"prefix\":\"moved:\",\"group\":\"b\""
#define MERGE "\"kind\":\"prefix\\u0020merge\",\"prefix\":\"cart:\""
#define GROW "\"kind\":\"region\\u0020add\",\"region\":\"b\",\"number\":3"
#define SHRINK "\"kind\":\"region\\u0020remove\",\"region\":\"b\""
#define RESTART "\"kind\":\"restart\""
#define OFFER_US (200 * MS)
/* A runner may not have heard yet of a more recent crash. */
#define NEWS_US (1500 * MS)

struct watch {
    struct groups *g;
    struct sim_random random;
    unsigned n_jobs;
    bool has_crashes;
    unsigned crashes_left; /* at random */
    uint64_t seen_up_us[SIM_NODES_MAX];
    bool restarts[SIM_NODES_MAX], has_crashed[SIM_NODES_MAX];
    uint64_t offer_us;          /* when the spares offer themselves next */
    unsigned crashed_phases[3]; /* of each job, a bit for each */
    struct job jobs[3];         /* the newest versions that any node has applied */
    unsigned timeout_ms;        /* of the jobs that are submitted next */
    int hanging;                /* this node stays down when it restarts; -1: none */
};

static struct watch watch_of(struct sim_cluster *first, unsigned crashes)
{
    struct watch w = {
        .g = groups_of(first), .has_crashes = crashes > 0, .crashes_left = crashes, .timeout_ms = 500, .hanging = -1};

    sim_random_init(&w.random, w.g->world.seed);
    return w;
}

static void submit(struct watch *w, const char *fields, char group)
{
    char line[500];

    w->n_jobs++;
    (void)snprintf(line, sizeof line,
                   "LOCKSTEP JOB SUBMIT {%s,\"timeout_ms\":%u,\"token\":\"0123456789ab%020x\"} GROUP %c", fields,
                   w->timeout_ms, w->n_jobs, group);
    groups_expect(w->g, line, ""); /* an integer has no text */
    step_require(w->g->clusters, w->g->caller.number == w->n_jobs, "the job has the next id");
}

static void check_restart(const struct watch *w, const struct process *p)
{
    for (const struct process_group *group = p->groups; group < p->groups + p->n_groups; group++) {
        struct replica_info info;
        unsigned voters = 0, left = 0;
        bool votes = false;
        replica_info(group_replica(group->real), &info);
        for (unsigned i = 0; i < info.n_servers; i++) {
            const uint64_t at = info.servers[i].id - 1;
            voters += info.servers[i].voter;
            votes = votes || (info.servers[i].voter && at == p->position);
            left += info.servers[i].voter && !w->restarts[at] && w->seen_up_us[at] + NEWS_US > w->g->world.now_us;
        }
        if (votes && voters > 2 && 2 * left <= voters && !group_is_retired(group->real)) {
            sim_world_violation(&w->g->world, "job", "node %u restarts, and %s loses its majority", p->label,
                                group->name);
        }
    }
}

/* The node that applies a version first is its runner. That crashes in each phase, and at random. */
static void follow_jobs(struct watch *w, const struct process *p)
{
    bool crashes = false, must_crash = false;

    for (struct job_cursor at = {0}; job_table_next(&p->sessions->services->control->jobs->table, &at);) {
        struct job *known = &w->jobs[at.job->id - 1];
        if (at.job->version > known->version) {
            unsigned *crashed = &w->crashed_phases[at.job->id - 1];
            crashes = sim_random_below(&w->random, 4) == 0;
            must_crash = must_crash || (w->has_crashes && (*crashed >> at.job->phase & 1) == 0);
            *crashed |= 1u << at.job->phase;
            *known = *at.job;
        }
    }
    if (must_crash || (crashes && w->crashes_left > 0)) {
        w->crashes_left -= !must_crash;
        w->has_crashed[p->position] = true;
        groups_crash(w->g, p->position);
    }
}

static void check(struct watch *w)
{
    for (const struct process *p = w->g->processes; p < w->g->processes + w->g->n_nodes; p++) {
        const bool restarted = w->restarts[p->position];
        w->restarts[p->position] = p->is_up && sessions_restarts(p->sessions);
        if (!p->is_up) {
            continue;
        }
        w->seen_up_us[p->position] = w->g->world.now_us;
        if (w->restarts[p->position] && !restarted) {
            check_restart(w, p);
        }
        if (restarted && !w->restarts[p->position] && (int)p->position == w->hanging) {
            sim_node_crash(p->groups[0].node);
        } else {
            follow_jobs(w, p);
        }
    }
}

/* Stands in for node/spare/: a spare offers itself to the leader, and starts with that node's groups once it is a
 * member. */
static void offer_spares(struct watch *w)
{
    struct sim_cluster *first = w->g->clusters;
    const int leader = sim_cluster_leader(first);

    w->offer_us = w->g->world.now_us + OFFER_US;
    for (unsigned i = first->n_members; i < first->n_nodes && leader >= 0; i++) {
        const struct process *from = &w->g->processes[leader];
        struct process *spare = &w->g->processes[i];
        char address[REPLICA_ADDRESS_MAX + 1];
        const char *why;
        sim_regions_address(first, i, false, address);
        if (spare->is_lost &&
            replacement_offer(first->nodes[leader].replica,
                              &(struct spare_offer){.address = address, .after_us = 3600 * SECOND}, &why) == i + 1) {
            for (unsigned k = 1; k < from->n_groups; k++) {
                (void)process_renew_group(spare, from->groups[k].name, from->groups[k].uuid);
            }
            spare->is_lost = false;
            process_start(spare);
        }
    }
}

static bool have_ended(const struct watch *w)
{
    return w->jobs[0].state != JOB_RUNNING && w->jobs[w->n_jobs - 1].state != JOB_RUNNING;
}

static bool repairs(const struct job *job)
{
    return job->state == JOB_RUNNING && job->is_committed && job->request.kind == JOB_GROUP_REPAIR;
}

static void run(struct watch *w, uint64_t duration_us)
{
    struct sim_world *world = &w->g->world;

    for (const uint64_t until_us = world->now_us + duration_us;
         !world->violated && !have_ended(w) && sim_world_step(world, until_us);) {
        check(w);
        if (world->now_us >= w->offer_us) {
            offer_spares(w);
        }
        if (repairs(&w->jobs[0]) && repairs(&w->jobs[1]) &&
            strcmp(w->jobs[0].request.group, w->jobs[1].request.group) == 0) {
            sim_world_violation(world, "job", "two copies of one group are replaced at once");
        }
    }
}

static void expect_job(const struct watch *w, const struct job *job, bool holds)
{
    if (!holds && !w->g->world.violated) {
        sim_world_violation(&w->g->world, "job", "%s is %s: %s", job_title(job).text, job_states[job->state],
                            job->text);
    }
}

static void finish(struct watch *w)
{
    run(w, 5 * SECOND);
    clients_stop(&w->g->clients); /* they cost far more than the jobs */
    run(w, 100 * SECOND);
    sim_cluster_run(w->g->clusters, SECOND); /* the last runner starts again */
    for (const struct job *job = w->jobs; job < w->jobs + w->n_jobs; job++) {
        /* Keys don't move between groups whose clocks the seed has set too far apart. */
        expect_job(w, job, job->state == JOB_DONE || (job->state == JOB_FAILED && strstr(job->text, "clocks") != NULL));
        if (job->request.kind == JOB_GROUP_REPAIR && !w->g->world.violated) {
            const struct sim_node *copy = &w->g->clusters[job->request.group[0] - 'a'].nodes[job->request.number - 1];
            step_require(w->g->clusters, replica_copy(copy->replica) == 2, "the node has got one new copy");
        }
        for (unsigned i = 0; i < w->g->n_nodes && job->request.kind == JOB_GROUP_ADD && !w->g->world.violated; i++) {
            step_require(w->g->clusters, w->g->next->nodes[i].state == SIM_NODE_UP, "each node has the new group");
        }
    }
}

static void job_add(struct sim_cluster *first)
{
    struct watch w = watch_of(first, 6);

    groups_prepare_next(w.g, NULL);
    submit(&w, ADD, 'a');
    finish(&w);
}

/* For as long as the node is down, the job waits for this reason. */
static void await_node(struct watch *w, unsigned node, enum job_reason reason)
{
    groups_stop_clients(w->g);
    groups_prepare_next(w->g, NULL);
    submit(w, ADD, 'a');
    run(w, (reason == JOB_AWAITS_RESTART ? 70 : 15) * SECOND);
    expect_job(w, w->jobs, w->jobs->state == JOB_RUNNING && w->jobs->reason == reason);
    w->hanging = -1;
    sim_node_start(&w->g->clusters[0].nodes[node]);
    finish(w);
}

static void job_quorum(struct sim_cluster *first)
{
    struct watch w = watch_of(first, 0);
    const unsigned node = (unsigned)sim_random_below(&w.random, 9);

    sim_node_crash(&first->nodes[node]);
    await_node(&w, node, JOB_AWAITS_QUORUM);
}

static void job_slow_restart(struct sim_cluster *first)
{
    struct watch w = watch_of(first, 2);

    w.hanging = 8;
    await_node(&w, 8, JOB_AWAITS_RESTART);
}

static void job_queue(struct sim_cluster *first)
{
    struct watch w = watch_of(first, 0);

    submit(&w, REPAIR("c", 4), 'a');
    submit(&w, REPAIR("c", 5), 'a');
    finish(&w);
}

static void job_pairs(struct sim_cluster *first)
{
    static const char *const kinds[] = {ADD,           GIVE, RESTART, REPAIR("c", 2), REPAIR("c", 8), REPAIR("b", 7),
                                        REPAIR("a", 5)};
    const uint64_t n = sizeof kinds / sizeof *kinds;
    struct watch w = watch_of(first, 5);
    const uint64_t one = sim_random_below(&w.random, n), other = (one + sim_random_range(&w.random, 1, n - 1)) % n;

    if (one == 0 || other == 0) {
        groups_prepare_next(w.g, NULL);
    }
    groups_expect(w.g, "SET moved:key 1", "OK");
    submit(&w, kinds[one], 'a');
    submit(&w, kinds[other], 'a');
    finish(&w);
    groups_expect(w.g, "GET moved:key", "1");
}

static bool have_returned(struct sim_cluster *first, void *unused)
{
    const struct sim_node *nodes = groups_of(first)->next->nodes;

    (void)unused;
    return nodes[6].state == SIM_NODE_UP && nodes[7].state == SIM_NODE_UP && nodes[8].state == SIM_NODE_UP;
}

/* Any group that lives can run it. */
static void job_recover(struct sim_cluster *first)
{
    struct watch w = watch_of(first, 5);
    struct groups *g = w.g;
    char uuid[UUID_TEXT_BYTES], fields[300];

    groups_stop_clients(g);
    groups_expect(g, "SET c:kept 1", "OK");
    sim_cluster_expect(&g->clusters[2], sim_cluster_is_converged, NULL, 5 * SECOND, "liveness", "copies are equal");
    sim_regions_crash(first, 'c');
    sim_cluster_run(first, 3 * SECOND); /* the nodes forget its leader */
    groups_prepare_next(g, NULL);
    g->next->check.highest_applied = g->clusters[2].check.highest_applied; /* the successor continues the indexes */
    uuid_format(g->processes[0].groups[2].uuid, uuid);
    (void)snprintf(fields, sizeof fields,
                   "\"kind\":\"region\\u0020recover\",\"up\":[1,2,3,4,5,6],\"silent\":[7,8,9],\"lost\":[{\"group\":"
                   "\"c\",\"uuid\":\"%s\",\"next\":\"0123456789abcdef0404040404040404\",\"home\":\"a\"}]",
                   uuid);
    submit(&w, fields, g->world.seed % 2 == 0 ? 'a' : 'b');
    finish(&w);
    for (unsigned i = 0; i < 6 && !g->world.violated; i++) {
        step_require(first, strcmp(groups_get(g, i, "c:kept"), "1") == 0, "each node reads the key of the new group");
    }
    sim_regions_start(first, 'c');
    sim_cluster_expect(first, have_returned, NULL, 60 * SECOND, "liveness", "returned nodes renew by themselves");
}

static void run_job(struct watch *w, const char *fields)
{
    w->crashes_left = 2;
    submit(w, fields, 'a');
    finish(w);
    const struct job *job = &w->jobs[w->n_jobs - 1];
    expect_job(w, job, job->state == JOB_DONE && w->crashed_phases[w->n_jobs - 1] == (2u << job->phase) - 1);
}

static void job_restart(struct sim_cluster *first)
{
    struct watch w = watch_of(first, 2);

    run_job(&w, RESTART);
    for (const struct process *p = w.g->processes; p < w.g->processes + w.g->n_nodes && !w.g->world.violated; p++) {
        step_require(first, p->n_restarts > 0 || w.has_crashed[p->position], "each node has restarted");
        step_require(first, p->n_restarts <= 1, "no node has restarted twice");
    }
}

/* The first job waits a minute for the status of a node that hangs. */
static void job_beside_hanging(struct sim_cluster *first)
{
    struct watch w = watch_of(first, 0);

    groups_stop_clients(w.g);
    process_pause(&w.g->processes[8], 20 * SECOND);
    w.timeout_ms = 60000;
    submit(&w, REPAIR("c", 7), 'a');
    w.timeout_ms = 500;
    submit(&w, GIVE, 'a');
    run(&w, 15 * SECOND);
    expect_job(&w, &w.jobs[0], !w.jobs[0].is_committed);
    expect_job(&w, &w.jobs[1], w.jobs[1].state != JOB_RUNNING);
    finish(&w);
}

static void job_regions(struct sim_cluster *first)
{
    struct watch w = watch_of(first, 2);
    struct groups *g = w.g;

    groups_prepare_next(g, "a+");
    groups_prepare_next(g, "b");
    groups_prepare_next(g, "b+");
    groups_expect(g, "SET cart:old 1", "OK");
    run_job(&w, g->world.seed % 2 == 0 ? GROW : MERGE);
    run_job(&w, g->world.seed % 2 == 0 ? MERGE : GROW);
    step_require(first, strcmp(groups_get(g, 3, "cart:old"), "1") == 0, "the new region has the old key");
    groups_expect(g, "LOCKSTEP GROUP b HOME a", "OK");
    sim_cluster_run(first, 5 * SECOND);
    step_require(first, strcmp(groups_ask(g, 3, "SET cart:new 2"), "OK") == 0, "the new region takes a write");
    run_job(&w, SHRINK);
    for (unsigned i = 0; i < 3 && !g->world.violated; i++) {
        step_require(first, !sim_cluster_is_member(first, 3 + i), "the region's nodes are removed");
        step_require(first, g->processes[i].n_groups == 3, "each node has dropped the region's merge group");
        step_require(first, strcmp(groups_get(g, i, "cart:new"), "2") == 0, "the region's last write is kept");
    }
}

const struct sim_scenario sim_scenarios_jobs[] = {
    {"job-add", "a job adds a group, while its runners crash", 9, 0, job_add},
    {"job-recover", "a job replaces a lost group, while its runners crash", 9, 0, job_recover},
    {"job-regions", "jobs merge a prefix, add a region and remove it, while their runners crash", 3, 3, job_regions},
    {"job-pairs", "two random jobs run together, while their runners crash", 9, 0, job_pairs},
    {"job-restart", "a job restarts all nodes, while its runners crash", 9, 0, job_restart},
    {"job-beside-hanging", "a job ends while another one waits for a node that hangs", 9, 0, job_beside_hanging},
    {"job-queue", "the second repair of a group waits for the first", 9, 0, job_queue},
    {"job-quorum", "a job restarts no voter while another one is down", 9, 0, job_quorum},
    {"job-slow-restart", "a job waits for a restart that takes a minute", 9, 0, job_slow_restart},
    {0},
};
