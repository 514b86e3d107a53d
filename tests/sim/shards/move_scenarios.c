/* Scenarios in which something fails during a move of slots (docs/internals/SHARDS.md, section What could go wrong). */
#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/levels.h"
#include "cmd/lockstepd/control/move/move.h"
#include "cmd/lockstepd/control/services.h"
#include "cmd/lockstepd/session/sessions.h"
#include "store/migration.h"
#include "tests/sim/groups/knob_taps.h"
#include "tests/sim/shards/steps.h"

static struct sharded *begin_with_key(struct sim_cluster *first)
{
    struct sharded *s = shard_step_begin(first);

    shard_step_expect(s, SOURCE, "SET {m}key a", "OK");
    return s;
}

static void move_and_read(struct sharded *s, const char *value)
{
    shard_step_move(s, SOURCE);
    shard_step_expect(s, TARGET, "GET {m}key", value);
}

/* Slots go back and forth under the random clients, and no move may be aborted. */
static void shards_busy(struct sim_cluster *first)
{
    struct sharded *s = shard_step_begin(first);

    s->workload.think_us = 2 * MS;
    s->workload.growths = 40;
    listeners_start(s);
    workload_start(s);
    for (unsigned i = 0; i < 6 && !s->world.violated; i++) {
        shard_step_run(s, 30 * MS);
        shard_step_move(s, i % 2);
    }
}

static bool has_one_shard(struct sharded *s, void *unused)
{
    (void)unused;
    return !store_is_sharded(sharded_store(s, SOURCE));
}

static bool has_half(struct sharded *s, void *unused)
{
    unsigned n = 0;

    (void)unused;
    for (unsigned i = 0; i < s->tags.n; i++) {
        n += s->owners.of[0][s->tags.of[i].slot] == TARGET;
    }
    return n >= 2;
}

/* The balancer gives the second shard its share, and takes it back, under the random clients. The leader that runs it
 * crashes meanwhile. */
static void shards_remove(struct sim_cluster *first)
{
    struct sharded *s = shard_step_begin(first);

    workload_start(s);
    shard_step_run(s, 200 * MS);
    (void)shard_step_ask(s, SOURCE, "LOCKSTEP SHARD REBALANCE");
    (void)sharded_until(s, has_half, NULL, "the second shard gets slots");
    for (unsigned i = 0; strcmp(shard_step_ask(s, SOURCE, "LOCKSTEP SHARD REMOVE shard1"), "OK") != 0 && i < 100; i++) {
        shard_step_run(s, 100 * MS); /* until the rebalancing has ended */
    }
    shard_step_await(s, TARGET, STORE_MOVE_FROZEN);
    shard_step_crash(s, shard_step_leader(s, SOURCE));
    (void)sharded_until(s, has_one_shard, NULL, "the second shard is retired");
    shard_step_run(s, 200 * MS);
}

/* --- Leaders fail ------------------------------------------------------------------------------------------------- */

static void shards_source_crash(struct sim_cluster *first)
{
    struct sharded *s = begin_with_key(first);

    shard_step_fill(s, 3);
    (void)shard_step_begin_move(s, SOURCE);
    shard_step_await(s, TARGET, STORE_MOVE_EXPECTED);
    shard_step_crash(s, shard_step_leader(s, SOURCE));
    shard_step_settle(s, SOURCE);
    move_and_read(s, "a");
}

static bool has_batches(struct sharded *s, void *unused)
{
    (void)unused;
    return shard_step_move_of(s, TARGET)->stage != STORE_MOVE_NONE && shard_step_move_of(s, TARGET)->batches > 0;
}

static void shards_target_crash(struct sim_cluster *first)
{
    struct sharded *s = begin_with_key(first);

    shard_step_fill(s, 20);
    const uint64_t epoch = shard_step_begin_move(s, SOURCE);
    (void)sharded_until(s, has_batches, NULL, "a batch arrives");
    for (unsigned i = 0; i < s->n_nodes; i++) {
        sim_node_crash(&s->clusters[TARGET].nodes[i]);
    }
    shard_step_await(s, SOURCE, STORE_MOVE_NONE);
    sim_cluster_start_all(&s->clusters[TARGET]);
    shard_step_settle(s, SOURCE);
    shard_step_require(
        s, !shard_step_inject(s, TARGET, NULL, "lockstep.slots expect 0 %" PRIu64 " %u 1 1", epoch, key_slot("m", 1)),
        "a late `expect` is refused");
    move_and_read(s, "a");
}

