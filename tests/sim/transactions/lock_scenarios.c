/* Scenarios with a participant that holds a prepared batch (docs/internals/SHARDS.md, section Locked slots). */
#include "store/prepared.h"
#include "tests/sim/groups/knob_taps.h"
#include "tests/sim/transactions/steps.h"

#define WRITE_BOTH "MSET {a}k 10 {b}k 10"

static void release_after(struct sharded *s, uint64_t duration_us, struct pipeline *transaction, const char *reply)
{
    shard_step_run(s, duration_us);
    cross_step_release(s);
    cross_step_finish(transaction, reply);
}

static struct executor *executor_of(struct sharded *s, unsigned shard)
{
    return shard_step_leader(s, shard)->groups[0].executor;
}

/* Once in a scenario. The cluster owns the copy. */
static struct store *copy_of(struct sharded *s, unsigned shard)
{
    losses_begin(s);
    losses_back_up(s, shard);
    return s->losses.of[shard].backups[0];
}

static void cross_locks(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);
    struct process *leader = shard_step_leader(s, SHARD_B);
    struct pipeline transaction, writer, reader, watcher;

    cross_step_hold_committed(s, &transaction, "MSET {a}k 10 {b}k 10 {b}read 10");
    cross_step_start(&writer, leader, "INCR {b}k ; SET {B}later 1");
    cross_step_start(&reader, leader, "GET {b}read");
    cross_step_start(&watcher, leader, "WATCH {b}read ; MULTI ; INCR {B}n ; EXEC");
    shard_step_run(s, 50 * MS);
    cross_step_expect(s, SHARD_B, "SET {B}k 1 ; MGET {B}k {B}later", "1 nil");
    release_after(s, 0, &transaction, "OK");
    cross_step_finish(&writer, "OK");
    pipeline_require(&writer, 0, "11");
    cross_step_finish(&reader, "10");
    cross_step_finish(&watcher, "1");
}

static void cross_locks_search(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);
    struct pipeline transaction, query;

    cross_step_expect(s, SHARD_A, "FT.CREATE i SCHEMA n NUMERIC", "OK");
    cross_step_hold_committed(s, &transaction, "MULTI ; HSET {a}k n 1 ; HSET {b}k n 2 ; EXEC");
    cross_step_start(&query, shard_step_leader(s, SHARD_B), "FT.SEARCH i * NOCONTENT");
    release_after(s, 50 * MS, &transaction, "1 1");
    cross_step_finish(&query, "2 {a}k {b}k");
}

static void cross_locks_all_keys(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);
    struct pipeline transaction, scan, flush;

    cross_step_hold_committed(s, &transaction, "MSET {a}k 1 {b}k 1 {c}k 1");
    pipeline_connect(&scan, shard_step_leader(s, SHARD_B), true);
    pipeline_send(&scan, "KEYS *");
    pipeline_connect(&flush, shard_step_leader(s, SHARD_C), true);
    pipeline_send(&flush, "FLUSHALL");
    release_after(s, 50 * MS, &transaction, "OK");
    cross_step_finish(&scan, "{b}k");
    cross_step_finish(&flush, "OK");
    cross_step_expect(s, SHARD_C, "GET {c}k", "nil");
}

static void cross_locks_move(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);
    struct pipeline transaction;

    cross_step_hold_committed(s, &transaction, WRITE_BOTH);
    cross_step_begin_move(s, "b", SHARD_C);
    shard_step_await(s, SHARD_B, STORE_MOVE_FROZEN);
    release_after(s, 100 * MS, &transaction, "OK");
    cross_step_await_move(s, "b", SHARD_C);
    cross_step_expect(s, SHARD_C, "GET {b}k", "10");
}

/* A follower with a grant has received `prepare`, and is slow to apply it. */
static void cross_locks_follower(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);
    struct process *follower = shard_step_follower(s, SHARD_B);
    struct sim_node *node = follower->groups[0].node;
    struct pipeline transaction, reader;

    cross_step_expect(s, SHARD_B, "SET {b}k 1", "OK");
    shard_step_run(s, 200 * MS);
    shard_step_require(s, step_reads_locally(&s->clusters[SHARD_B], node->position), "the follower has a grant");
    node->config.slow_apply_ppm = 1000000;
    node->config.slow_apply_us = 3 * SECOND;
    cross_step_hold_committed(s, &transaction, WRITE_BOTH);
    cross_step_start(&reader, follower, "GET {b}k");
    shard_step_run(s, 5 * MS); /* the follower may learn only now that it can apply `prepare` */
    node->config.slow_apply_us = 0;
    release_after(s, 50 * MS, &transaction, "OK");
    cross_step_finish(&reader, "10");
}

