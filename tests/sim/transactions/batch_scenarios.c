/* Scenarios of how the coordinator forms batches, and of requests that leave one (docs/internals/TRANSACTIONS.md). */
#include <stdio.h>

#include "tests/sim/transactions/traps.h"

#define PRODUCERS 50u
#define JOBS 10u

static uint64_t entries(struct sharded *s)
{
    return cross_step_stats(s, SHARD_A).batches + cross_step_stats(s, SHARD_B).batches +
           cross_step_stats(s, SHARD_C).batches;
}

static void require_cost(struct sharded *s, const char *lines, const char *reply, unsigned n_entries,
                         unsigned round_trips)
{
    const uint64_t entries_before = entries(s), trips_before = cross_step_stats(s, SHARD_A).cross_round_trips;

    cross_step_expect(s, SHARD_B, lines, reply);
    shard_step_run(s, 100 * MS);
    shard_step_require(s, entries(s) - entries_before == n_entries, "a batch takes 2P + 1 entries");
    shard_step_require(s, cross_step_stats(s, SHARD_A).cross_round_trips - trips_before == round_trips,
                       "only replies that are needed cost round trips");
}

/* Each producer sends its next job when it has the reply to the last. */
static bool produce(struct sharded *s, void *arg)
{
    bool are_done = true;

    (void)s;
    for (struct pipeline *p = arg; p < (struct pipeline *)arg + PRODUCERS; p++) {
        if (p->n_replies == p->n_sent && p->n_sent < 4 * JOBS) {
            cross_step_send(p, "MULTI ; SADD {a}queues default ; LPUSH {b}queue job ; EXEC");
        }
        are_done = are_done && p->n_replies == 4 * JOBS;
    }
    return are_done;
}

static void cross_cost(struct sim_cluster *first)
{
    struct pipeline producers[PRODUCERS];
    struct sharded *s = cross_step_begin(first);

    shard_step_run(s, 2000 * MS); /* the leaders log the new owners */
    require_cost(s, "MSET {b}k 1 {B}k 1", "OK", 1, 0);
    require_cost(s, "MSET {a}k 1 {b}k 1", "OK", 3, 1);
    require_cost(s, "MULTI ; INCR {a}k ; INCR {b}k ; INCR {c}k ; EXEC", "2 2 1", 5, 1);
    const uint64_t before = entries(s);
    for (unsigned i = 0; i < PRODUCERS; i++) {
        pipeline_connect(&producers[i], shard_step_leader(s, i % 3), false);
    }
    (void)sharded_until(s, produce, producers, "all jobs are queued");
    for (unsigned i = 0; i < PRODUCERS; i++) {
        pipeline_finish(&producers[i]);
    }
    cross_step_expect(s, SHARD_A, "LLEN {b}queue", "500");
    sim_world_log(&s->world, "%u transactions took %u entries", PRODUCERS * JOBS, (unsigned)(entries(s) - before));
    shard_step_require(s, (entries(s) - before) * 5 <= (uint64_t)PRODUCERS * JOBS, "a transaction takes 0.2 entries");
}

/* The writes trickle in, so some are in the script's batch, and some on their way to the leader when it is declined. */
static void cross_declined_in_flight(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);

    for (unsigned at_leader = 0; at_leader < 2; at_leader++) {
        struct pipeline p;
        char count[16];
        cross_step_start(&p, at_leader ? shard_step_leader(s, SHARD_B) : shard_step_follower(s, SHARD_B),
                         "SET {b}n 0 ; EVAL redis.call('incr','{c}n')`return`redis.call('incr',KEYS[1]) 1 {b}n");
        while (p.n_sent < PIPELINE_DEPTH) {
            cross_step_send(&p, "GET {b}n ; INCR {b}n");
            shard_step_run(s, 100);
        }
        pipeline_finish(&p);
        for (unsigned i = 1; i < PIPELINE_DEPTH; i++) {
            (void)snprintf(count, sizeof count, "%u", (i + 1) / 2);
            pipeline_require(&p, i, count);
        }
    }
    cross_step_expect(s, SHARD_A, "GET {c}n", "2");
}

