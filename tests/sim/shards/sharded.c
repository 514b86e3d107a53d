#include "tests/sim/shards/sharded.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/files/shard_uuid.h"
#include "store/migration.h"
#include "tests/sim/shards/faults.h"
#include "tests/sim/transactions/run.h"

/* Generous: it catches a cluster that is stuck. */
#define PATIENCE_US 30000000u
#define TAGS_MIN 6u
#define REGIONS "aaabbb"
/* Moves need clocks that agree within 100 ms, as synchronized ones do. */
#define CLOCK_OFF_MS 15u
#define CLOCK_RATE_PPM 200u

struct sharded *sharded_of(struct sim_cluster *first)
{
    return (struct sharded *)(void *)first->world;
}

struct store *sharded_store(const struct sharded *s, unsigned shard)
{
    return s->clusters[shard].witness.store;
}

struct store *sharded_store_of(const struct sharded *s, const char *key)
{
    const unsigned group = s->n_groups > 1 && strncmp(key, "b:", 2) == 0;
    const unsigned owner = s->owners.of[group][key_slot(key, strlen(key))];

    return owner != NO_OWNER ? sharded_store(s, group * s->n_shards + owner) : NULL;
}

struct process *sharded_leader(const struct sharded *s, unsigned shard)
{
    const int leader = sim_cluster_leader(&s->clusters[shard]);

    return leader >= 0 ? &s->processes[shard % s->n_shards * s->n_nodes + (unsigned)leader] : NULL;
}

bool sharded_until(struct sharded *s, bool (*holds)(struct sharded *s, void *arg), void *arg, const char *what)
{
    const uint64_t until_us = s->world.now_us + PATIENCE_US;

    while (!s->world.violated && !holds(s, arg)) {
        if (!sim_world_step(&s->world, until_us)) {
            sim_world_violation(&s->world, "liveness", "expected within %u s: %s", PATIENCE_US / 1000000, what);
        }
    }
    return !s->world.violated;
}

bool sharded_is_settled(struct sharded *s, void *unused)
{
    (void)unused;
    for (unsigned i = 0; i < s->n_clusters; i++) {
        const bool cleans_up =
            s->owners.shards[i].stage != STORE_MOVE_NONE || store_leftover_keys(sharded_store(s, i)) > 0;
        if (s->owners.shards[i].batches != NULL || (cleans_up && !owners_is_retired(s, i))) {
            return false;
        }
    }
    return true;
}

bool sharded_is_linked(struct sharded *s, void *unused)
{
    (void)unused;
    for (unsigned i = 0; i < s->n_shards * s->n_nodes && s->n_shards > 1; i++) {
        for (unsigned k = 0; k < s->n_clusters; k++) {
            const struct process *p = &s->processes[i];
            const struct shard *shard =
                p->is_up ? shards_get(shards_of(p->shards, p->groups[k / s->n_shards].real), k % s->n_shards) : NULL;
            if (shard == NULL || !shard->is_led || (int)shard->leader != sim_cluster_leader(&s->clusters[k]) + 1) {
                return false;
            }
        }
    }
    return true;
}

/* --- Life --------------------------------------------------------------------------------------------------------- */

static void init_process(struct sharded *s, unsigned shard, unsigned position, struct sim_random *random)
{
    struct sim_node *node = &s->clusters[shard].nodes[position], *nodes[PROCESS_GROUPS_MAX];
    struct process *process = &s->processes[shard * s->n_nodes + position];

    sim_clock_init(&node->clock, node->clock.base_us,
                   (int32_t)sim_random_range(random, 0, 2 * CLOCK_RATE_PPM) - (int32_t)CLOCK_RATE_PPM);
    node->clock.wall_off_ms = (int64_t)sim_random_range(random, 0, 2 * CLOCK_OFF_MS) - CLOCK_OFF_MS;
    for (unsigned k = 0; k < s->n_groups; k++) {
        nodes[k] = &s->clusters[k * s->n_shards + shard].nodes[position];
        nodes[k]->clock = node->clock;
    }
    process_init(process, nodes, s->n_groups);
    for (unsigned k = 0; k < s->n_groups && shard > 0; k++) {
        shard_uuid_make(s->processes[0].groups[k].uuid, shard, process->groups[k].uuid);
    }
}

