/* Runs many seeds on several processes, and prints what they did. If a process dies, for example of a failed
 * assertion, that is a violation as well. */
#ifndef LOCKSTEP_TESTS_SIM_SIM_POOL_H
#define LOCKSTEP_TESTS_SIM_SIM_POOL_H

#include <stdbool.h>
#include <stdint.h>

#define SIM_POOL_JOBS_MAX 64u

struct sim_seeds {
    uint64_t first, n;
    const char *app;      /* as in sim_options */
    const char *scenario; /* NULL: random faults */
    const char *plant;    /* the planted bug that is active, for the command that replays a seed; NULL: none */
    unsigned n_nodes;     /* 0: drawn from the seed, or as the scenario says */
    unsigned n_shards;    /* 0: none, or as the scenario says */
    uint64_t seconds;     /* simulated, with random faults; 0: as suits the topology */
    unsigned jobs;        /* processes */
    bool verbose;
    bool twice; /* run each seed twice, and compare the traces */
    bool wild_clocks;
    bool regions;
    bool losses;
    bool transactions;
    bool merge;
    bool tiering;
    bool mixed; /* each seed draws its topology */
};

/* The violation with the lowest seed. */
struct sim_failure {
    uint64_t seed;
    char invariant[48];
    char text[1024];
};

/* Gives whether all seeds passed. After the first violation no more seeds begin. `explain`: print the progress to
 * stdout, and the history of a violation to stderr. */
bool sim_pool_run(const struct sim_seeds *seeds, bool explain, struct sim_failure *failure);
/* Print the command that runs this one seed again. */
void sim_pool_print_replay(const struct sim_seeds *seeds, uint64_t seed);

#endif
