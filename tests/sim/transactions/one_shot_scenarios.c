/* Scenarios with several coordinators (docs/internals/TRANSACTIONS.md, section One-shot batches).
 * The election timeout is 300 ms. */
#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/files/commits.h"
#include "tests/sim/groups/reply_parser.h"
#include "tests/sim/sim_knobs.h"
#include "tests/sim/transactions/traps.h"

#define GET_ALL "MGET {a}k {b}k {c}k"
#define INCR_C_B "MULTI ; INCR {c}k ; INCR {b}k ; EXEC"

/* The first key of a request chooses its coordinator. After the moves, the leaders log the new owners, and let no batch
 * lock slots meanwhile. */
static struct sharded *begin(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);

    sim_knobs.server.first_key_coordinates = true;
    shard_step_run(s, 2 * SECOND);
    return s;
}

static void start_at(struct sharded *s, struct pipeline *p, unsigned shard, const char *lines)
{
    cross_step_start(p, shard_step_leader(s, shard), lines);
}

static void expect_within(struct sharded *s, uint64_t limit_us, unsigned shard, const char *lines, const char *reply)
{
    const uint64_t began_us = s->world.now_us;

    cross_step_expect(s, shard, lines, reply);
    shard_step_require(s, s->world.now_us - began_us <= limit_us, "a request waits only for its own shards and slots");
}

static void slow_down_disk(struct sharded *s, unsigned shard, uint64_t latency_us)
{
    struct sim_disk *disk = &shard_step_leader(s, shard)->groups[0].node->disk;

    disk->latency_us = 1000 * SECOND;
    disk->latency_max_us = latency_us;
}

/* SHARD_C commits INCR_C_B, and SHARD_B stays prepared until traps_remove. */
static void hold_committed(struct sharded *s, struct trap *outcomes)
{
    *outcomes = (struct trap){.participant = SHARD_B, .kind = TXN_OUTCOME, .takes_all = true};
    trap_set(s, outcomes);
    cross_step_expect(s, SHARD_C, INCR_C_B, "1 1");
    shard_step_require(s, store_prepared(sharded_store(s, SHARD_B)) != NULL, "the participant is still prepared");
}

/* --- Independence ------------------------------------------------------------------------------------------------- */

static void one_shot_without_first(struct sim_cluster *first)
{
    struct sharded *s = begin(first);

    shard_step_crash(s, shard_step_leader(s, SHARD_A));
    expect_within(s, 20 * MS, SHARD_B, INCR_C_B " ; MSET {b}k 2 {c}k 2 ; DEL {b}k {c}k", "2");
    shard_step_run(s, 200 * MS);
    expect_within(s, 20 * MS, SHARD_C, "SET {b}k 1 ; RENAME {b}k {c}k ; MGET {b}k {c}k", "nil 1");
}

/* The two requests share a batch at first. The one for healthy shards waits for an eighth of a timeout, once. */
static void one_shot_slow_shard(struct sim_cluster *first)
{
    struct sharded *s = begin(first);
    struct pipeline slow;

    slow_down_disk(s, SHARD_C, 200 * MS);
    start_at(s, &slow, SHARD_A, "MSET {a}k 1 {c}k 1");
    shard_step_run(s, 1 * MS);
    expect_within(s, 60 * MS, SHARD_A, "MSET {A}k 1 {b}k 1", "OK");
    for (unsigned i = 0; i < 10; i++) {
        cross_step_send(&slow, "MSET {a}k 2 {c}k 2");
        shard_step_run(s, 70 * MS);
        expect_within(s, 10 * MS, SHARD_A, "MSET {A}k 2 {b}k 2", "OK");
        expect_within(s, 10 * MS, SHARD_A, "SET {a}other 1", "OK");
    }
    cross_step_finish(&slow, "OK");
}

/* The horizon of SHARD_C passes the id of the batch that the first shard has not decided. */
static void one_shot_horizons(struct sim_cluster *first)
{
    struct sharded *s = begin(first);
    struct trap vote = {.participant = SHARD_B, .kind = TXN_VOTE};
    struct pipeline p;

    trap_set(s, &vote);
    start_at(s, &p, SHARD_A, "MULTI ; INCR {a}k ; INCR {b}k ; EXEC");
    trap_await(s, &vote);
    for (unsigned i = 0; i < 3; i++) {
        expect_within(s, 10 * MS, SHARD_C, "MSET {c}k 1 {B}k 1", "OK");
    }
    trap_deliver(s, &vote);
    traps_remove(s);
    cross_step_finish(&p, "1 1");
    cross_step_expect(s, SHARD_B, GET_ALL, "1 1 1");
}

