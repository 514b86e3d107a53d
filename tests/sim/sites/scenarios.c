/* Each scenario is the counter-example that justifies one rule of docs/internals/MERGE.md. The planted bug of the same
 * name breaks that rule. */
#include "tests/sim/sites/scenarios.h"

#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/levels.h"
#include "store/arg.h"
#include "tests/sim/sites/moves.h"
#include "tests/sim/sites/workload.h"

#define N_KEYS 60u /* so many that a comparison takes several batches */
#define PIPELINED 200u
#define TURNS_MAX 1000u
#define SILENCE_MS 20000u
#define SESSION_MS 5000u

struct cast {
    struct sites *sites;
    struct site *a, *b, *c;
};

static void expect(const struct cast *s, bool is_true, const char *what)
{
    if (!is_true) {
        sim_world_violation(s->sites->world, "scenario", "expected: %s", what);
    }
}

/* --- Lives and deadlines ------------------------------------------------------------------------------------------ */

static void log_in(const struct cast *s, const char *key)
{
    site_expect(s->a, "*2 :1 :1", "HSET %s user ann; PEXPIRE %s %u", key, key, SESSION_MS);
    sites_settle(s->sites);
}

static void refresh_revives(const struct cast *s)
{
    log_in(s, "d:session");
    site_expect(s->a, ":1", "DEL d:session");
    site_expect(s->b, "*2 :1 :1", "HSET d:session seen 1; PEXPIRE d:session 60000");
    sites_settle(s->sites);
    sites_expect(s->sites, ":0", "EXISTS d:session");
}

static void expiry_deletes(const struct cast *s)
{
    log_in(s, "d:session");
    site_isolate(s->a);
    site_expect(s->b, ":1", "PEXPIRE d:session 1000000");
    sites_run(s->sites, UINT64_C(2) * SILENCE_MS);
    site_expect(s->a, ":0", "EXISTS d:session");
    sites_settle(s->sites);
    sites_expect(s->sites, "$ann", "HGET d:session user");

    /* The extension outlives the origin that made it. */
    log_in(s, "d:other");
    site_isolate(s->b);
    site_expect(s->b, ":1", "PEXPIRE d:other 1000000");
    site_recover(s->b, s->b->dataset.n_entries);
    sites_run(s->sites, UINT64_C(2) * SILENCE_MS);
    sites_settle(s->sites);
    sites_expect(s->sites, "$ann", "HGET d:other user");
}

static void del_skips_expired(const struct cast *s)
{
    log_in(s, "d:session");
    site_isolate(s->a);
    site_expect(s->b, ":1", "PEXPIRE d:session 1000000");
    sites_run(s->sites, SESSION_MS);
    site_expect(s->a, ":0", "DEL d:session");
    sites_settle(s->sites);
    sites_expect(s->sites, ":0", "EXISTS d:session");
}

static void deadline_forgotten(const struct cast *s)
{
    site_expect(s->a, "*2 :1 :1", "INCR u:rate; PEXPIRE u:rate %u", SESSION_MS);
    sites_settle(s->sites);
    site_expect(s->a, ":1", "DEL u:rate");
    site_expect(s->b, ":2", "INCR u:rate");
    sites_settle(s->sites);
    sites_expect(s->sites, "$1", "GET u:rate");
    sites_run(s->sites, SESSION_MS);
    sites_expect(s->sites, "_", "GET u:rate");
}

static void cleanup_unstamped(const struct cast *s)
{
    log_in(s, "d:session");
    site_expect(s->a, ":1", "DEL d:session");
    site_expect(s->b, ":1", "HINCRBY d:session visits 1");
    site_hear(s->a, s->b); /* the field has no life, and leaves a marker */
    sites_settle(s->sites);
    expect(s, site_info(s->a)->markers == 0, "B has learnt of the marker, and dropped it");
}

/* --- Markers ------------------------------------------------------------------------------------------------------ */

