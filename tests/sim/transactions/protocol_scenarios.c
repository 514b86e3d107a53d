/* Scenarios of the commit protocol (docs/internals/TRANSACTIONS.md). The election timeout is 300 ms. */
#include "tests/sim/groups/knob_taps.h"
#include "tests/sim/transactions/traps.h"

#define INCR_ALL "MULTI ; INCR {a}k ; INCR {b}k ; INCR {c}k ; EXEC"
#define GET_ALL "MGET {a}k {b}k {c}k"
/* The trial of SHARD_B is open while the script waits for SHARD_C. */
#define INCR_B_C_B "EVAL redis.call('incr','{b}k')redis.call('incr','{c}k')return`redis.call('incr','{b}k') 1 {a}k"
#define PRODUCERS 4u

static void start_at(struct sharded *s, struct pipeline *p, unsigned shard, const char *lines)
{
    cross_step_start(p, shard_step_leader(s, shard), lines);
}

/* Starts a request at the coordinator, and waits until the trap has its frame. */
static void start_until(struct sharded *s, struct pipeline *p, const char *lines, struct trap *trap)
{
    trap_set(s, trap);
    start_at(s, p, SHARD_A, lines);
    trap_await(s, trap);
    traps_remove(s);
}

static void slow_down_disk(struct sharded *s, unsigned shard, uint64_t latency_us)
{
    shard_step_leader(s, shard)->groups[0].node->disk.latency_us = latency_us;
}

/* --- Trials ------------------------------------------------------------------------------------------------------- */

static void cross_write_before_trial(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);
    struct trap prepare = {.participant = SHARD_B, .kind = TXN_PREPARE};
    struct pipeline all, one;

    slow_down_disk(s, SHARD_B, 200 * MS);
    start_until(s, &all, INCR_ALL, &prepare);
    start_at(s, &one, SHARD_B, "INCR {b}k");
    shard_step_run(s, 10 * MS);
    trap_deliver(s, &prepare);
    cross_step_finish(&one, "1");
    cross_step_finish(&all, "1 2 1");
    cross_step_expect(s, SHARD_C, GET_ALL, "1 2 1");
}

static void cross_write_in_trial(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);
    struct trap call = {.participant = SHARD_C, .kind = TXN_RUN};
    struct pipeline script, one;

    start_until(s, &script, INCR_B_C_B, &call);
    start_at(s, &one, SHARD_B, "INCR {b}k ; INCR {B}k");
    shard_step_run(s, 50 * MS);
    trap_deliver(s, &call);
    cross_step_await_change(s, "{B}k");
    shard_step_require(s, store_key_revision(sharded_store(s, SHARD_B), arg_of("{b}k")) != 0,
                       "the second write of a connection waits for the first");
    cross_step_finish(&script, "2");
    cross_step_finish(&one, "1");
    pipeline_require(&one, 0, "3");
}

/* The transaction has read the old x. So whoever has overwritten x must see its write. */
static void cross_read_then_overwritten(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);
    struct trap vote = {.participant = SHARD_B, .kind = TXN_VOTE};
    struct pipeline both, other;

    start_until(s, &both, "MULTI ; SET {a}y new ; GET {b}x ; EXEC", &vote);
    start_at(s, &other, SHARD_B, "SET {b}x new ; GET {a}y");
    shard_step_run(s, 100 * MS);
    trap_deliver(s, &vote);
    cross_step_finish(&both, "OK nil");
    cross_step_finish(&other, "new");
}

static void cross_frame_repeated(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);
    struct trap second = {.participant = SHARD_B, .kind = TXN_RUN, .skips = 1};
    struct trap prepare = {.participant = SHARD_B, .kind = TXN_PREPARE};
    struct pipeline p;

    start_until(s, &p, INCR_B_C_B, &second);
    trap_set(s, &prepare);
    trap_deliver(s, &second);
    trap_await(s, &prepare);
    traps_remove(s);
    trap_deliver(s, &second);
    shard_step_run(s, 20 * MS);
    trap_deliver(s, &prepare);
    cross_step_finish(&p, "2");
    cross_step_expect(s, SHARD_C, GET_ALL, "nil 2 1");
}