/* --- Conflicts ---------------------------------------------------------------------------------------------------- */

struct producer {
    unsigned shard; /* of its node */
    const char *line;
    struct pipeline p;
};

/* Each producer keeps one request in flight for so long. */
static void produce(struct sharded *s, struct producer *all, unsigned n, uint64_t duration_us)
{
    for (const uint64_t until_us = s->world.now_us + duration_us; !s->world.violated && s->world.now_us < until_us;) {
        for (struct producer *at = all; at < all + n; at++) {
            if (at->p.n_sent == 0) {
                start_at(s, &at->p, at->shard, at->line);
            } else if (at->p.n_replies == at->p.n_sent && at->p.n_sent < PIPELINE_DEPTH) {
                cross_step_send(&at->p, at->line);
            }
            shard_step_run(s, 100);
        }
    }
}

static void finish_all(struct sharded *s, struct producer *all, unsigned n, unsigned least)
{
    for (struct producer *at = all; at < all + n; at++) {
        sim_world_log(&s->world, "\"%s\" has %u replies", at->line, at->p.n_replies);
        shard_step_require(s, at->p.n_replies >= least, "each producer makes progress");
        cross_step_finish(&at->p, "OK");
    }
}

/* Three coordinators need the same three slots, and each has one of them. */
static void one_shot_cycle(struct sim_cluster *first)
{
    struct sharded *s = begin(first);
    struct producer all[] = {{.shard = SHARD_A, .line = "MSET {a}k a {b}k a {c}k a"},
                             {.shard = SHARD_B, .line = "MSET {b}k b {c}k b {a}k b"},
                             {.shard = SHARD_C, .line = "MSET {c}k c {a}k c {b}k c"}};

    s->network.delay_us = 1 * MS;
    produce(s, all, 3, 500 * MS);
    finish_all(s, all, 3, 10);
    cross_step_expect(s, SHARD_A,
                      "EVAL local`v=redis.call('MGET',unpack(KEYS))return`v[1]==v[2]and`v[2]==v[3] 3 {a}k {b}k {c}k",
                      "1");
}

/* Two coordinators keep one slot of SHARD_B locked each, and never release them together: an outcome is held back until
 * the next batch of the other coordinator has its lock. */
static void lock_in_turns(struct sharded *s, const char *line)
{
    static const char *const lines[] = {"MSET {a}k 1 {b}k 1", "MSET {c}k 1 {B}k 1"};
    struct trap votes[2];
    struct pipeline turns[2], wide;

    for (unsigned i = 0; i < 8 && (i < 3 || wide.n_replies == 0); i++) {
        struct trap *vote = &votes[i % 2];
        if (i == 2) {
            start_at(s, &wide, SHARD_B, line);
            shard_step_run(s, 5 * MS);
        }
        if (i >= 2 && vote->len > 0) {
            trap_deliver(s, vote);
        }
        *vote = (struct trap){.participant = SHARD_B, .kind = TXN_VOTE};
        trap_set(s, vote);
        if (i < 2) {
            start_at(s, &turns[i], i == 0 ? SHARD_A : SHARD_C, lines[i]);
        } else {
            cross_step_send(&turns[i % 2], lines[i % 2]);
        }
        shard_step_run(s, 10 * MS);
        traps_remove(s);
    }
    shard_step_require(s, wide.n_replies == 1, "a request for two slots is not passed by later ones for each");
    pipeline_finish(&turns[0]);
    pipeline_finish(&turns[1]);
    cross_step_finish(&wide, "OK");
}

static void one_shot_wide_claim(struct sim_cluster *first)
{
    lock_in_turns(begin(first), "MSET {b}k 3 {B}k 3 {A}k 3");
}

static void one_shot_wide_write(struct sim_cluster *first)
{
    lock_in_turns(begin(first), "MSET {b}k 3 {B}k 3");
}

