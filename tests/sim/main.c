/* build/sim: runs simulated clusters, with random faults or by scenario. build/sim_planted: shows that planted bugs are
 * caught. */
#include <getopt.h>
#include <inttypes.h>
#include <malloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "store/slots.h"
#include "tests/sim/apps/apps.h"
#include "tests/sim/sim_hunt.h"
#include "tests/sim/sim_plants.h"
#include "tests/sim/sim_scenario.h"

struct arguments {
    struct sim_seeds seeds;
    const char *plant;
    uint64_t random_seeds;
};

static const char usage[] =
    "usage: sim [options]\n"
    "  Runs simulated clusters of real sessions, executors, replicas and stores. A run depends on its seed alone.\n"
    "  --seeds N        run N seeds (100)\n"
    "  --seed S         begin with seed S (1)\n"
    "  --nodes N        1, 3 or 5 nodes (drawn from the seed)\n"
    "  --time SECONDS   simulated seconds with faults, per seed (10; with --merge or --transactions 2)\n"
    "  --scenario NAME  run a named scenario instead of random faults; all: each of them\n"
    "  --app NAME       this application runs in each seed with random faults, and no other (some are drawn)\n"
    "  --wild-clocks    the rate of one node's clock leaves the bound again and again. Stale reads are counted. They\n"
    "                   are violations only if nodes could have prevented them (docs/internals/PROOFS.md)\n"
    "  --regions        all runs with random faults have several regions, not only some. Every second one has a group\n"
    "                   for each region\n"
    "  --shards N       all runs with random faults have N shards, up to 64, and slots move between them. --nodes is\n"
    "                   per shard. With --regions each has two regions and groups. Also for the scenario shards-cost\n"
    "  --losses         with --shards: all runs with random faults lose shards and recover them, not only some\n"
    "  --transactions   short runs with dense faults, whose clients use keys of all shards (3, or --shards)\n"
    "  --merge          in all runs with random faults, three regions write the keys of merge prefixes. With\n"
    "                   --shards 2 or 3, the balancer moves these keys\n"
    "  --tiering        all runs have nodes with a scratch disk, not only some of those with random faults\n"
    "  --mixed          each seed draws its topology (one group, regions, shards, both, merge prefixes) and its time\n"
    "  --list           list applications, scenarios and planted bugs\n"
    "  --jobs N         use N processes (2)\n"
    "  --twice          run each seed twice, and compare: is the simulation deterministic?\n"
    "  --plant NAME     sim_planted only: activate a planted bug, and expect a violation in every seed of the "
    "scenario\n"
    "                   that is about it, or of --scenario; all: each planted bug\n"
    "  --random N       with --plant: also look for the first of N seeds with random faults that catches the bug\n"
    "  --verbose        print every event (implies --jobs 1)\n"
    "Exit code 1: a violation was found; with --plant: some seed found none.\n";

static void list(void)
{
    const struct sim_scenario *scenario;

    printf("Scenarios, with the number of nodes:\n");
    for (unsigned i = 0; (scenario = sim_scenario_at(i)) != NULL; i++) {
        printf("  %-24s %u  %s\n", scenario->name, scenario->n_members + scenario->n_spare, scenario->doc);
    }
    printf("Applications, with the share of seeds in which they run:\n");
    for (unsigned i = 0; app_at(i) != NULL; i++) {
        printf("  %-24s %2u %%  %s\n", app_at(i)->name, app_at(i)->share_ppm / 10000, app_at(i)->doc);
    }
    printf("Planted bugs%s:\n", sim_plants[0].name == NULL ? " (this program has none: use sim_planted)" : "");
    for (const struct sim_plant *plant = sim_plants; plant->name != NULL; plant++) {
        printf("  %-24s %s\n", plant->name, plant->doc);
    }
}

static uint64_t number(const char *text, const char *option, uint64_t low, uint64_t high)
{
    char *end;
    uint64_t value = strtoull(text, &end, 10);

    if (*text < '0' || *text > '9' || *end != 0 || value < low || value > high) {
        fprintf(stderr, "sim: --%s needs a number from %" PRIu64 " to %" PRIu64 ", not \"%s\"\n", option, low, high,
                text);
        exit(2);
    }
    return value;
}

