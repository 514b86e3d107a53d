#include "tests/sim/sim_pool.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>
#include <xxhash.h>

#include "tests/sim/sim_knobs.h"
#include "tests/sim/sim_totals.h"

#define PROGRESS_EVERY_S 10

/* What a worker process tells its parent, in shared memory. Only the worker writes here until it has ended. */
struct worker {
    struct sim_failure failure; /* `seed` is the one that runs */
    bool failed;
    bool ran_all; /* all seeds are done: if the process fails now, it leaks memory */
    struct sim_totals totals;
};

struct pool {
    const struct sim_seeds *seeds;
    bool explain;
    struct worker *workers; /* shared */
    bool *stop;             /* shared: a violation was found */
    pid_t pids[SIM_POOL_JOBS_MAX];
};

static double seconds_now(void)
{
    struct timespec now;

    clock_gettime(CLOCK_MONOTONIC, &now);
    return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

static void *shared_new(size_t bytes)
{
    void *memory = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);

    if (memory == MAP_FAILED) {
        perror("mmap");
        exit(2);
    }
    return memory;
}

/* Run a seed for the second time, and compare. */
static void check_determinism(const struct sim_options *options, const struct sim_scenario *scenario,
                              struct sim_run_result *result)
{
    struct sim_run_result again;

    sim_run(options, scenario, false, &again);
    if (again.trace != result->trace || again.events != result->events) {
        result->violated = true;
        snprintf(result->invariant, sizeof result->invariant, "determinism");
        snprintf(result->text, sizeof result->text, "two runs of one seed differ (%" PRIu64 " and %" PRIu64 " events)",
                 result->events, again.events);
        fprintf(stderr, "violation of \"determinism\": %s\n", result->text);
    }
}

/* The options that one seed runs with. */
static struct sim_seeds for_seed(const struct sim_seeds *seeds, uint64_t seed)
{
    static const struct sim_seeds topologies[] = {
        {.seconds = 10},
        {.seconds = 10},
        {.seconds = 10},
        {.seconds = 6, .regions = true},
        {.seconds = 4, .n_shards = 2},
        {.seconds = 4, .n_shards = 2},
        {.seconds = 4, .n_shards = 3},
        {.seconds = 3, .n_shards = 2, .regions = true},
        {.seconds = 2, .merge = true},
        {.seconds = 5, .merge = true},
    };
    struct sim_seeds own = *seeds;

    if (seeds->mixed && seeds->scenario == NULL) {
        const struct sim_seeds *drawn =
            &topologies[XXH3_64bits(&seed, sizeof seed) % (sizeof topologies / sizeof *topologies)];
        own.n_shards = drawn->n_shards;
        own.regions = drawn->regions;
        own.merge = drawn->merge;
        own.seconds = own.seconds != 0 ? own.seconds : drawn->seconds;
    } else if (own.seconds == 0) {
        own.seconds = own.merge || own.transactions ? 2 : 10;
    }
    return own;
}

static bool worker_run(struct worker *worker, const struct pool *pool, uint64_t seed)
{
    const struct sim_seeds own = for_seed(pool->seeds, seed), *seeds = &own;
    const struct sim_scenario *scenario = seeds->scenario == NULL ? NULL : sim_scenario_find(seeds->scenario);
    const struct sim_options options = {.seed = seed,
                                        .n_nodes = seeds->n_nodes,
                                        .n_shards = seeds->n_shards,
                                        .duration_us = seeds->seconds * 1000000,
                                        .app = seeds->app,
                                        .verbose = seeds->verbose,
                                        .wild_clocks = seeds->wild_clocks,
                                        .regions = seeds->regions,
                                        .losses = seeds->losses,
                                        .transactions = seeds->transactions,
                                        .tiering = seeds->tiering,
                                        .merge = seeds->merge};
    struct sim_run_result result;

    worker->failure.seed = seed;
    sim_run(&options, scenario, pool->explain, &result);
    if (seeds->twice && !result.violated) {
        check_determinism(&options, scenario, &result);
    }
    if (result.violated) {
        memcpy(worker->failure.invariant, result.invariant, sizeof result.invariant);
        memcpy(worker->failure.text, result.text, sizeof result.text);
        worker->failed = true;
        return false;
    }
    sim_totals_add_run(&worker->totals, seed, &result);
    return true;
}

static void worker_main(struct worker *worker, const struct pool *pool, unsigned number)
{
    const struct sim_seeds *seeds = pool->seeds;

    for (uint64_t i = number; i < seeds->n && !*(const volatile bool *)pool->stop; i += seeds->jobs) {
        if (!worker_run(worker, pool, seeds->first + i)) {
            break;
        }
    }
    worker->ran_all = !worker->failed;
}

static void pool_start(struct pool *pool)
{
    for (unsigned i = 0; i < pool->seeds->jobs; i++) {
        fflush(stdout);
        pool->pids[i] = fork();
        if (pool->pids[i] < 0) {
            perror("fork");
            exit(2);
        }
        if (pool->pids[i] == 0) {
            if (!pool->explain && freopen("/dev/null", "w", stderr) == NULL) {
                _exit(2);
            }
            worker_main(&pool->workers[i], pool, i);
            exit(pool->workers[i].failed ? 1 : 0);
        }
    }
}