/* The first request waits in the slow lane when the second one comes, which needs only healthy shards. */
static void one_shot_pipeline(struct sim_cluster *first)
{
    struct sharded *s = begin(first);
    struct pipeline p;

    slow_down_disk(s, SHARD_C, 200 * MS);
    cross_step_start(&p, shard_step_leader(s, SHARD_A), "MSET {a}k 0 {c}k 0");
    pipeline_wait(&p);
    cross_step_send(&p, "MSET {a}k 1 {c}k 1");
    shard_step_run(s, 10 * MS);
    cross_step_send(&p, "MSET {A}k 2 {b}k 2");
    cross_step_await_change(s, "{b}k");
    cross_step_expect(s, SHARD_A, "GET {a}k", "1");
    cross_step_finish(&p, "OK");
}

static void one_shot_beside_scripts(struct sim_cluster *first)
{
    struct sharded *s = begin(first);
    struct producer all[] = {
        {.shard = SHARD_A, .line = "EVAL redis.call('set',KEYS[1],1)return`redis.call('set',KEYS[2],1) 2 {b}k {c}k"},
        {.shard = SHARD_A, .line = "EVAL redis.call('set',KEYS[1],1)return`redis.call('set',KEYS[2],1) 2 {b}k {c}k"},
        {.shard = SHARD_B, .line = "MSET {b}k 2 {c}k 2"}};

    s->network.delay_us = 1 * MS;
    produce(s, all, 3, 500 * MS);
    finish_all(s, all, 3, 12);
}

/* Two coordinators wait for the slow first shard, and keep {b} and {c} locked nearly all the time. */
static void script_beside_slow_batches(struct sim_cluster *first, const char *keys)
{
    struct sharded *s = begin(first);
    struct producer slow[] = {{.shard = SHARD_B, .line = "MSET {B}k 1 {c}k 1 {A}k 1"},
                              {.shard = SHARD_C, .line = "MSET {C}k 1 {b}k 1 {a}k 1"}};
    struct pipeline script;
    char line[128];

    slow_down_disk(s, SHARD_A, 100 * MS);
    produce(s, slow, 1, 50 * MS);
    produce(s, slow, 2, 500 * MS);
    (void)snprintf(line, sizeof line, "EVAL return`redis.call('del',KEYS[1])+redis.call('del',KEYS[2]) 2 %s", keys);
    pipeline_connect(&script, shard_step_leader(s, SHARD_A), false);
    for (unsigned i = 0; i < 4; i++) {
        cross_step_send(&script, line);
        produce(s, slow, 2, 1500 * MS);
        shard_step_require(s, script.n_replies == script.n_sent, "a script keeps one slot while it waits for the next");
    }
    cross_step_finish(&script, "2");
    finish_all(s, slow, 2, 3);
}

static void one_shot_script_ascends(struct sim_cluster *first)
{
    script_beside_slow_batches(first, "{b}k {c}k");
}

static void one_shot_script_descends(struct sim_cluster *first)
{
    script_beside_slow_batches(first, "{c}k {b}k");
}

/* The script meets the lock of {b}, and does not need that slot when it runs again. */
static void one_shot_script_turns(struct sim_cluster *first)
{
    struct sharded *s = begin(first);
    struct trap outcomes;
    struct pipeline script;

    hold_committed(s, &outcomes);
    start_at(s, &script, SHARD_A, "EVAL return`redis.call('get',KEYS[1])or`redis.call('incr','{b}k') 2 {a}k {C}k");
    shard_step_run(s, 20 * MS);
    cross_step_expect(s, SHARD_A, "SET {a}k done", "OK");
    traps_remove(s);
    cross_step_finish(&script, "done");
    cross_step_expect(s, SHARD_B, "GET {b}k", "1");
    expect_within(s, 10 * MS, SHARD_C, INCR_C_B, "2 2");
}

/* SHARD_C is slow, and a batch that waits for it always has a slot of SHARD_B. One request shares {A} with it, and a
 * read of all keys waits for its lock. Neither keeps later requests for {A} and {B} waiting. */