static void init(struct sharded *s, const struct sim_options *options)
{
    struct sim_options own = *options;

    sim_world_init(&s->world, options->seed, options->verbose);
    struct sim_random random = sim_random_fork(&s->world.random, 504);
    s->n_shards = options->n_shards;
    s->n_nodes = options->n_nodes;
    s->n_groups = options->layout != NULL ? OWNERS_GROUPS_MAX : 1;
    s->n_clusters = s->n_shards * s->n_groups;
    s->clusters = calloc(s->n_clusters, sizeof *s->clusters);
    s->processes = calloc((size_t)s->n_shards * s->n_nodes, sizeof *s->processes);
    assert(s->clusters != NULL);
    assert(s->processes != NULL);
    own.world = &s->world;
    for (own.shard = 0; own.shard < s->n_shards; own.shard++) {
        for (own.group = 0; own.group < s->n_groups; own.group++) {
            sim_cluster_init(&s->clusters[own.group * s->n_shards + own.shard], &own);
        }
        for (unsigned i = 0; i < s->n_nodes; i++) {
            init_process(s, own.shard, i, &random);
        }
    }
    tags_init(&s->tags, 2 * s->n_shards > TAGS_MIN ? 2 * s->n_shards : TAGS_MIN, s->n_groups);
    network_init(&s->network, s->processes, s->n_shards * s->n_nodes);
    owners_init(s);
    operator_init(s);
    workload_init(s);
    listeners_init(s);
}

static void fini(struct sharded *s)
{
    for (unsigned i = 0; i < s->n_shards * s->n_nodes; i++) {
        sim_node_crash(s->processes[i].groups[0].node);
        process_fini(&s->processes[i]);
    }
    network_fini(&s->network);
    owners_fini(s);
    listeners_fini(&s->listeners);
    mix_fini(s);
    losses_fini(s);
    workload_fini(&s->workload);
    for (unsigned i = 0; i < s->n_clusters; i++) {
        sim_cluster_fini(&s->clusters[i]);
    }
    sim_world_fini(&s->world);
    free(s->processes);
    free(s->clusters);
}

static void start(struct sharded *s, bool waits)
{
    for (unsigned i = 0; i < s->n_shards; i++) {
        sim_cluster_start_all(&s->clusters[i]);
    }
    operator_admit(s);
    if (waits) {
        (void)sharded_until(s, operator_has_admitted, NULL, "all shards are admitted");
    }
}

/* --- The end ------------------------------------------------------------------------------------------------------ */

static bool has_written_since(struct sharded *s, void *since_us)
{
    for (unsigned i = 0; i < s->n_clusters; i++) {
        bool owns = false, has_written = false;
        for (unsigned tag = 0; tag < s->tags.n; tag++) {
            const bool is_here = sharded_store_of(s, s->tags.of[tag].text) == sharded_store(s, i);
            owns = owns || is_here;
            has_written = has_written || (is_here && s->workload.written_us[tag] > *(const uint64_t *)since_us);
        }
        if (owns && !has_written) {
            return false;
        }
    }
    return true;
}

static void heal(struct sharded *s, struct sim_run_result *result)
{
    uint64_t healed_us = s->world.now_us;

    operator_stop(s);
    network_heal(&s->network);
    for (unsigned i = 0; i < s->n_clusters; i++) {
        sim_cluster_heal(&s->clusters[i]);
    }
    losses_finish(s);
    if (s->clusters[0].options.transactions) {
        transactions_expect_write(s);
    } else {
        workload_start(s);
        (void)sharded_until(s, operator_has_admitted, NULL, "all shards are admitted");
        (void)sharded_until(s, has_written_since, &healed_us, "the healed cluster answers writes in each shard");
    }
    result->recovery_us = s->world.now_us - healed_us;
    workload_stop(&s->workload);
    listeners_stop(s);
    mix_finish(s);
    (void)sharded_until(s, workload_is_idle, NULL, "all calls end");
}

