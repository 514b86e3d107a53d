/* Scenarios in which trials meet an expiry backlog, or differ from their effects (docs/internals/EXPIRY.md). */
#include <limits.h>
#include <stdio.h>

#include "base/levels.h"
#include "tests/sim/groups/knob_taps.h"
#include "tests/sim/sim_knobs.h"
#include "tests/sim/sim_mismatch.h"
#include "tests/sim/transactions/traps.h"

#define CALL "EVAL return`redis.call(unpack(ARGV)) 1 "

/* --- Backlogs ----------------------------------------------------------------------------------------------------- */

static void with_tiny_budgets(struct sim_cluster *cluster)
{
    (void)cluster;
    sim_knobs.store.entry_keys = sim_knobs.store.tick_keys = sim_knobs.store.step_legs = 1;
    sim_knobs.store.record_keys = 0;
    sim_knobs.store.backlog_steps = 3;
}

static void with_level_9(struct sim_cluster *cluster)
{
    with_tiny_budgets(cluster);
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        cluster->nodes[i].config.replica.feature_level_max = 9;
    }
}

static void with_level_11(struct sim_cluster *cluster)
{
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        cluster->nodes[i].config.replica.feature_level_max = LEVEL_ONE_SHOT - 1;
    }
}

/* Returns when {b}l has that many overdue holds on all money of the account a, and {b}h only an overdue field. Both
 * are due after hundreds of other keys. */
static void build_backlog(struct sharded *s, unsigned holds)
{
    char line[512];

    cross_step_expect(s, SHARD_B, "LEDGER.DROP {b}l FORCE ; DEL {b}h ; LEDGER.OPEN {b}l b", "1");
    (void)snprintf(line, sizeof line,
                   "EVAL local`c,n=redis.call,%u`c('LEDGER.OPEN','{b}l','a','FLOOR',-n)"
                   "for`i=1,n`do`c('LEDGER.TRANSFER','{b}l',i,'a','b',1,'PENDING',1)end`"
                   "for`i=1,300`do`c('SET','{B}'..i,1,'PX',1000)end`"
                   "return`c('HSETEX','{b}h','PX',1000,'FIELDS',1,'f',1) 1 {b}l",
                   holds);
    cross_step_expect(s, SHARD_B, line, "1");
    cross_step_await_change(s, "{B}1");
}

static void require_backlog(struct sharded *s)
{
    const struct store *store = sharded_store(s, SHARD_B);

    shard_step_require(s, store_next_deadline_ms(store) <= store_time_ms(store), "requests don't wait for all expiry");
}

/* The trial fails at the ledger, after it has run INCR. */
static void retry_in_backlog(struct sharded *s)
{
    build_backlog(s, 10);
    for (unsigned shard = SHARD_B; shard <= SHARD_C; shard++) {
        cross_step_expect(
            s, shard, "IDMP p 1 EVAL return{redis.call('INCR',KEYS[1]),redis.call('LEDGER.BALANCE','{b}l','a')} 1 {b}n",
            "1 0 0");
    }
    cross_step_expect(s, SHARD_B, CALL "{b}h SET {b}h 1 XX", "nil");
    require_backlog(s);
    cross_step_expect(s, SHARD_B, "MGET {b}n {b}h", "1 nil");
}

/* The first script is refused with its steps, so the second must log them again. */
static void refuse_in_backlog(struct sharded *s, unsigned holds)
{
    struct executor *executor = shard_step_leader(s, SHARD_B)->groups[0].executor;
    struct pipeline p;

    build_backlog(s, holds);
    knob_pin_maxmemory(executor, 1000000, 1000, STORE_NOEVICTION);
    cross_step_start(&p, shard_step_follower(s, SHARD_B),
                     "EVAL redis.call('DEL','{b}l')redis.call('SETRANGE','{b}h',9000000,1) 1 {b}l ; " CALL
                     "{b}l DEL {b}l");
    cross_step_finish(&p, "1");
    pipeline_require(&p, 0, "OOM");
    knob_pin_maxmemory(executor, 0, 0, STORE_NOEVICTION);
    require_backlog(s);
    cross_step_expect(s, SHARD_B, "EXISTS {b}l {b}h", "0");
}

static bool is_prepared(struct sharded *s, void *unused)
{
    (void)unused;
    return store_prepared(sharded_store(s, SHARD_B)) != NULL;
}

/* The coordinator dies after `prepare`, and the client's node retries at its successor. */
static void abort_in_backlog(struct sharded *s, unsigned holds)
{
    struct trap vote = {.participant = SHARD_B, .kind = TXN_VOTE, .takes_all = true};
    struct pipeline p;

    cross_step_expect(s, SHARD_A, "SET {a}k 0", "OK");
    build_backlog(s, holds);
    trap_set(s, &vote);
    cross_step_start(&p, shard_step_follower(s, SHARD_A), "MULTI ; INCR {a}k ; SETNX {b}h 2 ; SET {b}l 3 ; EXEC");
    (void)sharded_until(s, is_prepared, NULL, "the participant prepares");
    require_backlog(s);
    shard_step_crash(s, shard_step_leader(s, SHARD_A));
    traps_remove(s);
    cross_step_finish(&p, "1 1 OK");
    cross_step_expect(s, SHARD_B, "MGET {a}k {b}h {b}l", "1 2 3");
    cross_step_expect(s, SHARD_B, "DEL {b}l", "1");
}