/* A worker process has ended. Gives whether it failed. */
static bool worker_ended(struct worker *worker, int status)
{
    if (WIFSIGNALED(status) || (WIFEXITED(status) && WEXITSTATUS(status) != 0 && !worker->failed)) {
        worker->failed = true;
        snprintf(worker->failure.invariant, sizeof worker->failure.invariant, worker->ran_all ? "leaks" : "assertions");
        snprintf(worker->failure.text, sizeof worker->failure.text,
                 WIFSIGNALED(status) ? "the process died of signal %d" : "the process ended with code %d",
                 WIFSIGNALED(status) ? WTERMSIG(status) : WEXITSTATUS(status));
    }
    return worker->failed;
}

static void print_progress(const struct pool *pool, double started, bool ended)
{
    const struct sim_seeds *seeds = pool->seeds;
    struct sim_totals sum = {0};

    for (unsigned i = 0; i < seeds->jobs; i++) {
        sim_totals_add(&sum, &pool->workers[i].totals);
    }
    printf("%s: %" PRIu64 "/%" PRIu64 " seeds, %.0f s simulated in %.1f s; ",
           seeds->scenario == NULL ? "random faults" : seeds->scenario, sum.seeds, seeds->n,
           (double)sum.simulated_us / 1e6, seconds_now() - started);
    sim_totals_print(&sum);
    if ((seeds->scenario == NULL || sum.faults > 0) && ended) {
        sim_totals_print_tally(&sum);
    }
    if (seeds->wild_clocks) {
        sim_totals_print_wild(&sum);
    }
    fflush(stdout);
}

/* Wait until all workers have ended. */
static void pool_wait(struct pool *pool, double started)
{
    const struct timespec nap = {0, 20000000};
    double printed = started;

    for (unsigned running = pool->seeds->jobs; running > 0;) {
        int status;
        const pid_t pid = waitpid(-1, &status, WNOHANG);

        if (pid <= 0) {
            nanosleep(&nap, NULL);
        }
        for (unsigned i = 0; i < pool->seeds->jobs && pid > 0; i++) {
            if (pool->pids[i] == pid) {
                running--;
                *pool->stop = worker_ended(&pool->workers[i], status) || *pool->stop;
            }
        }
        if (pool->explain && seconds_now() > printed + PROGRESS_EVERY_S) {
            printed = seconds_now();
            print_progress(pool, started, false);
        }
    }
}

bool sim_pool_run(const struct sim_seeds *seeds, bool explain, struct sim_failure *failure)
{
    const double started = seconds_now();
    const size_t bytes = seeds->jobs * sizeof(struct worker);
    struct pool pool = {.seeds = seeds, .explain = explain};
    bool passed = true;

    assert(seeds->jobs > 0);
    assert(seeds->jobs <= SIM_POOL_JOBS_MAX);
    pool.workers = shared_new(bytes);
    pool.stop = shared_new(sizeof *pool.stop);
    pool_start(&pool);
    pool_wait(&pool, started);
    if (explain) {
        print_progress(&pool, started, true);
    }
    for (unsigned i = 0; i < seeds->jobs; i++) {
        const struct worker *worker = &pool.workers[i];

        if (explain) {
            sim_totals_print_stale(&worker->totals);
        }
        if (worker->failed && (passed || worker->failure.seed < failure->seed)) {
            passed = false;
            *failure = worker->failure;
        }
    }
    munmap(pool.workers, bytes);
    munmap(pool.stop, sizeof *pool.stop);
    return passed;
}

void sim_pool_print_replay(const struct sim_seeds *seeds, uint64_t seed)
{
    const struct sim_seeds own = for_seed(seeds, seed);

    seeds = &own;
    printf("  replay: build/%s --seeds 1 --seed %" PRIu64 " --jobs 1", seeds->plant == NULL ? "sim" : "sim_planted",
           seed);
    if (seeds->scenario != NULL) {
        printf(" --scenario %s", seeds->scenario);
    } else {
        printf(" --time %" PRIu64, seeds->seconds);
    }
    if (seeds->app != NULL) {
        printf(" --app %s", seeds->app);
    }
    if (seeds->wild_clocks) {
        printf(" --wild-clocks");
    }
    if (seeds->transactions) {
        printf(" --transactions");
    }
    if (seeds->losses) {
        printf(" --losses");
    }
    if (seeds->regions) {
        printf(" --regions");
    }
    if (seeds->merge) {
        printf(" --merge");
    }
    if (seeds->tiering) {
        printf(" --tiering");
    }
    if (seeds->n_nodes != 0) {
        printf(" --nodes %u", seeds->n_nodes);
    }
    if (seeds->n_shards != 0) {
        printf(" --shards %u", seeds->n_shards);
    }
    if (seeds->plant != NULL) {
        printf(" --plant %s", seeds->plant);
    }
    printf(" --verbose\n");
    if (seeds->scenario == NULL) {
        const struct sim_knobs knobs = sim_knobs_draw(seed);
        sim_knobs_print(&knobs);
    }
}