static void finish(struct sharded *s, struct sim_run_result *result)
{
    const struct sim_history_limits limits = {.clock_spread_ms = s->clusters[0].clock_spread_ms, .rate_ppm = 50000};

    heal(s, result);
    workload_read_all(s);
    (void)sharded_until(s, workload_is_idle, NULL, "all keys can be read");
    for (unsigned i = 0; i < s->n_clusters; i++) {
        sim_cluster_expect(&s->clusters[i], sim_cluster_is_converged, NULL, PATIENCE_US, "convergence",
                           "all nodes of a shard reach the same index and content");
    }
    if (sharded_until(s, sharded_is_settled, NULL,
                      "all moves end, their leftovers are dropped, and no slot stays locked")) {
        owners_check(s);
    }
    if (!s->world.violated) {
        (void)sharded_until(s, listeners_are_current, NULL, "all messages and invalidations arrive");
        choices_check_jobs(s);
        trail_check(&s->workload.trail);
        sim_history_check(&s->workload.history, &s->world, &limits);
    }
}

/* --- Runs --------------------------------------------------------------------------------------------------------- */

/* A move of large values fails again and again if the target's write queue can't hold the batches in flight. */
static void allow_large_values(struct sharded *s)
{
    for (unsigned i = 0; i < s->n_clusters * s->n_nodes; i++) {
        struct sim_node_config *node = &s->clusters[i / s->n_nodes].nodes[i % s->n_nodes].config;
        struct replica_snapshot_config *config = &node->replica.snapshots;
        node->queue_bytes = 1u << 20;
        config->rate = config->ship_rate = config->slice_bytes = 0;
        config->log_bytes *= 16;
    }
}

static void draw_pipeline_order(struct sharded *s, struct sim_random *random)
{
    const uint64_t draw = sim_random_below(random, 10);
    const unsigned order = draw < 2 ? PIPELINE_ORDER_SLOT : draw < 5 ? PIPELINE_ORDER_BATCH : PIPELINE_ORDER_CONNECTION;

    for (unsigned i = 0; i < s->n_shards * s->n_nodes; i++) {
        s->processes[i].pipeline_order = order;
    }
}

static void run_random(struct sharded *s, struct sim_run_result *result)
{
    struct sim_random random = sim_random_fork(&s->world.random, 505);

    draw_pipeline_order(s, &random);
    const uint64_t move_rate = sim_random_chance(&random, 500000) ? sim_random_range(&random, 500000, 16000000) : 0;
    for (unsigned i = 0; i < s->n_shards * s->n_nodes; i++) {
        s->processes[i].shard_move_rate = move_rate;
    }
    s->network.stall_ppm = 700000;
    s->workload.flush_ppm = sim_random_chance(&random, 400000) ? 30000 : 0;
    if (sim_random_chance(&random, 300000)) {
        s->workload.growths = (unsigned)sim_random_range(&random, 20, 60);
        allow_large_values(s);
    }
    start(s, sim_random_chance(&random, 700000));
    workload_start(s);
    s->listeners.uses_bcast = sim_random_chance(&random, 300000);
    listeners_start(s);
    mix_start(s);
    operator_start(s, sim_random_range(&random, 30000, 300000));
    result->faults = faults_run(s, s->clusters[0].options.duration_us);
}

static void run_transactions(struct sharded *s, struct sim_run_result *result)
{
    struct sim_random random = sim_random_fork(&s->world.random, 507);

    draw_pipeline_order(s, &random);
    s->op.keeps_shards = true;
    start(s, true);
    result->faults = transactions_run(s);
}

static bool has_losses(struct sharded *s)
{
    struct sim_random random = sim_random_fork(&s->world.random, 506);

    return s->n_shards > 1 && (s->clusters[0].options.losses ||
                               (s->clusters[0].options.app == NULL && sim_random_chance(&random, 200000)));
}

static void run_losses(struct sharded *s, struct sim_run_result *result)
{
    s->op.keeps_shards = true;
    allow_large_values(s);
    start(s, true);
    losses_begin(s);
    losses_start(s);
    operator_start(s, 100000);
    result->faults = faults_run_many(s, s->clusters[0].options.duration_us);
}