/* Neither the script nor KEYS names a key of the silent shard. */
static void cross_unnamed_shard_silent(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);
    struct pipeline script, count, late;

    faults_cut(s, SHARD_A, SHARD_C, true);
    cross_step_start(&script, shard_step_leader(s, SHARD_A),
                     "EVAL redis.call('incr',KEYS[2])`return`redis.call('incr','{c}n') 2 {a}n {b}n ; "
                     "MULTI ; INCR {a}n ; INCR {b}n ; EXEC");
    cross_step_start(&count, shard_step_leader(s, SHARD_A), "MULTI ; KEYS none ; INCR {B}n ; EXEC ; GET {B}n");
    cross_step_expect(s, SHARD_B, "MSET {a}k 1 {b}k 1", "OK");
    shard_step_run(s, 500 * MS);
    const uint64_t aborts = cross_step_stats(s, SHARD_A).cross_aborts;
    shard_step_run(s, 500 * MS);
    cross_step_expect(s, SHARD_B, "MSET {a}k 2 {b}k 2", "OK");
    shard_step_require(s, aborts > 0 && cross_step_stats(s, SHARD_A).cross_aborts == aborts,
                       "waiting requests abort nothing");
    cross_step_release(s);
    cross_step_finish(&script, "1 2");
    cross_step_finish(&count, "1");

    faults_cut(s, SHARD_A, SHARD_C, true);
    cross_step_start(&late, shard_step_leader(s, SHARD_A), "DEL {a}k {c}k ; DEL {a}k {c}k ; DEL {b}k {c}k");
    shard_step_run(s, 4000 * MS);
    shard_step_require(s, late.n_replies == 3, "a pipeline fails after one timeout");
    cross_step_finish(&late, "CLUSTERDOWN");
    cross_step_release(s);
    cross_step_expect(s, SHARD_B, "MGET {a}k {b}k", "2 2");
}

/* The frame reaches SHARD_B 100 ms late, and after an entry of that time. */
static void expect_with_late_frame(struct sharded *s, const char *lines, const char *reply)
{
    struct trap trap = {.participant = SHARD_B, .kind = TXN_PREPARE};
    struct pipeline p;

    trap_set(s, &trap);
    cross_step_start(&p, shard_step_leader(s, SHARD_A), lines);
    trap_await(s, &trap);
    shard_step_run(s, 100 * MS);
    cross_step_expect(s, SHARD_B, "SET {B}other 1", "OK");
    traps_remove(s);
    trap_deliver(s, &trap);
    cross_step_finish(&p, reply);
}

static void cross_one_time(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);

    expect_with_late_frame(s, "MULTI ; MSETEX 2 {a}k 1 {b}k 1 PX 9000 ; PTTL {b}k ; EXEC", "1 9000");
    cross_step_expect(
        s, SHARD_A, "EVAL return`redis.call('pexpiretime',KEYS[1])-redis.call('pexpiretime',KEYS[2]) 2 {a}k {b}k", "0");
    expect_with_late_frame(s, "MULTI ; MSETEX 2 {a}k 1 {b}k 1 PX 1 ; EXISTS {a}k {b}k ; EXEC", "1 2");

    /* This TTL is over by the participant's time. */
    cross_step_expect(s, SHARD_A, "MSET {a}k 1 {b}k 1", "OK");
    expect_with_late_frame(s, "MULTI ; MSETEX 2 {a}k 1 {b}k 1 PX 20 ; PTTL {a}k ; PTTL {b}k ; EXEC", "1 20 20");

    cross_step_expect(s, SHARD_A, "MULTI ; HSETEX {a}h PX 50 FIELDS 1 f 1 ; HSETEX {b}h PX 50 FIELDS 1 f 1 ; EXEC",
                      "1 1");
    expect_with_late_frame(s, "MULTI ; INCR {a}m ; HLEN {a}h ; HLEN {b}h ; EXEC", "1 0 0");

    cross_step_expect(s, SHARD_A, "MSETEX 2 {a}k 1 {b}k 1 PX 50", "1");
    expect_with_late_frame(s, "MULTI ; INCR {a}n ; EXISTS {a}k {b}k ; EXEC", "1 0");

    cross_step_expect(s, SHARD_A, "MSET {b}k 1", "OK");
    expect_with_late_frame(s, "MULTI ; GET {a}none ; PEXPIRE {b}k 20 ; PTTL {b}k ; EXEC", "nil 1 20");

    /* A validated read, while one shard has not logged the expiry yet. */
    cross_step_expect(s, SHARD_A, "MSETEX 2 {b}k 1 {c}k 1 PX 200", "1");
    cross_step_expect(s, SHARD_A, "EXISTS {b}k {c}k", "2");
    executor_pause_writes(shard_step_leader(s, SHARD_C)->groups[0].executor, 350);
    shard_step_run(s, 280 * MS);
    cross_step_expect(s, SHARD_A, "EXISTS {b}k {c}k", "0");
}