static void expect_at(struct process *process, const char *lines, const char *reply)
{
    struct pipeline p;

    cross_step_start(&p, process, lines);
    cross_step_finish(&p, reply);
}

static void cross_locks_stale(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);
    struct process *nodes[] = {shard_step_leader(s, SHARD_B), shard_step_follower(s, SHARD_B)};
    struct pipeline transaction;

    cross_step_expect(s, SHARD_B, "MSET {b}k 1 {B}k 1", "OK");
    shard_step_run(s, 200 * MS);
    cross_step_hold_committed(s, &transaction, WRITE_BOTH);
    cross_step_finish(&transaction, "OK");
    shard_step_run(s, 300 * MS);
    for (unsigned i = 0; i < 2; i++) {
        expect_at(nodes[i], "READMODE stale 250 ; GET {b}k", "TRYAGAIN");
        expect_at(nodes[i], "READMODE stale 250 ; GET {B}k", "1");
        expect_at(nodes[i], "READMODE stale 5000 ; GET {b}k", "1");
    }
    expect_at(nodes[0], "READMODE stale 250 ; SET {B}k 2 ; GET {b}k", "TRYAGAIN");
    shard_step_crash(s, nodes[1]);
    shard_step_run(s, 900 * MS);
    expect_at(nodes[1], "READMODE stale 1000 ; GET {b}k", "TRYAGAIN");
    cross_step_release(s);
}

/* Each cache is flushed once, and again only after it has read a locked key. */
static void cross_locks_caches(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);
    struct pipeline transaction, near, routed;

    cross_step_start(&near, shard_step_leader(s, SHARD_B), "HELLO 3 ; CLIENT TRACKING on ; GET {b}k");
    pipeline_connect(&routed, shard_step_leader(s, SHARD_B), true);
    cross_step_send(&routed, "HELLO 3 ; CLIENT TRACKING on ; GET {b}k");
    pipeline_wait(&near);
    pipeline_wait(&routed);
    pipeline_expect_push(&near);
    pipeline_expect_push(&routed);
    cross_step_hold_committed(s, &transaction, WRITE_BOTH);
    cross_step_finish(&near, "invalidate nil");
    cross_step_send(&routed, "GET {B}k");
    shard_step_run(s, 1100 * MS);
    cross_step_send(&routed, "READMODE stale 60000 ; GET {b}k");
    pipeline_expect_push(&routed);
    cross_step_finish(&routed, "invalidate nil");
    pipeline_require(&routed, 3, "invalidate nil");
    release_after(s, 0, &transaction, "OK");
}

/* The key's deadline passes between the trial and `finish`. */
static void cross_locks_time(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);
    struct pipeline transaction;

    cross_step_expect(s, SHARD_B, "SET {b}k kept PX 300", "OK");
    cross_step_hold_committed(s, &transaction, "MULTI ; SET {a}k 1 ; PERSIST {b}k ; EXEC");
    release_after(s, 400 * MS, &transaction, "OK 1");
    cross_step_expect(s, SHARD_B, "GET {b}k", "kept");
}

static void cross_locks_memory(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);
    struct pipeline transaction;

    knob_pin_maxmemory(executor_of(s, SHARD_B), 100000, 1000, STORE_NOEVICTION);
    cross_step_hold_committed(s, &transaction, "MULTI ; SET {a}k 1 ; SETRANGE {b}k 59999 x ; EXEC");
    cross_step_expect(s, SHARD_B, "SETRANGE {B}k 59999 x", "OOM");
    release_after(s, 0, &transaction, "OK 60000");
    cross_step_expect(s, SHARD_B, "STRLEN {b}k ; SETRANGE {B}k 9999 x", "10000");
}

/* The stores stand for the files of one instant. */
static void cross_locks_backup(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);
    struct pipeline transaction;

    cross_step_hold_committed(s, &transaction, WRITE_BOTH);
    struct store *file = copy_of(s, SHARD_B);
    const struct store_prepared *batch = store_prepared(file);
    const unsigned source = batch != NULL ? store_batch_source(batch->id) : 0;
    const struct store_batch_id committed = store_committed(sharded_store(s, SHARD_A), source, SHARD_B).id;
    store_prepared_resolve(file, source, batch != NULL && store_batch_id_compare(batch->id, committed) == 0);
    shard_step_require(s, store_key_revision(file, arg_of("{b}k")) != 0, "a restore has all of the transaction");
    release_after(s, 0, &transaction, "OK");
}