static void shards_target_failover(struct sim_cluster *first)
{
    struct sharded *s = begin_with_key(first);

    shard_step_fill(s, 100);
    (void)shard_step_begin_move(s, SOURCE);
    (void)sharded_until(s, has_batches, NULL, "a batch arrives");
    shard_step_crash(s, shard_step_leader(s, TARGET));
    shard_step_expect(s, SOURCE, "SET {m}key b", "OK");
    shard_step_settle(s, TARGET);
    shard_step_expect(s, TARGET, "GET {m}key", "b");
}

/* Nothing reaches the target from `freeze` on. */
static void shards_target_silent(struct sim_cluster *first)
{
    struct sharded *s = begin_with_key(first);
    const uint64_t epoch = shard_step_begin_move(s, SOURCE);

    shard_step_await(s, SOURCE, STORE_MOVE_FROZEN);
    shard_step_cut(s, true);
    (void)shard_step_inject(s, SOURCE, NULL, "SET {m}key frozen");
    shard_step_run(s, 3 * first->election_timeout_us);
    shard_step_require(s, shard_step_move_of(s, SOURCE)->stage == STORE_MOVE_ABORTED, "the deadline aborts the move");
    shard_step_require(s, !shard_step_inject(s, SOURCE, NULL, "lockstep.slots give %" PRIu64, epoch),
                       "a late `give` is refused");
    shard_step_expect(s, SOURCE, "APPEND {m}key b", "2");
    shard_step_cut(s, false);
    shard_step_settle(s, SOURCE);
    move_and_read(s, "ab");
}

/* The source forgets the move while the target is down. Back again, the target finds that out by itself. */
static void shards_target_down(struct sim_cluster *first)
{
    struct sharded *s = begin_with_key(first);

    for (enum store_move_stage stage = STORE_MOVE_EXPECTED; stage <= STORE_MOVE_READY; stage++) {
        (void)shard_step_begin_move(s, SOURCE);
        shard_step_await(s, TARGET, stage);
        shard_step_cut(s, true);
        for (unsigned i = 0; i < s->n_nodes; i++) {
            sim_node_crash(&s->clusters[TARGET].nodes[i]);
        }
        shard_step_await(s, SOURCE, STORE_MOVE_NONE);
        shard_step_cut(s, false);
        sim_cluster_start_all(&s->clusters[TARGET]);
        shard_step_settle(s, SOURCE);
    }
    move_and_read(s, "a");
}

/* The whole source is down while the target is ready. A client with a newer map asks the target meanwhile. */
static void shards_source_down(struct sim_cluster *first)
{
    struct sharded *s = begin_with_key(first);
    struct pipeline p;

    (void)shard_step_begin_move(s, SOURCE);
    shard_step_await(s, TARGET, STORE_MOVE_READY);
    for (unsigned i = 0; i < s->n_nodes; i++) {
        sim_node_crash(&first->nodes[i]);
    }
    pipeline_connect(&p, shard_step_leader(s, TARGET), true);
    pipeline_send(&p, "GET {m}key");
    shard_step_run(s, 100 * MS);
    shard_step_require(s, p.n_replies == 0, "a target that is ready holds requests");
    shard_step_run(s, 2 * SECOND);
    shard_step_require(s, shard_step_move_of(s, TARGET)->stage == STORE_MOVE_READY, "the target does not decide alone");
    sim_cluster_start_all(first);
    shard_step_settle(s, SOURCE);
    pipeline_finish(&p);
    shard_step_require(s, strncmp(p.replies[0], "MOVED ", 6) == 0 || strncmp(p.replies[0], "TRYAGAIN ", 9) == 0,
                       "the held request is not executed");
    move_and_read(s, "a");
}

/* Both leaders fail right after `give`, and their successors can't reach each other for long. */
static void shards_given_crash(struct sim_cluster *first)
{
    struct sharded *s = begin_with_key(first);

    (void)shard_step_begin_move(s, SOURCE);
    shard_step_await(s, SOURCE, STORE_MOVE_GIVEN);
    shard_step_cut(s, true);
    shard_step_crash(s, shard_step_leader(s, SOURCE));
    shard_step_crash(s, shard_step_leader(s, TARGET));
    shard_step_run(s, 5 * SECOND);
    shard_step_cut(s, false);
    shard_step_settle(s, TARGET);
    shard_step_expect(s, TARGET, "GET {m}key", "a");
}

/* --- Batches ------------------------------------------------------------------------------------------------------ */

/* One batch with the keys of the move as they are now; to be freed. */
static struct iovec encode_keys(struct store *store)
{
    struct store_migration *migration = store_migration_begin(store);
    struct store_migration_progress progress;