static void cross_batch_repeated(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);
    struct trap prepare = {.participant = SHARD_B, .kind = TXN_PREPARE};
    struct pipeline p;

    start_until(s, &p, INCR_ALL, &prepare);
    trap_deliver(s, &prepare);
    cross_step_finish(&p, "1 1 1");
    cross_step_expect(s, SHARD_B, "GET {b}k", "1");
    trap_deliver(s, &prepare);
    shard_step_run(s, 100 * MS);
    shard_step_crash(s, shard_step_leader(s, SHARD_B));
    (void)sharded_until(s, sharded_is_linked, NULL, "the participant is back");
    trap_deliver(s, &prepare);
    shard_step_run(s, 200 * MS);
    cross_step_expect(s, SHARD_C, GET_ALL, "1 1 1");
}

/* Neither delay is a timeout for the coordinator, but their sum is one for SHARD_B. */
static void cross_trial_dropped(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);
    struct trap other = {.participant = SHARD_C, .kind = TXN_RUN}, second = {.participant = SHARD_B, .kind = TXN_RUN};
    struct trap alive = {.participant = SHARD_B, .kind = TXN_OUTCOME, .takes_all = true};
    struct trap dropped = {.participant = SHARD_B, .kind = TXN_DROPPED};
    struct pipeline p;

    start_until(s, &p, INCR_B_C_B, &other);
    trap_set(s, &second);
    trap_set(s, &alive);
    trap_set(s, &dropped);
    shard_step_run(s, 200 * MS);
    trap_deliver(s, &other);
    trap_await(s, &dropped);
    traps_remove(s);
    cross_step_expect(s, SHARD_B, "INCRBY {b}k 10", "10");
    trap_deliver(s, &second);
    cross_step_finish(&p, "12");
    cross_step_expect(s, SHARD_C, GET_ALL, "nil 12 1");
}

/* --- Votes and outcomes ------------------------------------------------------------------------------------------- */

static void cross_prepare_lost(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);
    struct pipeline p;
    unsigned old = shard_step_leader(s, SHARD_B)->position;

    sim_cluster_isolate(&s->clusters[SHARD_B], old, true, true);
    start_at(s, &p, SHARD_A, INCR_ALL);
    sim_cluster_expect(&s->clusters[SHARD_B], step_other_leads, &old, 5 * SECOND, "liveness", "another node leads");
    cross_step_finish(&p, "1 1 1");
    cross_step_expect(s, SHARD_B, GET_ALL, "1 1 1");
}

static void cross_vote_late(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);
    struct trap vote = {.participant = SHARD_C, .kind = TXN_VOTE};
    struct pipeline p;

    start_until(s, &p, INCR_ALL, &vote);
    shard_step_run(s, 200 * MS);
    trap_deliver(s, &vote);
    cross_step_finish(&p, "1 1 1");
    cross_step_expect(s, SHARD_C, GET_ALL, "1 1 1");
}

static void cross_outcome_lost(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);
    struct trap outcomes = {.participant = SHARD_B, .kind = TXN_OUTCOME, .takes_all = true};

    trap_set(s, &outcomes);
    cross_step_expect(s, SHARD_A, INCR_ALL, "1 1 1");
    shard_step_run(s, SECOND);
    traps_remove(s);
    cross_step_expect(s, SHARD_B, "GET {b}k", "1");
}

static void cross_commit_slow(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);
    struct sim_disk *disk = &shard_step_leader(s, SHARD_A)->groups[0].node->disk;
    struct trap vote = {.participant = SHARD_C, .kind = TXN_VOTE};
    struct pipeline p;

    start_until(s, &p, INCR_ALL, &vote);
    disk->latency_us = 10 * SECOND;
    disk->latency_max_us = 200 * MS;
    trap_deliver(s, &vote);
    cross_step_finish(&p, "1 1 1");
    disk->latency_us = 80;
    cross_step_expect(s, SHARD_C, GET_ALL, "1 1 1");
}