/* A second `prepare` of a committed batch reaches the log after its `finish`. */
static void cross_prepare_repeated(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);
    struct pipeline transaction;
    struct store_batch_op step;

    cross_step_hold_committed(s, &transaction, "MULTI ; INCR {a}k ; INCR {b}k ; EXEC");
    const struct store_prepared *batch = store_prepared(copy_of(s, SHARD_B));
    shard_step_require(s, batch != NULL, "the participant has prepared");
    release_after(s, 0, &transaction, "1 1");
    cross_step_expect(s, SHARD_B, "GET {b}k", "1");
    if (batch != NULL) {
        store_batch_op_prepare(&step, batch);
        (void)executor_command(executor_of(s, SHARD_B), step.request.argv, step.request.argc, EXECUTOR_DROP);
    }
    shard_step_run(s, 100 * MS);
    cross_step_expect(s, SHARD_B, "GET {b}k", "1");
}

static bool has_finished(struct sharded *s, void *unused)
{
    (void)unused;
    return store_prepared(sharded_store(s, SHARD_C)) == NULL;
}

/* The first shard begins again without data. One participant has got the outcome. */
static void cross_recover_coordinator(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);
    struct pipeline transaction;

    losses_begin(s);
    shard_step_crash(s, shard_step_leader(s, SHARD_A)); /* its term gets ahead of its successor's */
    (void)sharded_until(s, sharded_is_linked, NULL, "all nodes know all leaders");
    cross_step_hold_committed(s, &transaction, "MSET {a}k 1 {b}k 1 {c}k 1");
    cross_step_finish(&transaction, "OK");
    faults_cut(s, SHARD_A, SHARD_C, false);
    (void)sharded_until(s, has_finished, NULL, "one participant finishes");
    losses_inflict(s, SHARD_A, LOSS_EMPTY, 50 * MS);
    shard_step_run(s, 20 * MS);
    cross_step_release(s);
    losses_await(s);
    cross_step_expect(s, SHARD_B, "MULTI ; INCR {b}k ; INCR {c}k ; EXEC", "2 2");
}

static void cross_recover_participant(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);
    struct pipeline transaction;

    losses_begin(s);
    cross_step_hold_committed(s, &transaction, WRITE_BOTH);
    losses_inflict(s, SHARD_B, LOSS_SURVIVOR, 50 * MS);
    release_after(s, 0, &transaction, "OK");
    losses_await(s);
    cross_step_expect(s, SHARD_B, "MULTI ; INCR {a}k ; INCR {b}k ; EXEC", "11 11");
}

const struct sim_scenario sim_scenarios_cross_locks[] = {
    SIM_BOTH_BATCHES("cross-locks", "reads, writes and WATCH wait for a locked slot, and other slots don't", 1, 2,
                     cross_locks),
    {"cross-locks-search", "a query waits for a prepared batch", 1, 2, cross_locks_search},
    {"cross-locks-all-keys", "a scan and a flush meet a prepared batch", 1, 2, cross_locks_all_keys},
    {"cross-locks-move", "a locked slot moves", 1, 2, cross_locks_move},
    {"cross-locks-follower", "a follower with a grant has not applied `prepare`", 3, 6, cross_locks_follower},
    {"cross-locks-stale", "a slot is locked for longer than the bound of a stale read", 3, 6, cross_locks_stale},
    {"cross-locks-caches", "clients cache a key whose slot stays locked", 1, 2, cross_locks_caches},
    {"cross-locks-time", "a locked key's deadline passes", 1, 2, cross_locks_time},
    {"cross-locks-memory", "a write wants the memory of a prepared batch", 1, 2, cross_locks_memory},
    SIM_BOTH_BATCHES("cross-locks-backup", "a backup is taken between commit and `finish`", 1, 2, cross_locks_backup),
    SIM_BOTH_BATCHES("cross-prepare-repeated", "a batch is logged again after its `finish`", 1, 2,
                     cross_prepare_repeated),
    SIM_BOTH_BATCHES("cross-recover-coordinator", "the first shard is lost while a batch is prepared", 1, 2,
                     cross_recover_coordinator),
    SIM_BOTH_BATCHES("cross-recover-participant", "a shard is lost with a prepared batch", 1, 2,
                     cross_recover_participant),
    {0},
};