static void delete_and_increment(const struct cast *s)
{
    site_expect(s->b, ":5", "INCRBY u:count 5");
    sites_settle(s->sites);
    site_expect(s->a, ":1", "DEL u:count");
    site_expect(s->b, ":6", "INCR u:count");
}

static void no_marker(const struct cast *s)
{
    delete_and_increment(s);
    sites_settle(s->sites);
    sites_expect(s->sites, "$1", "GET u:count");
}

static void marker_early(const struct cast *s)
{
    delete_and_increment(s);
    site_hear(s->c, s->a);
    site_hear(s->c, s->b);
    site_expect(s->c, "$1", "GET u:count");
}

/* --- Gaps --------------------------------------------------------------------------------------------------------- */

static void gap_ignored(const struct cast *s)
{
    site_expect(s->a, "+OK", "SET u:first 1");
    site_install(s->b, s->a);
    site_expect(s->a, "+OK", "SET u:second 2");
    site_hear(s->b, s->a);
    site_expect(s->b, "*2 $1 $2", "MGET u:first u:second");
}

static void jump_as_step(const struct cast *s)
{
    site_expect(s->a, "+OK", "SET u:key 1");
    site_install(s->b, s->a);
    site_hear(s->b, s->a);
    site_hear(s->c, s->b);
    site_expect(s->c, "$1", "GET u:key");
}

/* One entry with the same command many times. */
static void pipeline(struct site *site, const struct iovec *argv, unsigned argc)
{
    const struct store_request request = {
        .command = store_command_find(argv[0].iov_base, argv[0].iov_len), .argv = argv, .argc = argc};
    struct store_record *record = store_record_new(&request), *records[PIPELINED];
    bool is_ok[PIPELINED];
    for (unsigned i = 0; i < PIPELINED; i++) {
        records[i] = record;
    }
    dataset_append(site_dataset(site), records, PIPELINED, is_ok);
    free(record);
}

static void short_commands(const struct cast *s)
{
    site_expect(s->a, ":20000", "SETRANGE u:log 19999 x");
    sites_settle(s->sites);
    site_hear(s->b, s->a);
    const uint64_t steps = site_info(s->b)->steps;
    pipeline(s->a, (struct iovec[]){arg_of("APPEND"), arg_of("u:log"), arg_of("x")}, 3);
    site_hear(s->b, s->a);
    expect(s, site_info(s->b)->steps == steps + 1, "the edits of one entry are one step");
    pipeline(s->a, (struct iovec[]){arg_of("COPY"), arg_of("u:log"), arg_of("u:copy"), arg_of("REPLACE")}, 4);
    sites_settle(s->sites);
    sites_expect(s->sites, ":20200", "STRLEN u:copy");
    expect(s, sites_comparisons(s->sites) == 0, "linked regions need no comparison");
}

static void one_sided(const struct cast *s)
{
    site_expect(s->a, "+OK", "SET u:key 1");
    sites_settle(s->sites);
    site_expect(s->a, ":1", "DEL u:key");
    site_install(s->b, s->a);
    site_hear(s->b, s->a);
    site_expect(s->b, "_", "GET u:key");
}

/* --- Contexts ----------------------------------------------------------------------------------------------------- */

/* In one step, whose size the queues allow. */
static void fill(struct site *site)
{
    site_expect(site, "_", "EVAL for i = 0, %u do redis.call('HINCRBY', 'u:' .. i, 'c', 1) end", N_KEYS - 1);
}

/* The number of a filled key that the site has or lacks. N_KEYS: there is none. */
static unsigned find_key(struct site *site, bool exists)
{
    unsigned i = 0;
    while (i < N_KEYS && (site_ask(site, "EXISTS u:%u", i)[1] == '1') != exists) {
        i++;
    }
    return i;
}