static void parse_option(struct arguments *arguments, int option)
{
    struct sim_seeds *seeds = &arguments->seeds;

    switch (option) {
    case 'n':
        seeds->n = number(optarg, "seeds", 1, UINT64_C(1000000000));
        break;
    case 's':
        seeds->first = number(optarg, "seed", 0, UINT64_MAX / 2);
        break;
    case 'N':
        seeds->n_nodes = (unsigned)number(optarg, "nodes", 1, SIM_NODES_MAX);
        break;
    case 'S':
        seeds->n_shards = (unsigned)number(optarg, "shards", 1, STORE_SHARDS_MAX);
        break;
    case 't':
        seeds->seconds = number(optarg, "time", 1, 3600);
        break;
    case 'c':
        seeds->scenario = optarg;
        break;
    case 'a':
        seeds->app = optarg;
        break;
    case 'p':
        arguments->plant = optarg;
        break;
    case 'r':
        arguments->random_seeds = number(optarg, "random", 1, UINT64_C(1000000000));
        break;
    case 'j':
        seeds->jobs = (unsigned)number(optarg, "jobs", 1, SIM_POOL_JOBS_MAX);
        break;
    case '2':
        seeds->twice = true;
        break;
    case 'w':
        seeds->wild_clocks = true;
        break;
    case 'g':
        seeds->regions = true;
        break;
    case 'L':
        seeds->losses = true;
        break;
    case 'T':
        seeds->transactions = true;
        break;
    case 'm':
        seeds->merge = true;
        break;
    case 'i':
        seeds->tiering = true;
        break;
    case 'x':
        seeds->mixed = true;
        break;
    case 'v':
        seeds->verbose = true;
        break;
    case 'l':
        list();
        exit(0);
    default:
        fputs(usage, option == 'h' ? stdout : stderr);
        exit(option == 'h' ? 0 : 2);
    }
}

/* What depends on several options. */
static void complete(struct sim_seeds *seeds)
{
    if (seeds->transactions &&
        (seeds->merge || seeds->mixed || seeds->losses || seeds->wild_clocks || seeds->app != NULL)) {
        fprintf(stderr,
                "sim: --transactions can't be combined with --merge, --mixed, --losses, --wild-clocks or --app\n");
        exit(2);
    }
    seeds->n_shards = seeds->transactions && seeds->n_shards == 0 ? 3 : seeds->n_shards;
    if (seeds->merge &&
        (seeds->n_shards > 3 || seeds->losses || seeds->n_nodes != 0 || seeds->wild_clocks || seeds->app != NULL)) {
        fprintf(stderr, "sim: --merge takes at most 3 shards, and can't be combined with --losses, --nodes, "
                        "--wild-clocks or --app\n");
        exit(2);
    }
    if (seeds->mixed && (seeds->merge || seeds->regions || seeds->n_shards != 0 || seeds->n_nodes != 0 ||
                         seeds->wild_clocks || seeds->app != NULL)) {
        fprintf(stderr, "sim: --mixed draws the topology: omit --merge, --regions, --shards, --nodes, --wild-clocks "
                        "and --app\n");
        exit(2);
    }
    if (seeds->losses && seeds->n_shards < 2) {
        fprintf(stderr, "sim: --losses needs --shards 2 or more\n");
        exit(2);
    }
    seeds->jobs = seeds->verbose ? 1 : seeds->jobs;
}