/* The question is passed to a node that has just won the election. */
static bool is_elected(struct sharded *s, void *question)
{
    for (unsigned i = 0; i < s->n_nodes; i++) {
        const struct replica *replica = s->clusters[SHARD_A].nodes[i].replica;
        if (replica != NULL && step_info(&s->clusters[SHARD_A], i).role == REPLICA_LEADER) {
            ((struct trap *)question)->to = &s->processes[i];
            return true;
        }
    }
    return false;
}

/* The followers have the commit entry, but don't know that it is committed. */
static void cross_commit_inherited(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);
    struct process *old = shard_step_leader(s, SHARD_A);
    struct trap vote = {.participant = SHARD_B, .kind = TXN_VOTE}, ask = {.participant = SHARD_B, .kind = TXN_ASK};
    struct pipeline p;

    trap_set(s, &vote);
    trap_set(s, &ask);
    start_at(s, &p, SHARD_C, INCR_ALL);
    trap_await(s, &ask);
    traps_remove(s);
    sim_cluster_isolate(first, old->position, true, false);
    trap_deliver(s, &vote);
    shard_step_run(s, 30 * MS);
    sim_node_crash(old->groups[0].node);
    (void)sharded_until(s, is_elected, &ask, "another coordinator is elected");
    trap_deliver(s, &ask);
    cross_step_finish(&p, "1 1 1");
    cross_step_expect(s, SHARD_C, GET_ALL, "1 1 1");
}

/* --- Batches ------------------------------------------------------------------------------------------------------ */

/* Each producer always has a transaction in flight, until the shards have prepared `n` more batches. */
static void produce(struct sharded *s, struct pipeline producers[PRODUCERS], unsigned n)
{
    const uint64_t goal = s->owners.prepared + n, until_us = s->world.now_us + 10 * SECOND;

    while (!s->world.violated && s->owners.prepared < goal) {
        for (struct pipeline *p = producers; p < producers + PRODUCERS; p++) {
            if (p->n_replies == p->n_sent) {
                cross_step_send(p, "MSET {a}k 1 {b}k 1");
            }
            shard_step_run(s, 250);
        }
        shard_step_require(s, s->world.now_us < until_us, "batches go on");
    }
}

static void cross_busy_slot(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);
    struct pipeline producers[PRODUCERS], one;

    slow_down_disk(s, SHARD_B, 20 * MS);
    for (unsigned i = 0; i < PRODUCERS; i++) {
        pipeline_connect(&producers[i], shard_step_leader(s, SHARD_A), false);
    }
    produce(s, producers, 3);
    start_at(s, &one, SHARD_B, "INCR {b}n");
    produce(s, producers, 3);
    shard_step_require(s, one.n_replies == 1, "a write that waits for a lock goes before the next trial");
    cross_step_begin_move(s, "{b}", SHARD_C);
    produce(s, producers, 40);
    shard_step_require(s, sharded_store_of(s, "{b}") == sharded_store(s, SHARD_C), "a busy slot moves");
    for (unsigned i = 0; i < PRODUCERS; i++) {
        cross_step_finish(&producers[i], "OK");
    }
    cross_step_finish(&one, "1");
}

static bool has_ended_under_load(struct sharded *s, void *arg)
{
    for (struct pipeline *p = arg; p < (struct pipeline *)arg + PRODUCERS; p++) {
        if (p->n_sent - p->n_replies < 5 && p->n_sent < PIPELINE_DEPTH) {
            cross_step_send(p, INCR_B_C_B);
        }
    }
    return s->owners.aborted > 0 || sharded_store_of(s, "{B}") == sharded_store(s, SHARD_C);
}

/* The round trips of the waiting scripts take longer than a slot may stay frozen. */
static void cross_far_shards(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);
    struct pipeline producers[PRODUCERS];

    s->network.delay_us = 10 * MS;
    for (unsigned i = 0; i < PRODUCERS; i++) {
        pipeline_connect(&producers[i], shard_step_leader(s, SHARD_A), false);
    }
    cross_step_begin_move(s, "{B}", SHARD_C);
    (void)sharded_until(s, has_ended_under_load, producers, "the move ends");
    shard_step_require(s, s->owners.aborted == 0, "long batches abort no move");
    s->network.delay_us = 150;
    for (unsigned i = 0; i < PRODUCERS; i++) {
        pipeline_finish(&producers[i]);
    }
}

