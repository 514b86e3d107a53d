/* Scenarios in which a job spans several shards (docs/internals/JOBS.md). Node N of each shard is on the host hN. */
#include "cmd/lockstepd/control/jobs/runner.h"
#include "cmd/lockstepd/control/services.h"
#include "cmd/lockstepd/node/place.h"
#include "store/settings.h"
#include "tests/sim/shards/steps.h"

#define SHARDS 3u
#define NODES 3u

struct sweep_watch {
    struct sim_random random;
    struct job job; /* the newest version that any node has applied */
    unsigned crashes_left;
    bool has_crashed[NODES]; /* of the first shard */
    bool is_down[SHARDS * NODES], has_restarted[SHARDS * NODES];
    uint64_t until_us[SHARDS * NODES];
    unsigned n_down_max[NODES]; /* by host */
};

/* The node that applies a version first is its runner. It crashes only while its shard can spare it. */
static void follow_job(struct sharded *s, struct sweep_watch *w)
{
    bool is_whole = true;

    for (unsigned i = 0; i < NODES; i++) {
        is_whole = is_whole && s->processes[i].is_up && !w->is_down[i];
    }
    for (struct process *p = s->processes; p < s->processes + NODES; p++) {
        struct job_cursor at = {0};
        if (!p->is_up || !job_table_next(&p->sessions->services->control->jobs->table, &at) ||
            at.job->version <= w->job.version) {
            continue;
        }
        w->job = *at.job;
        if (is_whole && w->job.phase > 0 && w->crashes_left > 0 && sim_random_below(&w->random, 8) == 0) {
            w->crashes_left--;
            w->has_crashed[p->position] = true;
            shard_step_crash(s, p);
        }
    }
}

/* A node that has restarted stays down for a while, as if it loaded much data. */
static void follow_restarts(struct sharded *s, struct sweep_watch *w)
{
    unsigned n_down = 0, hosts = 0;

    for (unsigned i = 0; i < SHARDS * NODES; i++) {
        struct process *p = &s->processes[i];
        if (p->n_restarts > 0 && !w->has_restarted[i] && p->is_up) {
            w->has_restarted[i] = w->is_down[i] = true;
            process_pause(p, 3 * SECOND);
            w->until_us[i] = s->world.now_us + 3 * SECOND;
        }
        w->is_down[i] = w->is_down[i] && s->world.now_us < w->until_us[i];
        n_down += w->is_down[i];
        hosts |= (unsigned)(w->is_down[i] || (p->is_up && sessions_restarts(p->sessions))) << p->position;
    }
    shard_step_require(s, (hosts & (hosts - 1)) == 0, "the nodes that restart are on one host");
    for (unsigned host = 0; host < NODES; host++) {
        w->n_down_max[host] = hosts == 1u << host && n_down > w->n_down_max[host] ? n_down : w->n_down_max[host];
    }
}

static void job_hosts(struct sim_cluster *first)
{
    static struct sweep_watch w;
    struct sharded *s = shard_step_begin(first);

    w = (struct sweep_watch){.crashes_left = (unsigned)(s->world.seed % 4)};
    sim_random_init(&w.random, s->world.seed);
    shard_step_require(s, s->n_shards == SHARDS && s->n_nodes == NODES, "three shards of three nodes");
    for (unsigned i = 0; i < SHARDS * NODES; i++) {
        (void)shard_step_inject(s, i / NODES, NULL,
                                STORE_SETTINGS_COMMAND " always " PLACE_RECORD_PREFIX "%u text h%u,,0", i % NODES + 1,
                                i % NODES + 1);
    }
    (void)shard_step_ask(s, SOURCE,
                         "LOCKSTEP JOB SUBMIT {\"kind\":\"restart\",\"by_host\":true,\"timeout_ms\":500,"
                         "\"token\":\"0123456789abcdef0123456789abcdef\"}");
    for (const uint64_t until_us = s->world.now_us + 120 * SECOND;
         !s->world.violated && w.job.state == JOB_RUNNING && sim_world_step(&s->world, until_us);) {
        follow_restarts(s, &w);
        follow_job(s, &w);
    }
    shard_step_require(s, w.job.state == JOB_DONE, "the job is done");
    for (unsigned host = 0; host < NODES; host++) {
        shard_step_require(s, w.n_down_max[host] + w.has_crashed[host] >= SHARDS, "a host's nodes restart together");
    }
    for (unsigned i = 0; i < SHARDS * NODES; i++) {
        const unsigned n = s->processes[i].n_restarts;
        shard_step_require(s, n == 1 || (n == 0 && i < NODES && w.has_crashed[i]), "each node has restarted once");
    }
    (void)sharded_until(s, sharded_is_linked, NULL, "all nodes are back");
}

const struct sim_scenario sim_scenarios_shard_jobs[] = {
    {"job-hosts", "a job restarts three shards host by host, while its runners crash", 3, 6, job_hosts},
    {0},
};
