/* Scenarios of how work across shards spares other clients (docs/internals/TRANSACTIONS.md). */
#include "store/prepared.h"
#include "tests/sim/sim_scenario.h"
#include "tests/sim/transactions/steps.h"
#include "tests/sim/transactions/traps.h"

#define READ_TWO "EVAL_RO return{redis.call('EXISTS',KEYS[1]),redis.call('EXISTS',KEYS[2])} 2 "

static void start_at(struct sharded *s, struct pipeline *p, unsigned shard, const char *lines)
{
    cross_step_start(p, shard_step_leader(s, shard), lines);
}

static void cross_behind_prepare(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);
    struct pipeline both, same, reader, other;

    cross_step_slow_down(s, SHARD_B);
    start_at(s, &both, SHARD_A, "MSET {a}k 10 {b}k 10");
    cross_step_await_proposal(s, SHARD_B);
    start_at(s, &same, SHARD_B, "INCR {b}k ; INCR {B}n");
    start_at(s, &reader, SHARD_B, "INCR {B}r ; EXISTS {b}k ; INCR {B}r");
    start_at(s, &other, SHARD_B, "INCR {B}k");
    cross_step_await_proposal(s, SHARD_B);
    shard_step_require(s, store_prepared(sharded_store(s, SHARD_B)) == NULL, "other slots don't wait for `prepare`");
    cross_step_finish(&other, "1");
    cross_step_finish(&both, "OK");
    cross_step_finish(&same, "1");
    pipeline_require(&same, 0, "11");
    cross_step_finish(&reader, "2");
    pipeline_require(&reader, 1, "1");
}

/* --- Batches that only read --------------------------------------------------------------------------------------- */

static bool ends_with_one_lock(struct sharded *s, void *arg)
{
    const struct pipeline *p = arg;

    shard_step_require(s, store_locked_slots(sharded_store(s, SHARD_B)) <= 1, "a read of all keys locks no slot");
    return p->n_replies == p->n_sent;
}

static void cross_reader_locks_nothing(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);
    struct trap vote = {.participant = SHARD_B, .kind = TXN_VOTE};
    struct pipeline p;

    start_at(s, &p, SHARD_A,
             "MSET {a}0 1 {b}0 1 ; MSET {a}1 1 {b}1 1 ; MULTI ; DBSIZE ; EXEC ; MSET {a}2 1 {b}2 1 ; MULTI ; GET {b}2 "
             "; DBSIZE ; EXEC");
    (void)sharded_until(s, ends_with_one_lock, &p, "the pipeline ends");
    cross_step_finish(&p, "1 6");
    pipeline_require(&p, 4, "4");

    trap_set(s, &vote);
    start_at(s, &p, SHARD_A, "MULTI ; DBSIZE ; EXEC");
    trap_await(s, &vote);
    traps_remove(s);
    sim_node_crash(shard_step_leader(s, SHARD_A)->groups[0].node);
    cross_step_expect(s, SHARD_B, "INCR {b}1", "2");
    pipeline_finish(&p);
}

/* Nothing tells an isolated leader whether it has been replaced yet. */
static void cross_reader_deposed(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);
    unsigned old = shard_step_leader(s, SHARD_B)->position;
    struct pipeline p;

    sim_cluster_isolate(&s->clusters[SHARD_B], old, true, true);
    start_at(s, &p, SHARD_A, READ_TWO "{b}k {c}k");
    shard_step_run(s, 200 * MS);
    shard_step_require(s, p.n_replies == 0, "a read waits for the quorum of each participant");
    sim_cluster_expect(&s->clusters[SHARD_B], step_other_leads, &old, 5 * SECOND, "liveness", "another node leads");
    cross_step_finish(&p, "0 0");
}

/* Returns while the write is in flight, and after more time than the shards' clocks have drifted apart. */
static void start_slow_write(struct sharded *s, struct pipeline *p, unsigned shard, const char *line)
{
    struct sim_disk *disk = &shard_step_leader(s, shard)->groups[0].node->disk;

    disk->latency_us = 1000 * SECOND;
    disk->latency_max_us = 80 * MS;
    start_at(s, p, shard, line);
    shard_step_run(s, 60 * MS);
}

