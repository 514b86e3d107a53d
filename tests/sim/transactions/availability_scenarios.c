/* Scenarios of what must go on while a shard is busy, slow or away. The election timeout is 300 ms. */
#include <stdio.h>

#include "tests/sim/groups/knob_taps.h"
#include "tests/sim/transactions/traps.h"

#define SHA_OF_RETURN_1 "e0e1f9fabfc9d4800c877a703b823ac0578ff8db"
#define KEYLESS(id) "MULTI ; IDMP p " id " ; EVAL return`redis.call('incr','{b}n') 0 ; EXEC"
#define INCR_BOTH "MULTI ; INCR {a}k ; INCR {b}k ; EXEC"

static void expect_during_trial(struct sharded *s, const char *lines, const char *reply)
{
    struct trap answer = {.participant = SHARD_B, .kind = TXN_REPLY};
    struct pipeline script, p;

    trap_set(s, &answer);
    cross_step_start(&script, shard_step_leader(s, SHARD_A), "EVAL return`redis.call('get','{b}k') 1 {a}k");
    trap_await(s, &answer);
    traps_remove(s);
    cross_step_start(&p, shard_step_leader(s, SHARD_C), lines);
    shard_step_run(s, 150 * MS);
    trap_deliver(s, &answer);
    cross_step_finish(&script, "nil");
    cross_step_finish(&p, reply);
}

static void cross_script_cache(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);

    expect_during_trial(s, "SCRIPT LOAD return`1", SHA_OF_RETURN_1);
    cross_step_expect(s, SHARD_B, "EVALSHA " SHA_OF_RETURN_1 " 1 {b}k", "1");
    expect_during_trial(s, "SCRIPT FLUSH", "OK");
    cross_step_expect(s, SHARD_B, "EVALSHA " SHA_OF_RETURN_1 " 1 {b}k", "NOSCRIPT");
}

static void cross_participant_slow(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);
    struct sim_disk *disk = &shard_step_leader(s, SHARD_B)->groups[0].node->disk;

    disk->latency_us = 10 * SECOND;
    disk->latency_max_us = 320 * MS;
    cross_step_expect(s, SHARD_A, INCR_BOTH, "1 1");
    cross_step_expect(s, SHARD_A, INCR_BOTH, "2 2");
    disk->latency_us = 80;
    disk->latency_max_us = 20 * MS;
}

static void cross_read_without_coordinator(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);
    struct pipeline reader;

    sim_node_crash(shard_step_leader(s, SHARD_A)->groups[0].node);
    shard_step_run(s, 200 * MS);
    faults_cut(s, SHARD_C, SHARD_B, true);
    cross_step_start(&reader, shard_step_leader(s, SHARD_C), "MGET {b}k {c}k");
    shard_step_run(s, 20 * MS);
    cross_step_expect(s, SHARD_C, "SET {c}k 1", "OK");
    cross_step_release(s);
    cross_step_finish(&reader, "nil 1");
}

static void cross_guarded_read_moves(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);
    struct pipeline across, reader;

    cross_step_begin_move(s, "{b}", SHARD_C);
    shard_step_await(s, SHARD_B, STORE_MOVE_FROZEN);
    faults_cut(s, SHARD_C, SHARD_B, true);
    cross_step_start(&reader, shard_step_leader(s, SHARD_B), "CHECK NX {b}k EXISTS {b}k");
    cross_step_start(&across, shard_step_leader(s, SHARD_B), "CHECK NX {b}k EXISTS {B}k");
    shard_step_run(s, 20 * MS);
    cross_step_release(s);
    cross_step_finish(&reader, "0");
    cross_step_finish(&across, "0");
}

#define BUSY_CLIENTS 6u
#define BUSY_SCRIPTS 40u

/* Scripts with declared and undeclared keys, at the coordinator and at other nodes. Each client counts in its own key.
 */
static void start_backlog(struct sharded *s, struct pipeline *p, unsigned i)
{
    char line[128];

    pipeline_connect(p, i < 2 ? shard_step_leader(s, SHARD_A) : shard_step_follower(s, i < 4 ? SHARD_A : SHARD_C),
                     false);
    (void)snprintf(line, sizeof line, "EVAL return`redis.call('incr','{b}%u') %s", i, i % 2 ? "1 {a}k" : "2 {a}k {b}k");
    while (p->n_sent < BUSY_SCRIPTS) {
        cross_step_send(p, line);
    }
}

static void expect_soon(struct sharded *s, struct process *process, const char *lines, const char *reply)
{
    struct pipeline p;

    cross_step_start(&p, process, lines);
    shard_step_run(s, 300 * MS);
    shard_step_require(s, p.n_replies == p.n_sent, "a write in the first shard does not wait for the backlog");
    cross_step_finish(&p, reply);
}