static void explain_violation(const struct sharded *s)
{
    const struct sim_world *world = &s->world;
    char key[SIM_KEY_BYTES] = "";

    fprintf(stderr, "violation of \"%s\" at %.6f s (seed %" PRIu64 ", %u shards of %u nodes):\n    %s\n",
            world->invariant, (double)world->violation_us / 1e6, world->seed, s->n_shards, s->n_nodes,
            world->violation);
    if (strncmp(world->violation, "key ", 4) == 0) { /* print the history of that key only */
        (void)snprintf(key, sizeof key, "%.*s", (int)strcspn(world->violation + 4, ":"), world->violation + 4);
    }
    sim_world_print_log(world, 60);
    sim_history_print(&s->workload.history, key[0] != '\0' ? key : NULL, world->violation_us, 40);
}

static void sum_up(const struct sharded *s, struct sim_run_result *result)
{
    result->violated = s->world.violated;
    memcpy(result->invariant, s->world.invariant, sizeof result->invariant);
    memcpy(result->text, s->world.violation, sizeof result->text);
    result->trace = s->world.trace;
    result->events = s->world.events;
    result->simulated_us = s->world.now_us;
    result->ops_ok = s->workload.ok + s->transactions.answered;
    result->ops_failed = s->workload.failed + s->transactions.refused;
    result->ops_unknown = s->workload.unknown + s->transactions.unknown;
    result->ops_checked = s->workload.history.ops_checked + s->transactions.checked;
    result->too_hard = s->workload.history.too_hard + s->transactions.too_hard;
    result->steps = s->workload.history.steps;
    result->tally[SIM_TALLY_HANDED] = s->owners.opened;
    result->tally[SIM_TALLY_ABORTED] = s->owners.aborted;
    result->tally[SIM_TALLY_COMPARED] = s->owners.compared;
    result->tally[SIM_TALLY_APPS] = s->listeners.messages + s->listeners.invalidations;
    result->tally[SIM_TALLY_VERIFIED] = s->apps.verified;
    result->tally[SIM_TALLY_CROSSED] = s->transactions.crossed;
    result->tally[SIM_TALLY_PREPARED] = s->owners.prepared;
    result->tally[SIM_TALLY_LOST] = s->losses.recovered;
    result->tally[SIM_TALLY_MOVED] = s->workload.redirects;
    for (unsigned i = 0; i < s->n_clusters; i++) {
        result->elections += s->clusters[i].check.elections;
    }
    for (unsigned i = 0; i < s->n_shards * s->n_nodes; i++) {
        const struct sim_node *node = s->processes[i].groups[0].node;
        result->n_unknown += s->processes[i].n_unknown;
        result->n_tryagain += s->processes[i].n_tryagain;
        result->crashes += node->lives - 1;
        result->tally[SIM_TALLY_TAKEN] += sim_node_tally(node).taken;
        result->tally[SIM_TALLY_FETCHED] += sim_node_tally(node).fetched;
    }
}

void sharded_run(const struct sim_options *options, const struct sim_scenario *scenario, bool explain,
                 struct sim_run_result *result)
{
    struct sharded *s = calloc(1, sizeof *s);
    struct sim_options own = *options;

    assert(s != NULL);
    *result = (struct sim_run_result){.violated = false};
    own.transactions = options->transactions && scenario == NULL;
    own.plain = scenario != NULL;
    own.n_nodes = scenario != NULL ? scenario->n_members : options->n_nodes != 0 ? options->n_nodes : 3;
    if (scenario != NULL ? scenario->n_members == sizeof REGIONS - 1 : options->regions) {
        own.layout = REGIONS;
        own.n_nodes = sizeof REGIONS - 1;
    }
    if (scenario != NULL && (scenario->n_spare > 0 || options->n_shards == 0)) {
        own.n_shards = 1 + scenario->n_spare / scenario->n_members;
    }
    init(s, &own);
    if (own.transactions) {
        run_transactions(s, result);
    } else if (scenario == NULL && has_losses(s)) {
        run_losses(s, result);
    } else if (scenario == NULL) {
        run_random(s, result);
    } else {
        for (unsigned i = 0; i < s->n_clusters; i++) {
            sim_scenario_set_options(scenario, &s->clusters[i]);
        }
        operator_prepare(s, scenario->name);
        start(s, true);
        scenario->run(&s->clusters[0]);
    }
    if (!s->world.violated) {
        finish(s, result);
    }
    sum_up(s, result);
    if (result->violated && explain) {
        explain_violation(s);
    }
    fini(s);
    free(s);
}