static void one_shot_slow_bystanders(struct sim_cluster *first)
{
    struct sharded *s = begin(first);
    struct producer slow[] = {{.shard = SHARD_A, .line = "MSET {a}k 1 {b}k 1 {c}k 1"},
                              {.shard = SHARD_A, .line = "MSET {a}k 2 {b}k 2 {c}k 2"}};
    struct pipeline once, count;

    slow_down_disk(s, SHARD_C, 100 * MS);
    produce(s, slow, 2, 300 * MS);
    start_at(s, &once, SHARD_A, "MSET {A}k 1 {c}other 1");
    produce(s, slow, 2, 1000 * MS);
    cross_step_finish(&once, "OK");
    pipeline_connect(&count, shard_step_leader(s, SHARD_B), true);
    for (unsigned i = 0; i < 20; i++) {
        if (count.n_replies == count.n_sent) {
            pipeline_send(&count, "DBSIZE");
        }
        produce(s, slow, 2, 30 * MS);
        expect_within(s, 20 * MS, SHARD_A, "MSET {A}k 2 {B}k 2", "OK");
    }
    shard_step_require(s, count.n_replies >= 2, "a read of all keys finds a moment without locks");
    pipeline_finish(&count);
    finish_all(s, slow, 2, 2);
}

/* No slot is hot, so the lowest shard of each pipeline coordinates it. */
static void one_shot_next_pipeline(struct sim_cluster *first)
{
    struct sharded *s = cross_step_begin(first);
    struct pipeline p;

    shard_step_run(s, 2 * SECOND);
    start_at(s, &p, SHARD_C, "MSET {a}k 1 {b}k 1 ; MSET {A}k 1 {c}k 1");
    pipeline_wait(&p);
    shard_step_run(s, 10 * MS);
    slow_down_disk(s, SHARD_A, 200 * MS);
    cross_step_send(&p, "MSET {B}k 1 {C}k 1 ; MSET {b}k 2 {c}k 2");
    shard_step_run(s, 20 * MS);
    shard_step_require(s, p.n_replies == 4, "a pipeline does not wait for a shard of the one before");
    cross_step_finish(&p, "OK");
}

/* Each check depends on the one before, so each pass corrects only one guess. */
static void one_shot_chain(struct sim_cluster *first)
{
    struct sharded *s = begin(first);
    struct pipeline p;
    char line[64];

    pipeline_connect(&p, shard_step_leader(s, SHARD_B), false);
    for (unsigned i = 0; i < 100; i++) {
        (void)snprintf(line, sizeof line, "MSETNX {%c}%u 1 {%c}%u 1", "bc"[i % 2], i, "cb"[i % 2], i + 1);
        cross_step_send(&p, line);
    }
    cross_step_finish(&p, "0");
    pipeline_require(&p, 98, "1");
    shard_step_require(s, cross_step_stats(s, SHARD_B).cross_aborts <= 10,
                       "a pipeline of wrong guesses goes to the first shard");
}

static void one_shot_wrong_guess(struct sim_cluster *first)
{
    struct sharded *s = begin(first);

    cross_step_expect(s, SHARD_A, "SET {b}k old ; MSETNX {a}k 1 {b}k 1 {c}k 1", "0");
    cross_step_expect(s, SHARD_A, GET_ALL, "nil old nil");
    cross_step_expect(s, SHARD_A, "MULTI ; SET {a}k 1 ; MSETNX {c}k 1 {b}k 1 ; INCR {c}k ; EXEC", "OK 0 1");
}

/* The client's node learns by a barrier that its request was not logged, and sends it again. */
static void one_shot_barrier(struct sim_cluster *first)
{
    struct sharded *s = begin(first);
    struct trap vote = {.participant = SHARD_B, .kind = TXN_VOTE};
    struct pipeline p;

    trap_set(s, &vote);
    start_at(s, &p, SHARD_A, INCR_C_B);
    trap_await(s, &vote);
    traps_remove(s);
    network_break(&s->network, SHARD_A, SHARD_C);
    network_break(&s->network, SHARD_C, SHARD_A);
    cross_step_await_proposal(s, SHARD_C);
    trap_deliver(s, &vote);
    cross_step_finish(&p, "1 1");
    cross_step_expect(s, SHARD_A, GET_ALL, "nil 1 1");
}

/* --- Backups, and coordinators that leave ------------------------------------------------------------------------- */

