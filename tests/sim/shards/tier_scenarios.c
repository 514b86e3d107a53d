/* Scenarios of tiering (docs/internals/TIERING.md). Every node has a scratch disk, and room for a tenth of the values.
 * The keys are "{m}0" and so on, and their values follow from their number and a version. */
#include <stdio.h>
#include <string.h>

#include "tests/sim/scenarios/install_steps.h"
#include "tests/sim/shards/steps.h"
#include "tests/sim/sim_knobs.h"

#define KEYS 300u
#define VALUE_BYTES 1000u
#define SLOW_US (20 * MS)

static void set_options(struct sim_cluster *cluster)
{
    (void)cluster;
    sim_knobs.tiering = (struct sim_tiering){
        .starts_ppm = 1000000,
        .segment_bytes = 128 * KIB,
        .n_segments = 256,
        .most = {.keep_bytes = 30 * KIB, .wait_bytes = 60 * KIB, .stop_bytes = 1024 * KIB, .buffer_bytes = 16 * KIB}};
}

/* So small that the reads of a snapshot pin few of them. Some values of the random clients don't fit. */
static void set_small_segments(struct sim_cluster *cluster)
{
    set_options(cluster);
    sim_knobs.tiering.segment_bytes = 8 * KIB;
    sim_knobs.tiering.n_segments = 4096;
}

/* --- Clients ------------------------------------------------------------------------------------------------------ */

/* One command for each key. Static, since after a violation a node may still refer to it. */
static struct key_call {
    struct sim_request request; /* first */
    char key[16], value[VALUE_BYTES + 1];
    bool is_open, is_answered;
} calls[KEYS];

static void done_cb(struct sim_request *request, enum sim_result result)
{
    struct key_call *call = (struct key_call *)request;
    const char *expected = request->argc == 2 ? call->value : "OK";

    call->is_open = false;
    call->is_answered = result == SIM_RESULT_OK;
    if (call->is_answered && strcmp(sim_reply_bytes(&request->reply, 0), expected) != 0) {
        sim_world_violation(request->data, "cold values", "%s is \"%.30s\", not \"%.30s\"", call->key,
                            sim_reply_bytes(&request->reply, 0), expected);
    }
    sim_reply_fini(&request->reply);
}

/* Pipelines a GET or a SET of each key. Version 0 of a value is nil. */
static void send_all(struct sim_cluster *cluster, unsigned node, const char *command, unsigned version)
{
    for (unsigned i = 0; i < KEYS && !cluster->world->violated; i++) {
        struct key_call *call = &calls[i];
        struct sim_random random;
        *call = (struct key_call){.request = {.data = cluster->world, .done = done_cb}, .is_open = true};
        (void)snprintf(call->key, sizeof call->key, "{m}%u", i);
        sim_random_init(&random, version * KEYS + i);
        for (unsigned at = 0; at < VALUE_BYTES && version > 0; at++) {
            call->value[at] = (char)sim_random_range(&random, '0', 'z');
        }
        call->request.argc = strcmp(command, "GET") == 0 ? 2 : 3;
        call->request.argv[0] = arg_of(command);
        call->request.argv[1] = arg_of(call->key);
        call->request.argv[2] = arg_of(call->value);
        sim_reply_init(&call->request.reply);
        sim_driver_send(&cluster->drivers[node], &call->request);
    }
}

static bool have_ended(struct sim_cluster *cluster, void *unused)
{
    (void)cluster, (void)unused;
    for (unsigned i = 0; i < KEYS; i++) {
        if (calls[i].is_open) {
            return false;
        }
    }
    return true;
}

static void await_all(struct sim_cluster *cluster)
{
    sim_cluster_expect(cluster, have_ended, NULL, 30 * SECOND, "liveness", "all commands end");
}

static void expect_all(struct sim_cluster *cluster, unsigned node, const char *command, unsigned version)
{
    send_all(cluster, node, command, version);
    await_all(cluster);
    for (unsigned i = 0; i < KEYS; i++) {
        step_require(cluster, calls[i].is_answered, "all commands are executed");
    }
}

/* --- Steps -------------------------------------------------------------------------------------------------------- */

static struct scratch_disk *disk_of(struct sim_cluster *cluster, unsigned node)
{
    return &cluster->nodes[node].group->process->scratch;
}