/* Runs the merger until a batch of a comparison has left a context. */
static void compare_a_part(const struct cast *s, struct site *site)
{
    for (unsigned i = 0; i < TURNS_MAX && (site_info(site)->n_contexts == 0 && store_keys(site->dataset.store) == 0);
         i++) {
        if (site->n_proposed == 0 && !site_propose(site)) {
            (void)sim_world_step(s->sites->world, s->sites->world->now_us + 10000);
        }
        site_commit(site, 1);
    }
}

/* C writes many keys. B compares some of them, and then loses its copy. Gives the number of one that B has. */
static unsigned interrupt_comparison(const struct cast *s)
{
    fill(s->c);
    site_install(s->b, s->c);
    compare_a_part(s, s->b);
    site_elect(s->b, true);
    s->b->copies[s->c->id].is_absent = true;
    const unsigned key = find_key(s->b, true);
    expect(s, key < N_KEYS && find_key(s->b, false) < N_KEYS, "the comparison is half done");
    return key;
}

static void no_context(const struct cast *s)
{
    const unsigned key = interrupt_comparison(s);
    site_expect(s->b, ":1", "DEL u:%u", key);
    site_hear(s->a, s->c);
    site_hear(s->b, s->a); /* C's step comes by way of A */
    site_expect(s->b, ":0", "EXISTS u:%u", key);
}

static void context_not_sent(const struct cast *s)
{
    site_expect(s->c, "_", "EVAL for i = 0, %u do redis.call('SADD', 'u:' .. i, 'm') end", N_KEYS - 1);
    site_install(s->b, s->c);
    compare_a_part(s, s->b);
    site_elect(s->b, true);
    const unsigned key = find_key(s->b, true);
    site_expect(s->b, ":1", "DEL u:%u", key); /* it leaves no marker: neither A nor B has any cell of the key */
    site_install(s->a, s->b);
    site_hear(s->a, s->b);
    site_hear(s->a, s->c);
    site_expect(s->a, ":0", "EXISTS u:%u", key);
}

static void needs_no_context(const struct cast *s)
{
    const unsigned key = interrupt_comparison(s);
    site_expect(s->b, ":1", "HSET u:%u b 2", key);
    site_hear(s->a, s->b);
    site_expect(s->a, "*2 $1 $2", "HMGET u:%u c b", key);
}

static void context_shared(const struct cast *s)
{
    const unsigned compared = interrupt_comparison(s);
    const unsigned other = find_key(s->b, false);
    site_expect(s->b, "*2 :3 :2", "HINCRBY u:%u c 2; HINCRBY u:%u c 2", compared, other);
    site_hear(s->a, s->c);
    site_hear(s->a, s->b);
    site_expect(s->a, "*2 $3 $3", "HGET u:%u c; HGET u:%u c", compared, other);
}

static void steps_in_comparison(const struct cast *s)
{
    site_work(s->a);
    site_expect(s->c, "+OK", "SET u:key 1");
    site_hear(s->b, s->c);
    site_expect(s->b, ":1", "DEL u:key");
    site_follow(s->a, s->c, UINT_MAX);
    while (site_propose(s->a)) {
    }
    site_elect(s->a, true); /* C's step is on its way */
    s->a->copies[s->c->id].is_absent = true;
    site_install(s->a, s->b);
    for (unsigned i = 0; i < TURNS_MAX && !store_merger_pins_copy(s->a->merger, 0); i++) {
        (void)sim_world_step(s->sites->world, s->sites->world->now_us + 1000);
        site_commit(s->a, UINT_MAX);
        (void)site_propose(s->a);
    }
    site_commit(s->a, UINT_MAX);
    while (site_propose(s->a)) { /* the walk finds the key in neither store */
    }
    site_commit_late(s->a);
    site_expect(s->a, "$1", "GET u:key");
    site_hear(s->a, s->b);
    site_expect(s->a, "_", "GET u:key");
}

/* --- Lost regions and escrow -------------------------------------------------------------------------------------- */