    assert(migration != NULL);
    do {
        store_migration_step(migration, 32 * KIB);
        store_migration_progress(migration, &progress);
    } while (!progress.has_walked || progress.backlog_bytes > 0);
    const struct iovec batch = store_migration_batch(migration);
    const struct iovec copy = {malloc(batch.iov_len), batch.iov_len};
    assert(copy.iov_base != NULL);
    memcpy(copy.iov_base, batch.iov_base, batch.iov_len);
    store_migration_end(migration);
    return copy;
}

/* The target gets an old first batch, and takes the real one for a repetition. So it lacks a change. */
static void shards_lost_change(struct sim_cluster *first)
{
    struct sharded *s = begin_with_key(first);

    s->owners.expects_difference = true;
    faults_cut(s, TARGET, SOURCE, true);
    const uint64_t epoch = shard_step_begin_move(s, SOURCE);
    shard_step_await(s, TARGET, STORE_MOVE_EXPECTED);
    if (s->world.violated) {
        return;
    }
    const struct iovec batch = encode_keys(sharded_store(s, SOURCE));
    shard_step_require(s, !shard_step_inject(s, TARGET, &batch, "lockstep.arrive 0 %" PRIu64 " 2", epoch),
                       "a batch that overtakes another one is refused");
    shard_step_require(s, shard_step_inject(s, TARGET, &batch, "lockstep.arrive 0 %" PRIu64 " 1", epoch),
                       "the first batch is applied");
    free(batch.iov_base);
    shard_step_expect(s, SOURCE, "SET {m}key b", "OK");
    faults_cut(s, TARGET, SOURCE, false);
    shard_step_settle(s, SOURCE);
    move_and_read(s, "b");
}

static bool has_keys(struct sharded *s, void *unused)
{
    struct store_slot facts;

    (void)unused;
    store_slot(sharded_store(s, TARGET), key_slot("m", 1), &facts);
    return facts.keys > 0;
}

/* A move is cancelled, and the next one is expected before the target has dropped the keys of the first. */
static void shards_leftovers(struct sim_cluster *first)
{
    struct sharded *s = begin_with_key(first);

    shard_step_fill(s, 30);
    const uint64_t epoch = shard_step_begin_move(s, SOURCE);
    (void)sharded_until(s, has_keys, NULL, "keys arrive");
    shard_step_cut(s, true);
    const bool is_expected = shard_step_inject(
        s, TARGET, NULL, "lockstep.slots cancel 0 %" PRIu64 " ; lockstep.slots expect 0 %" PRIu64 " %u 1 1", epoch,
        epoch + 1, key_slot("m", 1));
    shard_step_require(s, !is_expected, "slots with old keys are not expected");
    shard_step_cut(s, false);
    shard_step_settle(s, SOURCE);
    move_and_read(s, "a");
}

/* The walk has ended, but the source waits for the target. A key changes meanwhile. */
static void shards_late_change(struct sim_cluster *first)
{
    struct sharded *s = begin_with_key(first);

    shard_step_fill(s, 30);
    (void)shard_step_begin_move(s, SOURCE);
    (void)sharded_until(s, has_batches, NULL, "a batch arrives");
    faults_cut(s, TARGET, SOURCE, true);
    shard_step_run(s, 100 * MS);
    shard_step_require(s, shard_step_move_of(s, SOURCE)->stage == STORE_MOVE_SENDING, "the source waits");
    shard_step_expect(s, SOURCE, "SET {m}key b", "OK");
    shard_step_expect(s, SOURCE, "APPEND {m}large0 b", "20001");
    shard_step_expect(s, SOURCE, "DEL {m}large1", "1");
    faults_cut(s, TARGET, SOURCE, false);
    shard_step_settle(s, TARGET);
    shard_step_expect(s, TARGET, "GET {m}key", "b");
}

static void limit_memory(struct sharded *s, unsigned shard, uint64_t bytes)
{
    for (unsigned i = 0; i < s->n_nodes; i++) {
        knob_pin_maxmemory(s->processes[shard * s->n_nodes + i].groups[0].executor, bytes, bytes / 4, STORE_NOEVICTION);
    }
}