static struct store_tier_stats stats_of(struct sim_cluster *cluster, unsigned node)
{
    struct store_tier_stats stats = {0};

    if (cluster->nodes[node].store != NULL) {
        store_tier_stats(cluster->nodes[node].store, &stats);
    }
    return stats;
}

static bool are_cold(struct sim_cluster *cluster, void *unused)
{
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        if (stats_of(cluster, i).cold_keys < KEYS * 3 / 4) {
            return false;
        }
    }
    return sim_cluster_is_converged(cluster, unused);
}

static void expect_cold(struct sim_cluster *cluster)
{
    sim_cluster_expect(cluster, are_cold, NULL, 20 * SECOND, "liveness", "all nodes are equal, and most values cold");
}

static void expect_everywhere(struct sim_cluster *cluster, unsigned version)
{
    expect_cold(cluster);
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        expect_all(cluster, i, "GET", version);
    }
}

static bool is_reading(struct sim_cluster *cluster, void *node)
{
    return disk_of(cluster, *(const unsigned *)node)->n_reading > 0;
}

static void expect_reading(struct sim_cluster *cluster, unsigned node)
{
    sim_cluster_expect(cluster, is_reading, &node, 5 * SECOND, "scenario", "a read of the scratch file is in flight");
}

static struct sharded *begin(struct sim_cluster *first)
{
    struct sharded *s = shard_step_begin(first);

    expect_all(first, step_leader(first), "SET", 1);
    expect_cold(first);
    return s;
}

/* Loading checks the snapshot against the digest of its index. */
static void restart_from(struct sim_cluster *cluster, unsigned node, struct step_snapshot *snapshot)
{
    step_require(cluster, !snapshot->done, "the snapshot is still being taken");
    disk_of(cluster, node)->faults = (struct scratch_faults){0};
    step_expect_snapshot(cluster, snapshot);
    const uint64_t installs = cluster->nodes[node].installs;
    sim_node_crash(&cluster->nodes[node]);
    sim_node_start(&cluster->nodes[node]);
    expect_cold(cluster);
    step_require(cluster, cluster->nodes[node].installs > installs, "the node has started from its snapshot");
}

/* --- Scenarios ---------------------------------------------------------------------------------------------------- */

static bool has_applied(struct sim_cluster *cluster, void *node)
{
    return step_info(cluster, *(const unsigned *)node).applied >= cluster->check.acknowledged;
}

static void rewrite_under_snapshot(struct sim_cluster *first, bool flushes)
{
    static struct step_snapshot snapshot;
    struct sharded *s = begin(first);
    unsigned node = step_follower(first);

    disk_of(first, node)->faults.delay_us = SLOW_US;
    step_configure_snapshots_of(first, node, &(struct replica_snapshot_config){.rate = 64 * KIB, .slice_bytes = KIB});
    step_begin_snapshot(first, node, &snapshot);
    expect_reading(first, node);
    if (flushes) {
        shard_step_expect(s, SOURCE, "FLUSHALL", "OK");
        expect_all(first, node, "GET", 0);
    }
    expect_all(first, step_leader(first), "SET", 2);
    sim_cluster_expect(first, has_applied, &node, 10 * SECOND, "liveness", "the node applies the writes");
    restart_from(first, node, &snapshot);
    expect_everywhere(first, 2);
    sim_knobs.tiering.most = (struct store_tier_limits){0}; /* the random clients run at the end */
}

static void tier_snapshot(struct sim_cluster *first)
{
    rewrite_under_snapshot(first, false);
}

static void tier_flush(struct sim_cluster *first)
{
    rewrite_under_snapshot(first, true);
}

static void tier_install(struct sim_cluster *first)
{
    (void)begin(first);
    const unsigned node = step_follower(first);

    install_configure(first, 0);
    disk_of(first, node)->faults.hangs = true;
    send_all(first, node, "GET", 1);
    expect_reading(first, node);
    sim_driver_hang_up(&first->drivers[node]);
    sim_cluster_isolate(first, node, true, true);
    for (unsigned version = 2; version <= 5; version++) {
        expect_all(first, step_leader(first), "SET", version);
    }
    for (unsigned i = 1; i < first->n_nodes; i++) {
        step_take_snapshot(first, (node + i) % first->n_nodes);
    }
    sim_cluster_run(first, 5 * SECOND); /* the frames that wait for the node are dropped */
    sim_net_unblock_all(&first->net);
    install_expect_installed(first, node);
    step_require(first, is_reading(first, &(unsigned){node}), "reads of the old dataset are still in flight");
    disk_of(first, node)->faults.hangs = false;
    expect_everywhere(first, 5);
}

