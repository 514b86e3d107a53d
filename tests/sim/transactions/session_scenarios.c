/* Scenarios of what the client's node does with requests over several slots. */
#include "tests/sim/transactions/steps.h"

/* The reader's node has {c}k at once, and {b}k only after both have changed. */
static void straddle(struct sharded *s, const char *read, const char *write, const char *reply)
{
    struct pipeline reader;

    faults_cut(s, SHARD_C, SHARD_B, true);
    cross_step_start(&reader, shard_step_leader(s, SHARD_C), read);
    shard_step_run(s, 20 * MS);
    cross_step_expect(s, SHARD_A, write, "OK");
    cross_step_release(s);
    cross_step_finish(&reader, reply);
}

static void cross_validated(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);

    straddle(s, "MGET {b}k {c}k", "MSET {a}k 1 {b}k 1 {c}k 1", "1 1");
    straddle(s, "MULTI ; GET {c}k ; GET {b}k ; EXEC", "MSET {a}k 2 {b}k 2 {c}k 2", "2 2");
    straddle(s, "EXISTS {b}k {c}k", "DEL {c}k ; DEL {b}k ; SET {a}k 1", "0");
    shard_step_run(s, 100 * MS);
    faults_cut(s, SHARD_C, SHARD_A, true); /* without a conflict, the coordinator is not needed */
    cross_step_expect(s, SHARD_C, "SET {b}k 3 ; MGET {b}k {c}k {B}k", "3 nil nil");
    cross_step_release(s);
}

static void require_invalidation(struct sharded *s, const char *read, const char *write)
{
    struct pipeline p;

    cross_step_start(&p, shard_step_leader(s, SHARD_C), "HELLO 3 ; CLIENT TRACKING on");
    cross_step_send(&p, read);
    pipeline_expect_push(&p);
    shard_step_run(s, 200 * MS);
    cross_step_expect(s, SHARD_B, write, "OK");
    cross_step_finish(&p, "invalidate {b}k");
}

static void cross_tracking(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);

    require_invalidation(s, "MULTI ; GET {b}k ; SET {c}k 1 ; EXEC", "SET {b}k 1");
    require_invalidation(s, "MGET {a}k {b}k", "SET {b}k 2");
}

#define APPEND_TO_BOTH "EVAL redis.call('append',KEYS[1],'s')`return`redis.call('append','{c}k','s') 1 {b}k"

static void cross_order(struct sim_cluster *first)
{
    static const char *const orders[] = {"CLIENT PIPELINE-ORDER slot", "CLIENT PIPELINE-ORDER connection",
                                         "CLIENT PIPELINE-ORDER batch"};
    struct sharded *s = cross_step_begin(first);
    struct pipeline p;

    for (unsigned i = 0; i < 6; i++) {
        cross_step_start(&p, shard_step_leader(s, i < 3 ? SHARD_B : SHARD_C), orders[i % 3]);
        cross_step_send(&p, "MSET {b}k 1 {c}k 1 ; APPEND {b}k 2 ; " APPEND_TO_BOTH " ; APPEND {b}k 3 ; MGET {b}k {c}k");
        for (unsigned k = 0; k < 3; k++) {
            cross_step_send(&p, "APPEND {b}k 4 ; APPEND {c}k 4");
        }
        cross_step_send(&p, APPEND_TO_BOTH " ; APPEND {c}k 5 ; MGET {b}k {c}k");
        cross_step_finish(&p, "12s3444s 1s444s5");
        pipeline_require(&p, 5, "12s3 1s");
    }
}

static void cross_rerouted(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);
    struct process *node = shard_step_leader(s, SHARD_C);
    struct pipeline writer, reader, calm, disturbed;

    cross_step_start(&calm, node, "MSET {b}w 1 {B}w 1 ; WATCH {b}w {c}w");
    cross_step_start(&disturbed, node, "WATCH {B}k {c}w");
    pipeline_wait(&calm);
    pipeline_wait(&disturbed);
    faults_cut(s, SHARD_C, SHARD_B, true);
    cross_step_start(&writer, node, "MSET {b}k 1 {B}k 1 ; INCR {b}k ; MGET {b}k {B}k");
    cross_step_start(&reader, node, "MGET {b}w {B}w {c}w");
    shard_step_run(s, 10 * MS);
    cross_step_begin_move(s, "{B}", SHARD_A);
    cross_step_await_move(s, "{B}", SHARD_A);
    cross_step_release(s);
    cross_step_finish(&writer, "2 1");
    cross_step_finish(&reader, "1 1 nil");
    cross_step_send(&disturbed, "MULTI ; INCR {c}w ; EXEC");
    cross_step_finish(&disturbed, "nil");
    cross_step_send(&calm, "MULTI ; INCR {c}w ; EXEC");
    cross_step_finish(&calm, "1");
}

#define WAY_US (50 * MS) /* the longest delay of a link, which all frames get if the typical one is twice that */

/* The pipeline repeats its lines 20 times. The client's node has no keys of it. */
static void require_round_trips(struct sharded *s, const char *order, const char *lines, const char *reply, uint64_t n)
{
    struct pipeline p;

    shard_step_run(s, 4 * WAY_US);
    cross_step_start(&p, shard_step_leader(s, SHARD_C), order);
    pipeline_wait(&p);
    const uint64_t begin_us = s->world.now_us;
    for (unsigned i = 0; i < 20; i++) {
        cross_step_send(&p, lines);
    }
    cross_step_finish(&p, reply);
    sim_world_log(&s->world, "the pipeline took %.1f round trips", (double)(s->world.now_us - begin_us) / (2 * WAY_US));
    shard_step_require(s, s->world.now_us - begin_us < (n + 1) * 2 * WAY_US, "a pipeline takes few round trips");
}

static void cross_pipelined(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);

    s->network.delay_us = 2 * WAY_US;
    require_round_trips(s, "CLIENT PIPELINE-ORDER batch", "INCR {a}k ; INCR {b}k", "20", 3);
    require_round_trips(s, "CLIENT PIPELINE-ORDER connection", "GET {a}k ; GET {b}k", "20", 2);
    require_round_trips(s, "CLIENT PIPELINE-ORDER connection", "MGET {a}k {b}k", "20 20", 2);
}

const struct sim_scenario sim_scenarios_cross_session[] = {
    SIM_BOTH_BATCHES("cross-validated", "keys change between the parts of a read over two shards", 1, 2,
                     cross_validated),
    SIM_BOTH_BATCHES("cross-tracking", "a client caches keys that it has read across shards", 1, 2, cross_tracking),
    SIM_BOTH_BATCHES("cross-order", "a pipeline alternates between shards and the coordinator, in each order", 1, 2,
                     cross_order),
    {"cross-rerouted", "one slot of a request moves while it is under way, or watched", 1, 2, cross_rerouted},
    SIM_BOTH_BATCHES("cross-pipelined", "pipelines that change shard at each command take few round trips", 1, 2,
                     cross_pipelined),
    {0},
};
