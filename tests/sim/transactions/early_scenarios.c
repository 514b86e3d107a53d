/* Scenarios of requests that don't wait for the entries in flight (cmd/lockstepd/executor/writes/pipelining.h). */
#include <inttypes.h>
#include <stdio.h>

#include "store/arg.h"
#include "tests/sim/sim_scenario.h"
#include "tests/sim/transactions/steps.h"

#define CALL "EVAL return`redis.call(unpack(ARGV)) 1 {b} "
#define INCR_TWO "EVAL return{redis.call('INCR',KEYS[1]),redis.call('INCR',ARGV[1])} 1 "

/* The texts are logged now, since an entry with a new one allows no early trial. */
static struct sharded *begin(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);

    cross_step_slow_down(s, SHARD_B);
    cross_step_expect(s, SHARD_B, INCR_TWO "{b}1 {b}2 ; " CALL "DEL {b}1 {b}2", "2");
    shard_step_run(s, SECOND);
    return s;
}

static void propose(struct sharded *s, struct pipeline *p, const char *lines)
{
    cross_step_start(p, shard_step_leader(s, SHARD_B), lines);
    cross_step_await_proposal(s, SHARD_B);
}

/* The lines arrive while `pending` is in flight. Returns the number of conflicts, when their backoff is over. */
static uint64_t expect_behind(struct sharded *s, const char *pending, const char *lines, const char *reply)
{
    const uint64_t conflicts = cross_step_stats(s, SHARD_B).early_conflicts;
    struct pipeline p;

    propose(s, &p, pending);
    cross_step_expect(s, SHARD_B, lines, reply);
    pipeline_finish(&p);
    shard_step_run(s, 500 * MS);
    return cross_step_stats(s, SHARD_B).early_conflicts - conflicts;
}

static void expect_conflict(struct sharded *s, const char *pending, const char *lines, const char *reply)
{
    shard_step_require(s, expect_behind(s, pending, lines, reply) == 1, "an early trial meets a conflict");
}

static void early_keys(struct sim_cluster *first)
{
    struct sharded *s = begin(first);
    struct pipeline write, script;

    propose(s, &write, "SET {b}other 1");
    propose(s, &script, CALL "INCR {b}k");
    shard_step_require(s, store_key_revision(sharded_store(s, SHARD_B), arg_of("{b}other")) == 0,
                       "a script does not wait for a write of another key");
    cross_step_finish(&write, "OK");
    cross_step_finish(&script, "1");

    expect_conflict(s, "INCR {b}k", CALL "INCR {b}k", "3");
    expect_conflict(s, CALL "INCR {b}k", INCR_TWO "{b}n {b}k", "1 5");
    expect_conflict(s, "INCR {b}k", "COPY {b}k {b}copy ; " CALL "GET {b}copy", "6");
    expect_conflict(s, "INCR {b}k", "INCR {b}k ; " CALL "GET {b}k", "8");
    expect_conflict(s, "SET {b}new 1", "CHECK NX {b}new " CALL "INCR {b}n", "nil");
    expect_conflict(s, "INCR {b}k", "WATCH {b}k ; MULTI ; " CALL "INCR {b}n ; EXEC", "nil");
    cross_step_expect(s, SHARD_B, "MGET {b}n {b}k", "1 9");
}

static void early_long_writes(struct sim_cluster *first)
{
    struct sharded *s = begin(first);

    expect_conflict(s, "INCR {b}k", CALL "SETRANGE {b}long 4999999 x", "5000000");
    shard_step_require(s, expect_behind(s, "INCR {b}k", CALL "STRLEN {b}long", "5000000") == 0, "a read stays early");
    expect_conflict(s, "INCR {b}k", CALL "DEL {b}long", "1");
}

static void early_barriers(struct sim_cluster *first)
{
    struct sharded *s = begin(first);
    struct pipeline flush;
    char revision[24];

    cross_step_expect(s, SHARD_B, "SET {b}k 5", "OK");
    pipeline_connect(&flush, shard_step_leader(s, SHARD_B), true);
    pipeline_send(&flush, "FLUSHALL");
    cross_step_await_proposal(s, SHARD_B);
    cross_step_expect(s, SHARD_B, CALL "INCR {b}k", "1");
    cross_step_finish(&flush, "OK");
    (void)expect_behind(s, "MSET {a}k 7 {B}k 7", CALL "INCR {B}k", "8");

    (void)snprintf(revision, sizeof revision, "%" PRIu64,
                   store_key_revision(sharded_store(s, SHARD_B), arg_of("{b}k")));
    const struct iovec evict[] = {arg_of("lockstep.evict"), arg_of("{b}k"), arg_of(revision)};
    (void)executor_command(shard_step_leader(s, SHARD_B)->groups[0].executor, evict, 3, EXECUTOR_DROP);
    expect_conflict(s, "SET {b}other 1", CALL "INCR {b}k", "1");
}

/* The script's undeclared key is in a slot that is frozen and given away meanwhile. */
static void early_move(struct sim_cluster *first)
{
    struct sharded *s = begin(first);
    struct pipeline p;
    char line[128];

    pipeline_connect(&p, shard_step_leader(s, SHARD_B), false);
    cross_step_begin_move(s, "{B}", SHARD_C);
    for (unsigned i = 0; i < 60; i++) {
        (void)snprintf(line, sizeof line, INCR_TWO "{b}n%u {B}n%u", i, i);
        cross_step_send(&p, line);
        shard_step_run(s, 10 * MS);
    }
    cross_step_finish(&p, "1 1");
    cross_step_await_move(s, "{B}", SHARD_C);
    cross_step_expect(s, SHARD_A, "EVAL return#redis.call('KEYS','{?}n*') 0", "120");
}