struct cut {
    struct sharded *sharded;
    struct commits *commits;
    unsigned shard;
    bool has_reply;
};

/* The lists of batches follow the array's head, the file's size and three sets of slots. */
static size_t cut_cb(void *ctx, const char *bytes, size_t len)
{
    struct cut *cut = ctx;
    struct iovec lists[3] = {{0}};
    struct sim_reply reply;

    sim_reply_init(&reply);
    const size_t taken = reply_parse(bytes, len, &reply);
    for (unsigned i = 5, n = 0; taken > 0 && i < reply.n && n < 3; i++) {
        if (reply.values[i].type == SIM_VALUE_BULK) {
            lists[n++] = (struct iovec){(void *)(uintptr_t)sim_reply_bytes(&reply, i), reply.values[i].len};
        }
    }
    cut->has_reply = taken > 0;
    shard_step_require(cut->sharded, taken == 0 || (reply.n >= 5 && commits_add_cut(cut->commits, cut->shard, lists)),
                       "CUT succeeds");
    sim_reply_fini(&reply);
    return taken;
}

static void cut_broken_cb(void *ctx)
{
    shard_step_require(((struct cut *)ctx)->sharded, false, "the connection of a backup lasts");
}

static bool has_cut(struct sharded *s, void *cut)
{
    (void)s;
    return ((struct cut *)cut)->has_reply;
}

/* As `lockstep backup` does. Returns the sources whose batches count in the file of SHARD_B. */
static struct store_sources cut_all(struct sharded *s)
{
    struct commits *commits = calloc(1, sizeof *commits);
    struct store_sources sources;
    char lines[3][100];

    assert(commits != NULL);
    for (unsigned shard = SHARD_A; shard <= SHARD_C; shard++) {
        const char *reply = shard_step_ask(s, shard, "LOCKSTEP SNAPSHOT HOLD"), *last = strrchr(reply, ' ');
        (void)snprintf(lines[shard], sizeof lines[shard], "LOCKSTEP SNAPSHOT CUT %.*s",
                       last != NULL ? (int)(last - reply) : 0, reply);
    }
    for (unsigned shard = SHARD_A; shard <= SHARD_C; shard++) {
        struct cut cut = {s, commits, shard, false};
        struct process *leader = shard_step_leader(s, shard);
        struct conn *conn = conn_open(leader, &(struct conn_client){&cut, cut_cb, cut_broken_cb, true},
                                      sim_random_fork(&leader->random, shard));
        conn_send_line(conn, lines[shard]);
        (void)sharded_until(s, has_cut, &cut, "the leader takes a snapshot");
        conn_hang_up(conn);
    }
    shard_step_require(s, commits_of(commits, SHARD_B, &sources), "all coordinators are heard");
    free(commits);
    return sources;
}

/* SHARD_B holds a committed batch of SHARD_C, and an undecided one of SHARD_A. Its store stands for its file. */
static void one_shot_backup(struct sim_cluster *first)
{
    struct sharded *s = begin(first);
    struct trap outcomes, vote = {.participant = SHARD_B, .kind = TXN_VOTE};
    struct pipeline p;

    hold_committed(s, &outcomes);
    trap_set(s, &vote);
    start_at(s, &p, SHARD_A, "MSET {a}k 1 {B}k 1");
    trap_await(s, &vote);
    const struct store_sources sources = cut_all(s);
    losses_begin(s);
    losses_back_up(s, SHARD_B);
    struct store *file = s->losses.of[SHARD_B].backups[0];
    shard_step_require(s, store_prepared_at(file, 1) != NULL, "the file has two prepared batches");
    store_prepared_resolve_all(file, &sources);
    shard_step_require(s, store_key_revision(file, arg_of("{b}k")) != 0, "a restore has all of a committed batch");
    shard_step_require(s, store_key_revision(file, arg_of("{B}k")) == 0, "a restore has nothing of an undecided batch");
    traps_remove(s);
    cross_step_finish(&p, "OK");
}

static bool has_no_slots(struct sharded *s, void *unused)
{
    (void)unused;
    return memchr(s->owners.of[0], SHARD_C, KEY_SLOTS) == NULL;
}

static bool is_retired(struct sharded *s, void *unused)
{
    (void)unused;
    return (admins_facts(s).retired >> SHARD_C & 1) != 0;
}