static void seal_early(const struct cast *s)
{
    site_expect(s->c, "+OK", "SET u:key 1");
    site_hear(s->b, s->c);
    site_recover(s->c, s->sites->n_first_entries);
    site_isolate(s->b);
    sites_run(s->sites, 3000);
    sites_settle(s->sites);
    sites_expect(s->sites, "$1", "GET u:key");
}

static void spend_total(const struct cast *s)
{
    site_expect(s->a, ":1", "INCR b:stock");
    site_hear(s->b, s->a);
    site_expect(s->a, ":0", "DECR b:stock");
    site_expect(s->b, "-" STORE_SHARE_SHORT, "DECR b:stock");
    sites_settle(s->sites);
    sites_expect(s->sites, "$0", "GET b:stock");
}

static void adopt_early(const struct cast *s)
{
    const uint32_t lost = s->c->origin;
    site_expect(s->c, ":10", "INCRBY b:stock 10");
    const unsigned backup = s->c->dataset.n_entries;
    site_expect(s->c, ":4", "DECRBY b:stock 6");
    site_hear(s->a, s->c);
    site_recover(s->c, backup);
    site_isolate(s->c);
    site_expect(s->c, "+OK", "lockstep.merge heir %" PRIu32 " %" PRIu32, lost, s->c->origin);
    sites_run(s->sites, 3000);
    site_expect(s->c, ":11", "INCR b:stock");
    site_expect(s->c, "-" STORE_SHARE_SHORT, "DECRBY b:stock 10");
    sites_settle(s->sites);
    sites_expect(s->sites, "$5", "GET b:stock");
}

/* Each region gets 30 units at this level. Then A sells 25, and has not seen yet what B and C give it for that. */
static void sell_with_gifts_in_flight(const struct cast *s, unsigned level)
{
    site_expect(s->a, "+OK", "FLUSHALL");
    sites_run(s->sites, 1500);
    s->a->dataset.level = level;
    site_expect(s->a, "*2 :90 :1", "INCRBY b:stock 90; PEXPIRE b:stock %u", SESSION_MS);
    sites_settle(s->sites);
    s->a->dataset.level = STORE_LEVEL_MAX;
    site_expect(s->a, ":65", "DECRBY b:stock 25");
    site_hear(s->b, s->a);
    site_hear(s->c, s->a);
}

static void reset_revives(const struct cast *s)
{
    static const char *const removals[] = {"DEL b:stock", "FLUSHDB", "PEXPIRE b:stock 0", NULL /* it expires */};
    for (unsigned i = 0; i < 16; i++) {
        sell_with_gifts_in_flight(s, (i & 4) != 0 ? LEVEL_MERGE : STORE_LEVEL_MAX);
        if ((i & 8) != 0) {
            site_install(s->a, s->b);
            site_install(s->a, s->c);
        }
        if (removals[i % 4] != NULL) {
            (void)site_ask(s->a, "%s", removals[i % 4]);
        } else {
            (void)sim_world_step(s->sites->world, s->sites->world->now_us + UINT64_C(1000) * SESSION_MS);
        }
        site_expect(s->a, ":5", "INCRBY b:stock 5");
        sites_settle(s->sites);
        sites_expect(s->sites, "$5", "GET b:stock");
    }

    /* A client's write keeps the 21 units of its own region, and no others. */
    sell_with_gifts_in_flight(s, STORE_LEVEL_MAX);
    site_expect(s->b, ":66", "INCR b:stock");
    site_expect(s->a, ":1", "DEL b:stock");
    sites_settle(s->sites);
    sites_expect(s->sites, "$22", "GET b:stock");
}

/* --- Memory ------------------------------------------------------------------------------------------------------- */