/* The key's deadline passes while its write is in flight, so no tick comes before the trial. The batch has missed the
 * write at SHARD_C, so whoever reads after that write must find the key expired, too. */
static void expire_before_read(struct sharded *s, unsigned shard, const char *const lines[3])
{
    struct trap release = {.participant = SHARD_B, .kind = TXN_RELEASE};
    struct pipeline write, read;

    start_slow_write(s, &write, shard, lines[0]);
    trap_set(s, &release);
    start_at(s, &read, SHARD_A, lines[1]);
    trap_await(s, &release);
    traps_remove(s);
    cross_step_expect(s, SHARD_C, "SET {c}k 1", "OK");
    cross_step_expect(s, shard, lines[2], "0");
    trap_deliver(s, &release);
    cross_step_finish(&write, "OK");
    cross_step_finish(&read, "0 0");
    cross_step_expect(s, SHARD_C, "DEL {c}k", "1");
}

static void cross_reader_expiry(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);

    expire_before_read(s, SHARD_B, (const char *[]){"SET {b}k 1 PX 5", READ_TWO "{b}k {c}k", "EXISTS {b}k"});
    expire_before_read(s, SHARD_A,
                       (const char *[]){"SET {a}k 1 PX 5", "MULTI ; EVAL_RO return`0 0 ; EXISTS {a}k {b}k {c}k ; EXEC",
                                        "EXISTS {a}k"});
}

static void cross_reader_variables(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);
    struct pipeline write;

    cross_step_expect(
        s, SHARD_A,
        "FUNCTION LOAD "
        "#!lua`name=l\nlocal`n=0`redis.register_function('f',function(_,a)n=n+1`redis.call(unpack(a))return`n`end)",
        "l");
    cross_step_expect(s, SHARD_A, "MSET {a}0 1 {b}0 1 ; MSET {a}1 1 {b}1 1 ; FCALL f 2 {a} {b} DBSIZE", "1");
    start_slow_write(s, &write, SHARD_B, "SET {b}k 1 PX 5");
    cross_step_expect(s, SHARD_A, "FCALL f 2 {a} {b} GET {b}k", "2");
    cross_step_finish(&write, "OK");
}

/* --- Long scripts ------------------------------------------------------------------------------------------------- */

#define LONG_SCRIPT "EVAL for`i=1,60`do`redis.call('INCR','{b}k')end`return`1 "
#define LONG_SCRIPTS 6u

static void move_beside(struct sharded *s, const char *script, unsigned target)
{
    struct pipeline p;

    pipeline_connect(&p, shard_step_leader(s, SHARD_A), false);
    while (p.n_sent < LONG_SCRIPTS) {
        cross_step_send(&p, script);
    }
    shard_step_run(s, 100 * MS);
    cross_step_begin_move(s, "{B}", target);
    while (!s->world.violated && p.n_replies < LONG_SCRIPTS - 2) {
        shard_step_run(s, 100 * MS);
    }
    shard_step_require(s, sharded_store_of(s, "{B}") == sharded_store(s, target), "a slot moves between long scripts");
    cross_step_finish(&p, "1");
}

static void cross_rest(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);
    struct pipeline p;

    s->network.delay_us = 10 * MS;
    move_beside(s, LONG_SCRIPT "2 {a}k {b}k", SHARD_C);
    move_beside(s, LONG_SCRIPT "1 {a}k", SHARD_B);
    shard_step_expect(s, SHARD_A, "CONFIG SET cross-shard-script-timeout-ms 100", "OK");
    cross_step_expect(s, SHARD_A, LONG_SCRIPT "0", "ERR");
    shard_step_run(s, 2 * SECOND);
    start_at(s, &p, SHARD_A, LONG_SCRIPT "0");
    shard_step_run(s, 50 * MS);
    shard_step_expect(s, SHARD_A, "CONFIG RESETSTAT", "OK");
    cross_step_finish(&p, "ERR");
    cross_step_expect(s, SHARD_B, "GET {b}k", "720");
    s->network.delay_us = 150;
}