/* `expect` reserves nothing, so the target may run out of memory when it has some of the keys. */
static void shards_target_full(struct sim_cluster *first)
{
    struct sharded *s = begin_with_key(first);

    shard_step_expect(s, TARGET, "SET {t}key b", "OK");
    shard_step_fill(s, 40);
    (void)shard_step_begin_move(s, SOURCE);
    (void)sharded_until(s, has_batches, NULL, "the target gets a batch");
    limit_memory(s, TARGET, 1);
    shard_step_settle(s, SOURCE);
    const char *why = mover_stats(shard_step_leader(s, SOURCE)->sessions->services->control->movers[0])->aborted_why;
    shard_step_require(s, strstr(why, "OOM ") != NULL, "the source says that the target is full");
    shard_step_expect(s, SOURCE, "STRLEN {m}large0", "20000");
    shard_step_expect(s, TARGET, "GET {t}key", "b");
    limit_memory(s, TARGET, 0);
    move_and_read(s, "a");
    shard_step_expect(s, TARGET, "STRLEN {m}large39", "20000");
}

static void with_older_target(struct sim_cluster *cluster)
{
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        cluster->nodes[i].config.replica.feature_level_max = cluster->options.shard == TARGET ? LEVEL_TERMS - 1 : 0;
    }
}

static bool raises_level(struct sharded *s, void *unused)
{
    (void)unused;
    return sim_node_upgrade(shard_step_leader(s, TARGET)->groups[0].node, LEVEL_TERMS) == REPLICA_OK;
}

/* The first ledger is opened when the move has begun. The target's version could not read it. */
static void shards_target_older(struct sim_cluster *first)
{
    struct sharded *s = begin_with_key(first);

    shard_step_fill(s, 100);
    (void)shard_step_begin_move(s, SOURCE);
    (void)sharded_until(s, has_batches, NULL, "the target gets a batch");
    shard_step_expect(s, SOURCE, "LEDGER.OPEN {m}books bank NOFLOOR", "1");
    shard_step_settle(s, SOURCE);
    const char *why = mover_stats(shard_step_leader(s, SOURCE)->sessions->services->control->movers[0])->aborted_why;
    shard_step_require(s, strstr(why, "lower feature level") != NULL, "the source says that the target is behind");
    for (unsigned i = 0; i < s->n_nodes; i++) {
        struct process *process = &s->processes[TARGET * s->n_nodes + i];

        process->groups[0].node->config.replica.feature_level_max = 0;
        shard_step_crash(s, process);
    }
    (void)sharded_until(s, raises_level, NULL, "the target raises its level");
    shard_step_settle(s, SOURCE);
    move_and_read(s, "a");
    shard_step_expect(s, TARGET, "EXISTS {m}books", "1");
}

static void limit_rate(struct sharded *s, uint64_t rate)
{
    char line[64];

    (void)snprintf(line, sizeof line, "CONFIG SET shard-move-rate %llu", (unsigned long long)rate);
    shard_step_expect(s, 0, line, "OK");
}

/* A new rate also ends the wait that the old one has caused. */
static void shards_rate(struct sim_cluster *first)
{
    struct sharded *s = begin_with_key(first);

    shard_step_fill(s, 40);
    limit_rate(s, 1);
    (void)shard_step_begin_move(s, SOURCE);
    shard_step_run(s, 1000 * MS);
    shard_step_expect(s, SOURCE, "SET {m}key b", "OK");
    limit_rate(s, 1000000);
    shard_step_run(s, 500 * MS);
    shard_step_require(s, shard_step_move_of(s, SOURCE)->stage == STORE_MOVE_SENDING, "800 KB take over 0.5 s");
    shard_step_settle(s, TARGET);
    shard_step_expect(s, TARGET, "GET {m}key", "b");
}

/* --- A slow target ------------------------------------------------------------------------------------------------ */

static void slow_down_target(struct sharded *s, uint64_t latency_us)
{
    for (unsigned i = 0; i < s->n_shards * s->n_nodes; i++) {
        struct sim_node *node = s->processes[i].groups[0].node;
        if (node->config.shard == TARGET) {
            node->disk.latency_us = node->disk.latency_max_us = latency_us;
        }
    }
}

/* Each write to the target's disks takes longer than an election timeout, and 800 KB are rewritten all the time. */
static void shards_target_slow(struct sim_cluster *first)
{
    struct sharded *s = begin_with_key(first);
    const uint64_t timeout_us = first->election_timeout_us;
    char line[64];

    shard_step_fill(s, 40);
    slow_down_target(s, timeout_us * 5 / 4);
    (void)shard_step_begin_move(s, SOURCE);
    const uint64_t until_us = s->world.now_us + 300 * timeout_us;
    for (unsigned i = 0; shard_step_move_of(s, SOURCE)->stage == STORE_MOVE_SENDING && !s->world.violated; i++) {
        const uint64_t asked_us = s->world.now_us;
        (void)snprintf(line, sizeof line, "SETRANGE {m}large%u 0 %u", i % 40, i);
        (void)shard_step_ask(s, SOURCE, line);
        shard_step_require(s, s->world.now_us - asked_us < 12 * timeout_us, "no write waits for long");
        shard_step_require(s, s->world.now_us < until_us, "the move catches up with the writer");
    }
    shard_step_settle(s, TARGET);
    shard_step_expect(s, TARGET, "GET {m}key", "a");
}