/* Tokens follow the time, unless so many are taken. */
#define MANY_LOCKS "EVAL for`i=1,ARGV[1]do`redis.call('LOCK',KEYS[1],'PX',9)redis.call('DEL',KEYS[1])end 1 {b} "
#define ONE_LOCK "EVAL return`redis.call('LOCK',KEYS[1],'PX',9000)>0 1 {b}lock"

static void early_shared_state(struct sim_cluster *first)
{
    struct sharded *s = begin(first);

    expect_conflict(s, "IDMP p 1 INCR {b}x", "IDMP p 1 " CALL "INCR {b}y", "IDREUSED");
    expect_conflict(s, "IDMP p 2 " CALL "INCR {b}x", "IDMP p 2 " CALL "INCR {b}x", "2");
    cross_step_expect(s, SHARD_B, MANY_LOCKS "0", "nil");
    expect_conflict(s, MANY_LOCKS "8000", ONE_LOCK, "1");
    (void)shard_step_ask(s, SHARD_B, "GETFILL {b}f PX 9000");
    expect_conflict(s, "GETFILL {b}g PX 9000", CALL "SET {b}f 1", "OK");
}

/* The id of a timeout has the time of the entry that logs it. */
static void early_holds(struct sim_cluster *first)
{
    static const char last_id[] = "EVAL return`redis.call('XREVRANGE',KEYS[1],'+','-','COUNT',1)[1][1] 1 {b}l";
    struct sharded *s = begin(first);
    struct pipeline p;

    cross_step_expect(s, SHARD_B, "LEDGER.OPEN {b}l a NOFLOOR ; LEDGER.OPEN {b}l b", "1");
    (void)shard_step_ask(s, SHARD_B, "LEDGER.TRANSFER {b}l 1 a b 1 PENDING 1");
    cross_step_await_proposal(s, SHARD_B);
    shard_step_run(s, 5 * MS);
    cross_step_start(&p, shard_step_leader(s, SHARD_B), last_id);
    pipeline_finish(&p);
    cross_step_expect(s, SHARD_B, last_id, p.replies[0]);
    shard_step_require(s, cross_step_stats(s, SHARD_B).early_conflicts > 0, "the early trial has met the hold");
}

static void early_participant(struct sim_cluster *first)
{
    struct sharded *s = begin(first);

    cross_step_expect(s, SHARD_A, "MSET {a}k 1 {b}k 1", "OK");
    const struct executor_stats before = cross_step_stats(s, SHARD_B);
    cross_step_expect(s, SHARD_A, "MSET {a}k 1 {B}k 1", "OK");
    cross_step_expect(s, SHARD_A, "MULTI ; INCR {a}k ; INCR {b}k ; INCR {B}k ; EXEC", "2 2 2");
    const struct executor_stats after = cross_step_stats(s, SHARD_B);
    shard_step_require(s, after.early_trials == before.early_trials + 2, "trials begin before `finish` is applied");
    shard_step_require(s, after.early_conflicts == before.early_conflicts + 1, "one of them meets the old locks");
    shard_step_run(s, 500 * MS);
    expect_conflict(s, "INCR {b}k", "MULTI ; INCR {a}k ; INCR {b}k ; EXEC", "3 4");
    shard_step_require(s, cross_step_stats(s, SHARD_A).cross_aborts == 0, "a conflict aborts no batch");
}

static void early_read(struct sim_cluster *first)
{
    struct sharded *s = begin(first);
    struct process *follower = shard_step_follower(s, SHARD_B);
    struct pipeline write, read;

    shard_step_require(s, step_reads_locally(&s->clusters[SHARD_B], follower->position), "the follower has a grant");
    propose(s, &write, "INCR {b}k");
    shard_step_run(s, 10 * MS);
    cross_step_start(&read, follower, "GET {b}k");
    cross_step_finish(&read, "nil");
    cross_step_finish(&write, "1");
    pipeline_expect(follower, "GET {b}k", "1");
}

const struct sim_scenario sim_scenarios_early[] = {
    {"early-keys", "scripts follow writes in flight, of other keys and of their own", 1, 2, early_keys},
    {"early-long-writes", "writes that can't be given up quickly don't begin early", 1, 2, early_long_writes},
    SIM_BOTH_BATCHES("early-barriers", "a script follows a flush, a prepare and an eviction in flight", 1, 2,
                     early_barriers),
    {"early-move", "scripts follow the steps of a move in flight", 1, 2, early_move},
    {"early-shared-state", "a script follows the same IDMP id, a lock and a fill in flight", 1, 2, early_shared_state},
    {"early-holds", "a script follows the timeout of a hold in flight", 1, 2, early_holds},
    {"early-participant" SIM_INTERACTIVE, "a participant's trial follows `finish` and a write in flight", 1, 2,
     early_participant},
    {"early-read", "a follower does not wait for a slow commit of the key that it reads", 3, 6, early_read},
    {0},
};