/* Three requests gather while a batch waits. The one in the middle fails, and changes nothing. */
static void fail_in_batch(struct sharded *s, const char *lines, bool is_killed)
{
    static const char incr[] = "MULTI ; INCR {a}k ; INCR {c}k ; EXEC";
    struct trap vote = {.participant = SHARD_C, .kind = TXN_VOTE};
    struct pipeline p[4];

    start_until(s, &p[0], "MSET {a}k 0 {c}k 0", &vote);
    for (unsigned i = 1; i < 4; i++) {
        start_at(s, &p[i], SHARD_A, i == 2 ? lines : incr);
        shard_step_run(s, 20 * MS);
    }
    trap_deliver(s, &vote);
    cross_step_finish(&p[0], "OK");
    if (is_killed) {
        shard_step_run(s, 100 * MS);
        cross_step_expect(s, SHARD_A, "SCRIPT KILL", "OK");
    }
    cross_step_finish(&p[1], "1 1");
    cross_step_finish(&p[2], is_killed ? "ERR" : "OOM");
    cross_step_finish(&p[3], "2 2");
    cross_step_expect(s, SHARD_C, GET_ALL, "2 nil 2");
}

static void cross_refused_in_batch(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);
    struct executor *full = shard_step_leader(s, SHARD_B)->groups[0].executor;

    knob_pin_maxmemory(full, 1, 1, STORE_NOEVICTION);
    fail_in_batch(s, "MSET {a}k 9 {b}k 9 {c}k 9", false);
    knob_pin_maxmemory(full, 0, 0, STORE_NOEVICTION);
    if (!cross_step_has_one_shots()) { /* otherwise the script has a batch of its own */
        fail_in_batch(s, "EVAL while`true`do`redis.call('incr','{a}k')redis.call('incr','{b}k')end 1 {a}k", true);
    }
}

/* The request in the middle needs SHARD_C, which is silent, or has frozen the slot. */
static void decline_in_batch(struct sharded *s, struct process *process)
{
    struct pipeline p;

    cross_step_start(&p, process, "MSET {a}k 1 {b}k 1 ; MSET {a}k 2 {c}k 2 ; MSET {a}k 3 {b}k 3 ; INCR {a}k");
    shard_step_run(s, 400 * MS);
    cross_step_expect(s, SHARD_A, "MSET {A}other 1 {B}other 1", "OK");
    cross_step_release(s);
    cross_step_finish(&p, "4");
    cross_step_expect(s, SHARD_A, GET_ALL, "4 3 2");
}

static void cross_declined_in_batch(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);

    for (unsigned at_leader = 0; at_leader < 2; at_leader++) {
        faults_cut(s, SHARD_A, SHARD_C, true);
        decline_in_batch(s, at_leader ? shard_step_leader(s, SHARD_A) : shard_step_follower(s, SHARD_A));
    }
    cross_step_begin_move(s, "{c}", SHARD_B);
    shard_step_await(s, SHARD_C, STORE_MOVE_FROZEN);
    faults_cut(s, SHARD_C, SHARD_B, true);
    decline_in_batch(s, shard_step_follower(s, SHARD_B));
}

/* --- Long waits --------------------------------------------------------------------------------------------------- */

/* Writes at a participant's leader and at a follower wait for more than ten election timeouts. */
static void wait_long(struct sharded *s, struct pipeline p[2])
{
    start_at(s, &p[0], SHARD_B, "INCR {b}x ; GETDEL {b}x");
    cross_step_start(&p[1], shard_step_follower(s, SHARD_B), "INCR {b}y ; GETDEL {b}y");
    shard_step_run(s, 4000 * MS);
}

static void cross_long_script(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);
    struct pipeline script, p[2];

    start_at(s, &script, SHARD_A, "EVAL while`true`do`redis.call('incr','{b}k')end 1 {a}k");
    shard_step_run(s, 100 * MS);
    wait_long(s, p);
    cross_step_expect(s, SHARD_A, "SCRIPT KILL", "OK");
    cross_step_finish(&script, "ERR");
    cross_step_finish(&p[0], "1");
    cross_step_finish(&p[1], "1");
}