/* --- Clocks ------------------------------------------------------------------------------------------------------- */

/* Cluster time follows the wall clocks at once only after a restart. */
static struct sharded *begin_with_lead(struct sim_cluster *first, unsigned shard, int64_t lead_ms)
{
    struct sharded *s = begin_with_key(first);

    for (unsigned i = 0; i < s->n_shards * s->n_nodes; i++) {
        struct sim_node *node = s->processes[i].groups[0].node;
        node->clock.wall_off_ms = node->config.shard == shard ? lead_ms : 0;
        shard_step_crash(s, &s->processes[i]);
    }
    shard_step_settle(s, SOURCE);
    return s;
}

/* The checks of contents.h compare the times. */
static void shards_clock_behind(struct sim_cluster *first)
{
    move_and_read(begin_with_lead(first, SOURCE, 70), "a");
}

static void shards_clock_ahead(struct sim_cluster *first)
{
    struct sharded *s = begin_with_lead(first, TARGET, 200);

    (void)shard_step_begin_move(s, SOURCE);
    shard_step_settle(s, SOURCE);
}

/* If the source followed the wrong clock, it would lose 1 % of the time, and moves would be refused. */
static void shards_clock_wrong(struct sim_cluster *first)
{
    struct sharded *s = begin_with_key(first);
    const unsigned leader = shard_step_leader(s, SOURCE)->position;

    (void)sim_clock_set_rate(&first->nodes[leader].clock, &s->world, 0);
    sim_env_clock_changed(&first->nodes[leader].env);
    sim_node_crash(&first->nodes[(leader + 1) % 3]);
    first->nodes[(leader + 2) % 3].clock.wall_off_ms = -86400000;
    s->world.time_may_lag = true;
    shard_step_run(s, 30 * SECOND);
    sim_node_start(&first->nodes[(leader + 1) % 3]);
    shard_step_settle(s, SOURCE);
    move_and_read(s, "a");
}

const struct sim_scenario sim_scenarios_shard_moves[] = {
    {"shards-busy", "slots go back and forth under load, and no move is aborted", 3, 3, shards_busy},
    {"shards-remove", "the balancer fills a shard, empties it and retires it, under load", 3, 3, shards_remove},
    {"shards-source-crash", "the leader of the source crashes during the walk", 3, 3, shards_source_crash},
    {"shards-target-crash", "the whole target crashes between two batches", 3, 3, shards_target_crash},
    {"shards-target-failover", "a move goes on with the target's next leader", 3, 3, shards_target_failover},
    {"shards-target-silent", "the target is cut off while the slots are frozen", 3, 3, shards_target_silent},
    {"shards-target-slow", "a move to a target with slow disks ends, and is not aborted", 3, 3, shards_target_slow},
    {"shards-target-down", "the source ends an aborted move without its target", 3, 3, shards_target_down},
    {"shards-source-down", "the source is down while the target is ready", 3, 3, shards_source_down},
    {"shards-given-crash", "both leaders crash after the slots were given", 3, 3, shards_given_crash},
    {"shards-lost-change", "batches come in the wrong order, and the target lacks a change", 3, 3, shards_lost_change},
    {"shards-leftovers", "a move is expected while keys of an aborted one are left", 3, 3, shards_leftovers},
    {"shards-late-change", "keys change after the walk has passed them", 3, 3, shards_late_change},
    {"shards-target-full", "the target runs out of memory between two batches", 3, 3, shards_target_full},
    {"shards-target-older", "a ledger moves only after its target is upgraded", 3, 3, shards_target_older},
    {"shards-rate", "a move keeps to shard-move-rate, which changes meanwhile", 3, 3, shards_rate},
    {"shards-clock-behind", "the clock of the target is 70 ms behind", 3, 3, shards_clock_behind},
    {"shards-clock-ahead", "the clock of the target is 200 ms ahead, and no slot moves", 3, 3, shards_clock_ahead},
    {"shards-clock-wrong", "a node of the source is down, and another's clock is a day behind", 3, 3,
     shards_clock_wrong},
    {0},
};

const struct sim_scenario_options sim_scenario_options_moves[] = {
    {"shards-target-older", with_older_target},
    {0},
};