static void tier_move(struct sim_cluster *first)
{
    struct sharded *s = begin(first);

    workload_start(s);
    for (unsigned from = SOURCE; from <= TARGET && !s->world.violated; from++) {
        struct sim_cluster *source = &s->clusters[from];
        const unsigned leader = step_leader(source);
        disk_of(source, leader)->faults.delay_us = SLOW_US;
        (void)shard_step_begin_move(s, from);
        expect_reading(source, leader);
        for (unsigned i = 0; i < 20; i++) { /* some keys have been sent, some are being read, and most are ahead */
            char line[64];
            (void)snprintf(line, sizeof line, i % 2 == 0 ? "PERSIST {m}%u" : "EXPIRE {m}%u 1000", i / 2 * 2 + from);
            (void)shard_step_ask(s, from, line);
            step_require(source, i > 0 || s->owners.shards[from].stage == STORE_MOVE_SENDING, "the move still sends");
        }
        if (from == TARGET) {
            expect_all(source, leader, "SET", 2);
        }
        shard_step_settle(s, 1 - from);
        disk_of(source, leader)->faults.delay_us = 0;
        expect_everywhere(&s->clusters[1 - from], 1 + from);
    }
}

static void tier_hung_leader(struct sim_cluster *first)
{
    (void)begin(first);
    unsigned hung = step_leader(first);
    struct scratch_disk *disk = disk_of(first, hung);
    const uint64_t n_blocking = disk->n_blocking;

    disk->faults.hangs = true;
    send_all(first, hung, "GET", 1);
    sim_cluster_expect(first, step_other_leads, &hung, 15 * SECOND, "liveness", "another voter leads");
    await_all(first);
    expect_all(first, hung, "GET", 1);
    expect_all(first, hung, "SET", 2);
    expect_all(first, hung, "GET", 2);
    step_require(first, disk->n_blocking == n_blocking, "the event loop has not waited for the disk");
    disk->faults.hangs = false;
    expect_everywhere(first, 2);
}

static void tier_damage(struct sim_cluster *first)
{
    (void)begin(first);
    for (unsigned round = 0; round < 2; round++) {
        const unsigned node = round == 0 ? step_follower(first) : step_leader(first);
        struct scratch_disk *disk = disk_of(first, node);
        const unsigned n_failures = disk->n_failures;
        *(round == 0 ? &disk->faults.damage_ppm : &disk->faults.read_error_ppm) = 1000000;
        send_all(first, node, "GET", 1);
        await_all(first);
        step_require(first, disk->n_failures == n_failures + 1, "the node fails once");
        (void)sharded_until(sharded_of(first), sharded_is_linked, NULL, "the node starts again");
        expect_everywhere(first, 1);
    }
}

const struct sim_scenario sim_scenarios_tiering[] = {
    {"tier-snapshot", "cold values are overwritten while a snapshot reads them", 3, 3, tier_snapshot},
    {"tier-flush", "FLUSHALL and new values come while a snapshot reads cold values", 3, 3, tier_flush},
    {"tier-install", "a node installs a snapshot while reads of its old dataset hang", 3, 3, tier_install},
    {"tier-move", "cold keys change while their slot moves", 3, 3, tier_move},
    {"tier-hung-leader", "the leader's scratch disk hangs, and its clients go on", 3, 3, tier_hung_leader},
    {"tier-damage", "a node whose cold values are damaged or unreadable starts again", 3, 3, tier_damage},
    {0},
};

const struct sim_scenario_options sim_scenario_options_tiering[] = {
    {"tier-snapshot", set_small_segments},
    {"tier-flush", set_small_segments},
    {"tier-install", set_options},
    {"tier-move", set_options},
    {"tier-hung-leader", set_options},
    {"tier-damage", set_options},
    {0},
};