/* With many keys, or many elements of one. */
static void fill_memory(struct site *site, unsigned type, uint64_t bytes)
{
    static const char *const writes[][2] = {{"SET", ""},    {"HSET", " f"},   {"HINCRBY", " f"},
                                            {"SADD", " m"}, {"ZADD", " 1 m"}, {"INCRBY", ""}};
    const bool has_value = type != 3 && type != 4;
    for (unsigned i = 0; store_memory(site->dataset.store) < bytes; i++) {
        (void)site_ask(site, "%s u:%u%s%u%s", writes[type][0], site->id, writes[type][1], i, has_value ? " 12345" : "");
    }
}

/* The writes that don't fit come before the deletes that make room, in every log. */
static void ignores_memory(const struct cast *s)
{
    const uint64_t limit = 8000;
    struct store_merger_stats stats;
    s->a->memory_max = s->b->memory_max = s->c->memory_max = limit;
    for (unsigned i = 0; i < 12 && !s->sites->world->violated; i++) {
        fill_memory(s->a, i / 2, limit * 3 / 4);
        fill_memory(s->b, i / 2, limit * 3 / 4);
        if (i % 2 != 0) {
            site_install(s->a, s->b);
        }
        sites_run(s->sites, 3000);
        store_merger_stats(s->a->merger, &stats);
        expect(s, store_memory(s->a->dataset.store) <= limit + limit / 16, "merges stay within the limit");
        expect(s, stats.copies[0].missing_bytes > 0, "A reports that the writes of B wait");
        site_expect(s->b, "*2 +OK +OK", "FLUSHALL; SET u:last %u", i);
        sites_settle(s->sites);
        sites_expect(s->sites, ":1", "EXISTS u:last");
        site_expect(s->a, "+OK", "FLUSHALL");
        sites_settle(s->sites);
    }
}

/* The heartbeats that would allow a purge come after writes that need the memory of the expired keys. */
static void purge_waits(const struct cast *s)
{
    struct store_merger_stats stats;
    log_in(s, "d:session");
    for (struct site *site = s->a; site <= s->c; site++) {
        site->memory_max = 8000;
        site_expect(site, "*2 :6000 :1", "SETRANGE u:%u 5999 x; PEXPIRE u:%u %u", site->id, site->id, SESSION_MS);
    }
    site_expect(s->b, ":1", "PEXPIRE d:session 1000000");
    sites_run(s->sites, SESSION_MS / 2);
    store_merger_stats(s->a->merger, &stats);
    expect(s, stats.copies[0].missing_bytes > 0, "the writes of B wait at A");
    sites_run(s->sites, UINT64_C(2) * SESSION_MS);
    for (struct site *site = s->a; site <= s->c; site++) {
        expect(s, site_info(site)->hidden_keys == 0, "expired keys are purged before any region counts as silent");
    }
    sites_settle(s->sites);
    sites_expect(s->sites, "$ann", "HGET d:session user");
}

/* --- The table ---------------------------------------------------------------------------------------------------- */

#define ROW(name, play, doc)                                                                                           \
    {                                                                                                                  \
        {name, doc, 0, 0, NULL}, play                                                                                  \
    }