static void parse(struct arguments *arguments, int argc, char **argv)
{
    static const struct option options[] = {
        {"seeds", required_argument, NULL, 'n'},    {"seed", required_argument, NULL, 's'},
        {"nodes", required_argument, NULL, 'N'},    {"time", required_argument, NULL, 't'},
        {"scenario", required_argument, NULL, 'c'}, {"app", required_argument, NULL, 'a'},
        {"plant", required_argument, NULL, 'p'},    {"random", required_argument, NULL, 'r'},
        {"jobs", required_argument, NULL, 'j'},     {"list", no_argument, NULL, 'l'},
        {"twice", no_argument, NULL, '2'},          {"verbose", no_argument, NULL, 'v'},
        {"wild-clocks", no_argument, NULL, 'w'},    {"regions", no_argument, NULL, 'g'},
        {"shards", required_argument, NULL, 'S'},   {"losses", no_argument, NULL, 'L'},
        {"merge", no_argument, NULL, 'm'},          {"mixed", no_argument, NULL, 'x'},
        {"transactions", no_argument, NULL, 'T'},   {"tiering", no_argument, NULL, 'i'},
        {"help", no_argument, NULL, 'h'},           {0},
    };
    const char *scenario;

    for (int option; (option = getopt_long(argc, argv, "h", options, NULL)) != -1;) {
        parse_option(arguments, option);
    }
    if (optind < argc) {
        fprintf(stderr, "sim: unknown argument \"%s\"\n%s", argv[optind], usage);
        exit(2);
    }
    scenario = arguments->seeds.scenario;
    if (scenario != NULL && strcmp(scenario, "all") != 0 && sim_scenario_find(scenario) == NULL) {
        fprintf(stderr, "sim: no scenario \"%s\"; see --list\n", scenario);
        exit(2);
    }
    if (arguments->seeds.app != NULL && app_find(arguments->seeds.app) == NULL) {
        fprintf(stderr, "sim: no application \"%s\"; see --list\n", arguments->seeds.app);
        exit(2);
    }
    if (arguments->seeds.n_shards != 0 &&
        (arguments->seeds.wild_clocks ||
         (arguments->seeds.app != NULL && strcmp(arguments->seeds.app, "searchers") != 0))) {
        fprintf(stderr, "sim: --shards can't be combined with --wild-clocks, or with any --app but searchers\n");
        exit(2);
    }
    complete(&arguments->seeds);
}

static bool run(const struct sim_seeds *seeds)
{
    struct sim_failure failure;

    if (sim_pool_run(seeds, true, &failure)) {
        return true;
    }
    printf("VIOLATION at seed %" PRIu64 ": %s: %s\n", failure.seed, failure.invariant, failure.text);
    sim_pool_print_replay(seeds, failure.seed);
    return false;
}

static bool run_all_scenarios(struct sim_seeds seeds)
{
    const struct sim_scenario *scenario;

    for (unsigned i = 0; (scenario = sim_scenario_at(i)) != NULL; i++) {
        seeds.scenario = scenario->name;
        if (!run(&seeds)) {
            return false;
        }
    }
    return true;
}

/* Simulated processes start and end all the time, so the heap keeps their memory. It grows in one step, to get huge
 * pages: page faults and TLB misses took a fifth of the time. */
static void tune_heap(void)
{
    enum { HEAP_BYTES = 512 << 20, MAPPED_BYTES = 32 << 20 };
    char *const start = sbrk(0);
    const size_t unaligned = (uintptr_t)start % (size_t)getpagesize();

    (void)mallopt(M_TRIM_THRESHOLD, 2 * HEAP_BYTES);
    (void)mallopt(M_MMAP_THRESHOLD, MAPPED_BYTES);
    (void)mallopt(M_TOP_PAD, HEAP_BYTES);
    void *volatile growth = malloc(MAPPED_BYTES / 2);
    (void)madvise(start - unaligned, (size_t)((char *)sbrk(0) - start), MADV_HUGEPAGE);
    free(growth);
}

int main(int argc, char **argv)
{
    struct arguments arguments = {.seeds = {.first = 1, .n = 100, .jobs = 2}};
    const struct sim_seeds *seeds = &arguments.seeds;

    parse(&arguments, argc, argv);
    tune_heap();
    if (arguments.plant != NULL) {
        return sim_hunt(seeds, arguments.plant, arguments.random_seeds);
    }
    if (seeds->scenario != NULL && strcmp(seeds->scenario, "all") == 0) {
        return run_all_scenarios(*seeds) ? 0 : 1;
    }
    return run(seeds) ? 0 : 1;
}