/* A pair of keys expires in each millisecond, so no batch finds a common instant by chance. The script gives the number
 * of pairs of which it finds only one key, and whether some pairs are gone and some are left. */
static void cross_one_time_busy(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);

    cross_step_expect(s, SHARD_A,
                      "EVAL for`i=1,1500`do`redis.call('SET','{a}'..i,1,'PX',100+i)end`"
                      "redis.call('SET',KEYS[2],redis.call('PEXPIRETIME','{a}1')-1)return`1 2 {a}k {b}k",
                      "1");
    cross_step_expect(s, SHARD_B,
                      "EVAL local`at=redis.call('GET',KEYS[1])"
                      "for`i=1,1500`do`redis.call('SET','{b}'..i,1,'PXAT',at+i)end`return`1 1 {b}k",
                      "1");
    shard_step_run(s, 200 * MS);
    for (unsigned i = 0; i < 5; i++) {
        const uint64_t aborts = cross_step_stats(s, SHARD_A).cross_aborts;
        cross_step_expect(s, SHARD_A,
                          "EVAL local`a,b={},{}for`i=1,1500`do`a[i],b[i]='{a}'..i,'{b}'..i`end`"
                          "a,b=redis.call('EXISTS',unpack(a)),redis.call('EXISTS',unpack(b))"
                          "return{a-b,a>0`and`a<1500} 2 {a}k {b}k",
                          "0 1");
        shard_step_require(s, cross_step_stats(s, SHARD_A).cross_aborts <= aborts + 1, "the second run has one time");
        cross_step_expect(s, SHARD_A, "EVAL return#redis.call('KEYS','{[ab]}[0-9]*')%2 2 {a}k {b}k", "0");
        cross_step_expect(s, SHARD_A,
                          "EVAL local`t,at=redis.call('TIME'),redis.call('GET',KEYS[2])"
                          "local`i=t[1]*1000+t[2]/1000-at`"
                          "return{redis.call('EXISTS','{b}'..i),redis.call('EXISTS','{b}'..i+1)} 2 {a}k {b}k",
                          "0 1");
    }
}

const struct sim_scenario sim_scenarios_cross_batches[] = {
    SIM_BOTH_BATCHES("cross-cost", "entries and round trips of single transactions, and of 50 producers", 1, 2,
                     cross_cost),
    {"cross-declined-in-flight", "a script needs another shard while its pipeline still arrives", 3, 6,
     cross_declined_in_flight},
    {"cross-unnamed-shard-silent", "requests need a silent shard of which they name no key", 1, 2,
     cross_unnamed_shard_silent},
    SIM_BOTH_BATCHES("cross-one-time", "keys of two shards get one deadline, and no read finds only one of them", 1, 2,
                     cross_one_time),
    {"cross-one-time-busy", "a script reads keys of two shards that expire all the time", 1, 2, cross_one_time_busy},
    {0},
};