static void cross_coordinator_overloaded(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);
    struct pipeline busy[BUSY_CLIENTS];
    unsigned n_replies = 0;

    s->network.delay_us = 10 * MS;
    for (unsigned i = 0; i < BUSY_CLIENTS; i++) {
        start_backlog(s, &busy[i], i);
    }
    shard_step_run(s, 100 * MS);
    expect_soon(s, shard_step_leader(s, SHARD_A), "INCR {A}n", "1");
    expect_soon(s, shard_step_follower(s, SHARD_A), "INCR {A}n", "2");
    cross_step_begin_move(s, "{A}", SHARD_C);
    cross_step_await_move(s, "{A}", SHARD_C);
    cross_step_begin_move(s, "{A}", SHARD_A);
    cross_step_await_move(s, "{A}", SHARD_A);
    for (unsigned i = 0; i < BUSY_CLIENTS; i++) {
        shard_step_require(s, busy[i].n_replies > 0, "connections take turns");
        n_replies += busy[i].n_replies;
    }
    shard_step_require(s, n_replies < BUSY_CLIENTS * BUSY_SCRIPTS, "the moves end before the backlog");
    for (unsigned i = 0; i < BUSY_CLIENTS; i++) {
        pipeline_finish(&busy[i]);
        for (unsigned k = 0; k < BUSY_SCRIPTS; k++) {
            char count[16];
            (void)snprintf(count, sizeof count, "%u", k + 1);
            pipeline_require(&busy[i], k, count);
        }
    }
}

static void cross_blocked_on_lock(struct sim_cluster *first)
{
    static const char *const lines[] = {"BLPOP {b}l 0.1", "BLPOP {B}l {b}l 0.1", "XREAD BLOCK 100 STREAMS {b}s 0"};
    struct sharded *s = cross_step_begin(first);
    struct pipeline transaction, endless, p;

    cross_step_hold_committed(s, &transaction, "MULTI ; SET {a}k 1 ; RPUSH {b}l x ; EXEC");
    cross_step_start(&endless, shard_step_leader(s, SHARD_C), "BLPOP {b}l 0");
    for (unsigned i = 0; i < 6; i++) {
        cross_step_start(&p, shard_step_leader(s, i < 3 ? SHARD_B : SHARD_C), lines[i % 3]);
        shard_step_run(s, 400 * MS);
        shard_step_require(s, p.n_replies == 1, "a blocking command ends soon after its timeout");
        cross_step_finish(&p, "TRYAGAIN");
    }
    cross_step_release(s);
    cross_step_finish(&transaction, "OK 1");
    cross_step_finish(&endless, "{b}l x");
}

static void cross_keyless_retry(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);

    cross_step_expect(s, SHARD_B, "WATCH {b}k ; " KEYLESS("1"), "OK 1");
    cross_step_expect(s, SHARD_B, KEYLESS("1"), "OK 1");
    cross_step_expect(s, SHARD_C, "WATCH {c}k ; " KEYLESS("1"), "OK 1");
    cross_step_expect(s, SHARD_A, KEYLESS("2"), "OK 2");
    cross_step_expect(s, SHARD_A, "WATCH {b}k ; " KEYLESS("2"), "OK 2");
    cross_step_expect(s, SHARD_A, "WATCH {a}k ; " KEYLESS("3"), "OK 3");
    cross_step_begin_move(s, "{06S}", SHARD_C); /* slot 0 */
    cross_step_await_move(s, "{06S}", SHARD_C);
    cross_step_expect(s, SHARD_A, KEYLESS("3"), "OK 3");
}

static void cross_memory_caught(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);
    struct executor *full = shard_step_leader(s, SHARD_B)->groups[0].executor;

    knob_pin_maxmemory(full, 1, 0, STORE_NOEVICTION);
    cross_step_expect(
        s, SHARD_C,
        "EVAL local`function`f(...)return`redis.pcall(...).err:sub(1,3)end`"
        "return{f('set','{b}k',1),f('mset','{a}k',1,'{b}k',1),f('incr','{b}k'),redis.call('incr','{c}k')} 0",
        "OOM OOM OOM 1");
    cross_step_expect(s, SHARD_C, "EVAL redis.call('set','{b}k',1) 0", "OOM");
    cross_step_expect(s, SHARD_C, "MGET {a}k {b}k {c}k", "nil nil 1");
    knob_pin_maxmemory(full, 0, 0, STORE_NOEVICTION);
}

const struct sim_scenario sim_scenarios_cross_availability[] = {
    {"cross-script-cache", "SCRIPT LOAD and FLUSH meet a participant's trial", 1, 2, cross_script_cache},
    SIM_BOTH_BATCHES("cross-participant-slow", "each commit of a participant takes longer than the election timeout", 1,
                     2, cross_participant_slow),
    {"cross-read-uncoordinated", "a read over two shards meets a write while the first shard is away", 1, 2,
     cross_read_without_coordinator},
    {"cross-guarded-read-moves", "a read with CHECK waits for a slot that then leaves", 1, 2, cross_guarded_read_moves},
    SIM_BOTH_BATCHES("cross-coordinator-overloaded",
                     "writes and moves of the first shard meet a backlog of many seconds", 3, 6,
                     cross_coordinator_overloaded),
    SIM_BOTH_BATCHES("cross-blocked-on-lock", "blocking commands with timeouts meet a slot that stays locked", 3, 6,
                     cross_blocked_on_lock),
    {"cross-keyless-retry", "a transaction with IDMP and no keys is retried with another WATCH", 1, 2,
     cross_keyless_retry},
    SIM_BOTH_BATCHES("cross-memory-caught", "a script catches the -OOM of another shard", 1, 2, cross_memory_caught),
    {0},
};