static void one_shot_remove_coordinator(struct sim_cluster *first)
{
    struct sharded *s = begin(first);
    struct trap outcomes;

    hold_committed(s, &outcomes);
    s->op.removed = UINT64_C(1) << SHARD_C;
    shard_step_expect(s, SHARD_A, "LOCKSTEP SHARD REMOVE shard2", "OK");
    (void)sharded_until(s, has_no_slots, NULL, "the coordinator loses its slots");
    shard_step_run(s, 5 * SECOND);
    traps_remove(s);
    (void)sharded_until(s, is_retired, NULL, "the coordinator is retired");
    cross_step_expect(s, SHARD_B, GET_ALL, "nil 1 1");
}

static bool has_finished(struct sharded *s, void *unused)
{
    (void)unused;
    return store_prepared(sharded_store(s, SHARD_A)) == NULL;
}

/* SHARD_C begins again without data. One participant has got the outcome, so the other must commit, too. */
static void one_shot_recover_coordinator(struct sim_cluster *first)
{
    struct sharded *s = begin(first);
    struct trap outcomes = {.participant = SHARD_B, .kind = TXN_OUTCOME, .takes_all = true};

    losses_begin(s);
    trap_set(s, &outcomes);
    cross_step_expect(s, SHARD_C, "MSET {c}k 1 {a}k 1 {b}k 1", "OK");
    (void)sharded_until(s, has_finished, NULL, "one participant finishes");
    losses_inflict(s, SHARD_C, LOSS_EMPTY, 50 * MS);
    shard_step_run(s, 20 * MS);
    traps_remove(s);
    losses_await(s);
    cross_step_expect(s, SHARD_C, "MULTI ; INCR {c}k ; INCR {a}k ; INCR {b}k ; EXEC", "1 2 2");
}

const struct sim_scenario sim_scenarios_one_shot[] = {
    {"one-shot-without-first", "two shards write together while the first is down", 1, 2, one_shot_without_first},
    {"one-shot-slow-shard", "a coordinator serves a slow and a healthy participant", 1, 2, one_shot_slow_shard},
    {"one-shot-horizons", "a participant hears of one coordinator while it waits for another", 1, 2, one_shot_horizons},
    {"one-shot-cycle", "three coordinators need each other's slots", 1, 2, one_shot_cycle},
    {"one-shot-wide-claim", "a batch needs two slots that others lock in turns", 1, 2, one_shot_wide_claim},
    {"one-shot-wide-write", "a write within one shard needs them", 1, 2, one_shot_wide_write},
    {"one-shot-pipeline", "a pipeline has requests for both lanes", 1, 2, one_shot_pipeline},
    {"one-shot-beside-scripts", "interactive batches need the same slots all the time", 1, 2, one_shot_beside_scripts},
    {"one-shot-script-ascends", "a script needs two slots that slow batches lock in turns", 1, 2,
     one_shot_script_ascends},
    {"one-shot-script-descends", "the same, and it uses the higher shard first", 1, 2, one_shot_script_descends},
    {"one-shot-script-turns", "a script no longer needs the slot that it has waited for", 1, 2, one_shot_script_turns},
    {"one-shot-slow-bystanders", "requests wait for a slow batch, and others share their slots", 1, 2,
     one_shot_slow_bystanders},
    {"one-shot-next-pipeline", "a connection has used a shard that is slow now", 1, 2, one_shot_next_pipeline},
    {"one-shot-chain", "a pipeline of checks that depend on each other", 1, 2, one_shot_chain},
    {"one-shot-wrong-guess", "a check fails that the coordinator has taken to pass", 1, 2, one_shot_wrong_guess},
    {"one-shot-barrier", "a client's node gives up a request that waits for votes", 1, 2, one_shot_barrier},
    {"one-shot-backup", "a backup meets prepared batches of two coordinators", 1, 2, one_shot_backup},
    {"one-shot-remove-coordinator", "a shard is removed before its participant knows the outcome", 1, 2,
     one_shot_remove_coordinator},
    {"one-shot-recover-coordinator", "a shard is lost before one of its participants knows the outcome", 1, 2,
     one_shot_recover_coordinator},
    {0},
};