static const struct row {
    struct sim_scenario scenario;
    void (*play)(const struct cast *s); /* NULL: the random run */
} rows[] = {
    ROW("merge-random", NULL, "random clients and faults of merge groups, with an oracle"),
    ROW("merge-refresh-revives", refresh_revives, "one region ends a delete-wins session that another refreshes"),
    ROW("merge-expiry-deletes", expiry_deletes, "a session expires in a cut-off region, and is extended in another"),
    ROW("merge-del-skips-expired", del_skips_expired, "a region deletes a hidden key that another has extended"),
    ROW("merge-deadline-forgotten", deadline_forgotten, "an increment survives a delete, and keeps its deadline"),
    ROW("merge-no-marker", no_marker, "one region deletes a counter that another increments"),
    ROW("merge-marker-early", marker_early, "a third region gets the delete of a counter before the increment"),
    ROW("merge-cleanup-unstamped", cleanup_unstamped, "a region removes a field whose key has no life"),
    ROW("merge-gap-ignored", gap_ignored, "steps follow a snapshot that has replaced a copy"),
    ROW("merge-jump-as-step", jump_as_step, "a region follows another that has finished a comparison"),
    ROW("merge-short-commands", short_commands, "the short commands of one entry write more than a queue holds"),
    ROW("merge-one-sided", one_sided, "a comparison meets a key that only its source has deleted"),
    ROW("merge-no-context", no_context, "a compared key is deleted, and then its first write arrives"),
    ROW("merge-context-not-sent", context_not_sent, "the same at a region that has compared with the deleting one"),
    ROW("merge-needs-no-context", needs_no_context, "a step builds on a key from an unfinished comparison"),
    ROW("merge-context-shared", context_shared, "a transaction writes keys with and without a context"),
    ROW("merge-steps-in-comparison", steps_in_comparison, "a step is merged between a comparison's walk and its batch"),
    ROW("merge-seal-early", seal_early, "only a cut-off region has the last write of a lost one"),
    ROW("merge-spend-total", spend_total, "two regions try to sell the last unit"),
    ROW("merge-adopt-early", adopt_early, "a region is recovered from a state with units that it has sold since"),
    ROW("merge-reset-revives", reset_revives, "a bounded counter is reset while other regions rebalance it"),
    ROW("merge-ignores-memory", ignores_memory, "the writes of two regions fit only after one has deleted its own"),
    ROW("merge-purge-waits", purge_waits, "keys expire while merges wait for their memory, and one was extended"),
};
#define ROWS ((unsigned)(sizeof rows / sizeof *rows))

const struct sim_scenario *sites_scenario_at(unsigned i)
{
    return i < ROWS                              ? &rows[i].scenario
           : moves_scenario_at(i - ROWS) != NULL ? &moves_scenario_at(i - ROWS)->scenario
                                                 : NULL;
}

/* The seed chooses the origins, and so their order. */
static void play(const struct row *row, struct sim_world *world)
{
    struct sites sites;
    sites_init(&sites, world, &(struct sites_config){.n = 3, .command_bytes_max = 1024, .silence_ms = SILENCE_MS});
    row->play(&(struct cast){&sites, &sites.at[0], &sites.at[1], &sites.at[2]});
    sites_settle(&sites);
    sites_fini(&sites);
}

static void play_moves(const struct moves_scenario *row, struct sim_world *world)
{
    struct moves moves;
    moves_init(&moves, world);
    row->play(&moves);
    moves_fini(&moves);
}

bool sites_scenario_run(const struct sim_options *options, const struct sim_scenario *scenario, bool explain,
                        struct sim_run_result *result)
{
    struct sim_world world;
    unsigned i = 0;
    while (sites_scenario_at(i) != NULL && sites_scenario_at(i) != scenario) {
        i++;
    }
    if (sites_scenario_at(i) == NULL) {
        return false;
    }
    memset(result, 0, sizeof *result);
    sim_world_init(&world, options->seed, options->verbose);
    if (i >= ROWS) {
        play_moves(moves_scenario_at(i - ROWS), &world);
    } else if (rows[i].play != NULL) {
        play(&rows[i], &world);
    } else {
        sites_workload_run(&world, result);
    }
    result->violated = world.violated;
    result->trace = world.trace;
    result->simulated_us = world.now_us;
    memcpy(result->invariant, world.invariant, sizeof result->invariant);
    memcpy(result->text, world.violation, sizeof result->text);
    if (world.violated && explain) {
        fprintf(stderr, "violation of \"%s\" at %.3f s (seed %" PRIu64 "):\n    %s\n  the last events:\n",
                world.invariant, (double)world.violation_us / 1e6, world.seed, world.violation);
        sim_world_print_log(&world, 60);
    }
    sim_world_fini(&world);
    return true;
}