static void cross_backlog(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);

    retry_in_backlog(s);
    for (unsigned holds = 2; holds <= 10; holds += 8) { /* below and above backlog_steps */
        refuse_in_backlog(s, holds);
        abort_in_backlog(s, holds);
    }
}

/* --- Mismatches --------------------------------------------------------------------------------------------------- */

static void expect_at(struct process *process, const char *lines, const char *reply)
{
    struct pipeline p;

    cross_step_start(&p, process, lines);
    cross_step_finish(&p, reply);
}

static void mismatch_failover(struct sim_cluster *first)
{
    static const char once[] = "IDMP p 1 " CALL "{b}k INCRBY {b}k 1";
    struct sharded *s = cross_step_begin(first);
    struct pipeline p;

    sim_mismatch_inject(4);
    expect_at(shard_step_leader(s, SHARD_B), once, "UNKNOWN");
    expect_at(shard_step_follower(s, SHARD_B), CALL "{b}k INCRBY {b}k 1", "UNKNOWN");
    expect_at(shard_step_follower(s, SHARD_C), CALL "{b}k INCRBY {b}k 1", "UNKNOWN");

    /* The follower hears nothing of the entry before the leader dies, so it has only the reply in the entry's stamp. */
    struct process *leader = shard_step_leader(s, SHARD_B), *follower = shard_step_follower(s, SHARD_B);
    sim_cluster_isolate(&s->clusters[SHARD_B], follower->position, true, false);
    cross_step_start(&p, follower, CALL "{b}k INCRBY {b}k 1");
    cross_step_await_change(s, "{b}k");
    shard_step_crash(s, leader);
    sim_cluster_end_faults(&s->clusters[SHARD_B]);
    cross_step_finish(&p, "UNKNOWN");

    expect_at(shard_step_leader(s, SHARD_B), once, "UNKNOWN");
    expect_at(follower, once, "UNKNOWN");
    cross_step_expect(s, SHARD_B, CALL "{b}k INCRBY {b}k 1", "4001");
}

static void mismatch_across(struct sim_cluster *first)
{
    static const char once[] = "MULTI ; IDMP p 1 ; INCRBY {a}k 1 ; INCR {b}k ; EXEC";
    struct sharded *s = cross_step_begin(first);

    /* The participant does not vote, so the batch is aborted and runs again. */
    sim_mismatch_inject(1);
    cross_step_expect(s, SHARD_A, "MULTI ; INCR {a}k ; INCRBY {b}k 1 ; EXEC", "1 1");
    cross_step_expect(s, SHARD_C, "MGET {a}k {b}k", "1 1");
    shard_step_require(s, store_mismatches(shard_step_leader(s, SHARD_B)->groups[0].node->store) == 1,
                       "the participant has counted the mismatch");

    /* The coordinator's own effects differ, and it keeps the idempotency record. It may speculate several
     * times, so all of its effects are changed until it has replied. */
    sim_mismatch_inject(UINT_MAX);
    cross_step_expect(s, SHARD_C, once, "UNKNOWN");
    sim_mismatch_inject(0);
    cross_step_expect(s, SHARD_C, "MGET {a}k {b}k", "1001 2");
    cross_step_expect(s, SHARD_C, once, "UNKNOWN");
}

/* Only in an interactive batch can a participant keep the record. Later batches keep their replies. */
static void mismatch_interactive(struct sim_cluster *first)
{
    struct sharded *s = sharded_of(first);

    mismatch_across(first);
    sim_mismatch_inject(1);
    for (unsigned i = 0; i < 2; i++) {
        cross_step_expect(s, SHARD_C, "MULTI ; IDMP p 2 ; INCR {b}k ; INCRBY {a}k 1 ; EXEC", "UNKNOWN");
    }
    for (unsigned i = 0; i < 2; i++) {
        cross_step_expect(s, SHARD_C, "MULTI ; IDMP p 3 ; INCR {b}k ; INCRBY {a}k 1 ; EXEC", "OK 4 2002");
    }
}

const struct sim_scenario sim_scenarios_cross_expiry[] = {
    {"cross-backlog", "retried, refused and aborted trials meet an expiry backlog", 3, 6, cross_backlog},
    {"cross-backlog-level-9", "the same at feature level 9", 3, 6, cross_backlog},
    {"mismatch-failover", "effects differ from their trial, the leader dies, and clients retry", 3, 6,
     mismatch_failover},
    {"mismatch-across", "the effects of a participant or of the coordinator differ from their trial", 1, 2,
     mismatch_across},
    {"mismatch-across-level-11", "the same with interactive batches", 1, 2, mismatch_interactive},
    {0},
};

const struct sim_scenario_options sim_scenario_options_expiry[] = {
    {"cross-backlog", with_tiny_budgets},
    {"cross-backlog-level-9", with_level_9},
    {"mismatch-across-level-11", with_level_11},
    {0},
};