/* True if a second script has to rest after the first, beside which another client sends `lines`. */
static bool rests(struct sharded *s, const char *lines, const char *reply)
{
    struct pipeline script, other;

    shard_step_run(s, 2 * SECOND);
    start_at(s, &script, SHARD_A, LONG_SCRIPT "0");
    shard_step_run(s, 700 * MS);
    start_at(s, &other, SHARD_A, lines);
    cross_step_finish(&script, reply);
    pipeline_finish(&other);
    const uint64_t began_us = s->world.now_us;
    cross_step_expect(s, SHARD_A, READ_TWO "{b}none {c}none", "0 0");
    return s->world.now_us - began_us > 500 * MS;
}

static void cross_rest_reasons(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);

    s->network.delay_us = 10 * MS;
    shard_step_require(s, !rests(s, "PING", "1"), "no rest if nothing has waited");
    shard_step_require(s, rests(s, "SET {B}x 1", "1"), "a rest for a write at a participant");
    shard_step_require(s, rests(s, "EVAL return`1 1 {a}x", "1"), "a rest for a script of the first shard");
    shard_step_require(s, rests(s, "MSET {a}x 1 {c}x 1", "1"), "a rest for a write across shards");
    shard_step_require(s, rests(s, "SCRIPT KILL", "ERR"), "a rest after a script without votes");
    s->network.delay_us = 150;
}

/* --- Scripts that cross shards now and then ----------------------------------------------------------------------- */

/* Returns how many of the runs the coordinator has got. */
static uint64_t run_often(struct sharded *s, struct pipeline *p, const char *line, unsigned n)
{
    const uint64_t before = cross_step_stats(s, SHARD_A).cross_requests;

    while (n-- > 0) {
        cross_step_send(p, line);
        pipeline_wait(p);
    }
    return cross_step_stats(s, SHARD_A).cross_requests - before;
}

#define INCR_OF "EVAL return`redis.call('INCR',ARGV[1]) 1 {b} "

static void cross_script_returns(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);
    struct pipeline p;

    pipeline_connect(&p, shard_step_leader(s, SHARD_B), false);
    (void)run_often(s, &p, INCR_OF "{c}k", 1);
    shard_step_require(s, run_often(s, &p, INCR_OF "{b}k", 5) == 0, "one crossing is forgotten at once");
    (void)run_often(s, &p, INCR_OF "{c}k", 2);
    shard_step_require(s, run_often(s, &p, INCR_OF "{b}k", 10) == 4, "two crossings are remembered for four runs");
    (void)run_often(s, &p, INCR_OF "{c}k", 20);
    sim_node_crash(shard_step_leader(s, SHARD_A)->groups[0].node);
    shard_step_run(s, 200 * MS);
    cross_step_send(&p, INCR_OF "{b}k");
    cross_step_finish(&p, "16");
}

const struct sim_scenario sim_scenarios_cross_bystanders[] = {
    SIM_BOTH_BATCHES("cross-behind-prepare", "writes arrive between proposing and applying `prepare`", 1, 2,
                     cross_behind_prepare),
    SIM_BOTH_BATCHES("cross-reader-locks-nothing", "all keys are read beside writes, and the coordinator dies", 1, 2,
                     cross_reader_locks_nothing),
    SIM_BOTH_BATCHES("cross-reader-deposed", "a participant that only reads loses its leadership", 3, 6,
                     cross_reader_deposed),
    SIM_BOTH_BATCHES("cross-reader-expiry", "a read-only batch finds a key expired at a time that is not logged", 1, 2,
                     cross_reader_expiry),
    {"cross-reader-variables", "a function with a variable runs once, also where that takes locks", 1, 2,
     cross_reader_variables},
    {"cross-rest-reasons", "which waiting work makes long scripts rest", 1, 2, cross_rest_reasons},
    {"cross-rest", "a slot moves while one client sends long scripts", 1, 2, cross_rest},
    {"cross-script-returns", "a script that has crossed shards stays in its own again", 1, 2, cross_script_returns},
    {0},
};