static void cross_long_outage(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);
    struct pipeline held, across, p[2];

    shard_step_expect(s, SHARD_A, "CONFIG SET repeat-writes yes", "OK");
    cross_step_hold_committed(s, &held, "MSET {a}k 1 {b}k 1");
    cross_step_start(&across, shard_step_follower(s, SHARD_A), "MULTI ; INCR {a}k ; INCR {b}k ; EXEC");
    wait_long(s, p);
    cross_step_release(s);
    cross_step_finish(&held, "OK");
    cross_step_finish(&across, "2 2");
    cross_step_finish(&p[0], "1");
    cross_step_finish(&p[1], "1");
}

/* --- Links -------------------------------------------------------------------------------------------------------- */

/* Waiting requests open their tunnels in the event in which the link comes up. */
static void cross_link_returns(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);
    struct pipeline across, within;

    shard_step_crash(s, shard_step_leader(s, SHARD_A));
    shard_step_run(s, 350 * MS);
    start_at(s, &across, SHARD_B, INCR_ALL);
    start_at(s, &within, SHARD_C, "MSET {a}x 1 {A}x 1");
    cross_step_finish(&across, "1 1 1");
    cross_step_finish(&within, "OK");
}

const struct sim_scenario sim_scenarios_cross_protocol[] = {
    SIM_BOTH_BATCHES("cross-write-before-trial", "a write is in a participant's log, and not applied", 1, 2,
                     cross_write_before_trial),
    {"cross-write-in-trial", "a write arrives between two frames", 1, 2, cross_write_in_trial},
    SIM_BOTH_BATCHES("cross-read-overwritten", "a client writes what a prepared batch has only read", 1, 2,
                     cross_read_then_overwritten),
    {"cross-frame-repeated", "a frame arrives twice in its trial", 1, 2, cross_frame_repeated},
    SIM_BOTH_BATCHES("cross-batch-repeated", "a finished batch arrives again, also after a restart", 1, 2,
                     cross_batch_repeated),
    {"cross-trial-dropped", "the next frame arrives after its trial has timed out", 1, 2, cross_trial_dropped},
    SIM_BOTH_BATCHES("cross-prepare-lost", "a participant's leader can't replicate its prepare", 3, 6,
                     cross_prepare_lost),
    SIM_BOTH_BATCHES("cross-vote-late", "participants ask for the outcome before all have voted", 1, 2,
                     cross_vote_late),
    SIM_BOTH_BATCHES("cross-outcome-lost", "the outcome is lost for three election timeouts", 1, 2, cross_outcome_lost),
    SIM_BOTH_BATCHES("cross-commit-slow", "participants ask while the commit entry is being written", 1, 2,
                     cross_commit_slow),
    SIM_BOTH_BATCHES("cross-commit-inherited", "a new coordinator inherits a commit entry", 3, 6,
                     cross_commit_inherited),
    SIM_BOTH_BATCHES("cross-busy-slot", "a write and a move need a slot that each batch locks", 1, 2, cross_busy_slot),
    {"cross-far-shards", "a slot moves while scripts wait for slow round trips", 1, 2, cross_far_shards},
    SIM_BOTH_BATCHES("cross-refused-in-batch", "one request of a batch meets -OOM or SCRIPT KILL", 1, 2,
                     cross_refused_in_batch),
    SIM_BOTH_BATCHES("cross-declined-in-batch", "one request of a pipeline meets a silent shard or a move", 3, 6,
                     cross_declined_in_batch),
    {"cross-long-script", "writes wait for a trial of more than ten election timeouts", 3, 6, cross_long_script},
    SIM_BOTH_BATCHES("cross-long-outage", "forwarded writes wait for a shard, with repeat-writes", 3, 6,
                     cross_long_outage),
    {"cross-link-returns", "requests over several slots wait for a link", 1, 2, cross_link_returns},
    {0},
};
