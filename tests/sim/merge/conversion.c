#include "tests/sim/merge/conversion.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "store/conversion.h"
#include "tests/sim/merge/finish.h"
#include "tests/sim/merge/sharding.h"
#include "tests/sim/scenarios/steps.h"
#include "tests/sim/sim_regions.h"

#define FIELDS 130u /* so many make a hash large */
#define DEADLINE_MS INT64_C(7258118400000)
#define STOCK 100000
#define SALE "IDMP till 1 INCRBY s:once 7"

/* Each counter has one writer, so every reply shows whether its region has all earlier increments. */
static const struct kind {
    const char *write, *read; /* without the name of the writer */
    int64_t first, by;
} kinds[] = {{"INCRBY c:count:", "GET c:count:", 0, 1},
             {"HINCRBY c:large ", "HGET c:large ", 0, 1},
             {"DECRBY s:stock:", "GET s:stock:", STOCK, -1}};
#define KINDS ((unsigned)(sizeof kinds / sizeof *kinds))
#define WRITERS (KINDS * MERGE_REGIONS)

struct writer {
    struct caller caller;
    const struct kind *kind;
    char name;
    int64_t done, unknown;
};

struct run {
    struct merged *m;
    struct writer writers[WRITERS];
    struct caller admin;
    bool has_faults;
    int64_t done_at_giver; /* by the first writer, at least */
};

static void ask(struct merged *m, const char *expected, const char *format, ...) __attribute__((format(printf, 3, 4)));

static void ask(struct merged *m, const char *expected, const char *format, ...)
{
    char line[CALLER_REPLY_BYTES];
    va_list args;

    va_start(args, format);
    (void)vsnprintf(line, sizeof line, format, args);
    va_end(args);
    const char *reply = merged_ask(m, 0, line);
    if (strcmp(reply, expected) != 0) {
        sim_world_violation(&m->world, "scenario", "%s: %s", line, reply);
    }
}

static void check_counter(struct merged *m, const struct writer *w, int64_t value)
{
    const int64_t counted = (value - w->kind->first) * w->kind->by;

    if (counted < w->done || counted > w->done + w->unknown) {
        sim_world_violation(&m->world, "conversion",
                            "%s%c shows %" PRId64 " of %" PRId64 " writes and %" PRId64 " unknown ones", w->kind->read,
                            w->name, counted, w->done, w->unknown);
    }
}

static void written_cb(struct caller *caller)
{
    struct writer *w = (struct writer *)caller;
    const struct run *r = caller->data;
    const bool lacks_share = strncmp(caller->reply, STORE_SHARE_SHORT, 20) == 0;

    if (caller->reply[0] == '\0') {
        w->done++;
        check_counter(r->m, w, caller->number);
    } else if (!r->has_faults && !lacks_share) {
        sim_world_violation(&r->m->world, "conversion", "%s%c: %s", w->kind->write, w->name, caller->reply);
    } else {
        w->unknown += strcmp(caller->reply, "broken") == 0 || strncmp(caller->reply, "UNKNOWN", 7) == 0;
    }
}

static bool is_frozen_with_keys(struct merged *m)
{
    struct store_prefix row;

    return store_prefix_of_key(m->clusters[0].witness.store, arg_of("c:"), &row) && row.state == STORE_PREFIX_FROZEN &&
           row.group.iov_len > 0;
}

/* From the commit point on, any region may be lost. */
static void check_commit_point(struct run *r)
{
    struct store_prefix row;

    if (!store_prefix_of_key(r->m->clusters[0].witness.store, arg_of("c:"), &row) || row.state != STORE_PREFIX_AWAY) {
        r->done_at_giver = r->writers[0].done;
        return;
    }
    for (unsigned region = 0; region < MERGE_REGIONS; region++) {
        if (merge_read_number(merged_store(r->m, region), "GET c:count:a") < r->done_at_giver) {
            sim_world_violation(&r->m->world, "conversion", "the prefix is given, but %c lacks writes", 'a' + region);
        }
    }
}

/* Lets a few milliseconds pass. Without faults, the first writer never rests. */
static void write_on(struct run *r)
{
    struct merged *m = r->m;
    const uint64_t chosen = sim_random_below(&m->random, (uint64_t)WRITERS);
    char line[CALLER_REPLY_BYTES];

    for (unsigned i = 0; i < WRITERS; i++) {
        struct writer *w = &r->writers[i];
        if (!w->caller.busy && (i == chosen || (i == 0 && !r->has_faults))) {
            (void)snprintf(line, sizeof line, "%s%c 1", w->kind->write, w->name);
            caller_ask(&w->caller, &m->processes[strchr(m->layout, w->name) - m->layout], line);
        }
    }
    sim_cluster_run(m->clusters, r->has_faults ? 6 * MS : 2 * MS);
    if (m->n_shards == 1) {
        check_commit_point(r);
    }
}

static void begin(struct run *r, struct sim_cluster *first)
{
    struct merged *m = r->m = merged_of(first);

    merge_clients_stop(&m->clients);
    caller_init(&r->admin, sim_random_fork(&m->random, 2));
    for (unsigned i = 0; i < WRITERS; i++) {
        struct writer *w = &r->writers[i];
        *w = (struct writer){.kind = &kinds[i % KINDS], .name = (char)('a' + i / KINDS)};
        caller_init(&w->caller, sim_random_fork(&m->random, 3 + i));
        w->caller.done = written_cb;
        w->caller.data = r;
    }
    for (unsigned i = 0; i < FIELDS; i += 2) {
        ask(m, "", "HSET c:large %u 1 %u 1", i, i + 1);
    }
    ask(m, "OK", "MSET s:stock:a %d s:stock:b %d s:stock:c %d", STOCK, STOCK, STOCK);
    ask(m, "OK", "SET c:expires 7 PXAT %" PRId64, DEADLINE_MS);
    ask(m, "OK", "MSET c:deleted 1 other 1");
    ask(m, "", SALE);
}

/* Does as the command line does. True: the prefix is converted. */
static bool operate(struct run *r, const char *line)
{
    const int leader = sim_cluster_leader(r->m->clusters);

    if (!r->admin.busy && strcmp(r->admin.reply, "OK") == 0) {
        r->admin.reply[0] = '\0';
        return true;
    }
    if (!r->admin.busy && (strncmp(r->admin.reply, "ERR", 3) == 0 || r->m->world.now_us > 60 * SECOND)) {
        sim_world_violation(&r->m->world, "liveness", "%s: %s", line, r->admin.reply);
    }
    if (!r->admin.busy && leader >= 0) {
        caller_ask(&r->admin, &r->m->processes[leader], line);
    }
    write_on(r);
    return r->m->world.violated;
}

static bool is_clean(struct merged *m)
{
    bool is = merge_has_converged(m);

    for (unsigned k = 0; k < m->n_clusters; k++) {
        is = is && !store_marker_next(m->clusters[k].witness.store, &(unsigned){0}, &(struct store_marker){0});
    }
    return is;
}

static void finish(struct run *r)
{
    struct merged *m = r->m;
    char line[CALLER_REPLY_BYTES];

    while (!operate(r, "LOCKSTEP PREFIX MERGE c:")) {
    }
    while (!operate(r, "LOCKSTEP PREFIX MERGE s: bounded")) {
    }
    for (unsigned i = 0; i < 3 * WRITERS; i++) {
        write_on(r);
    }
    sim_cluster_run(m->clusters, 200 * MS);
    for (struct writer *w = r->writers; w < r->writers + (size_t)WRITERS; w++) {
        w->unknown += w->caller.busy;
        caller_give_up(&w->caller);
    }
    caller_give_up(&r->admin);
    merged_until(m, is_clean, "no marker is left");
    for (unsigned region = 0; region < MERGE_REGIONS; region++) {
        step_require(m->clusters, merged_ask(m, 1 + region, SALE)[0] == '\0' && m->caller.number == 7,
                     "each region has the idempotency record");
    }
    uint64_t kept = 0;
    for (unsigned k = 0; k < m->n_clusters; k += MERGED_GROUPS) {
        kept += store_keys(m->clusters[k].witness.store);
    }
    step_require(m->clusters, kept == 1, "the giver has only its other key");
    for (unsigned region = 0; region < MERGE_REGIONS && !m->world.violated; region++) {
        struct store *store = m->n_shards > 1 ? sharding_unite(m, region) : merged_store(m, region);
        for (const struct writer *w = r->writers; w < r->writers + (size_t)WRITERS; w++) {
            (void)snprintf(line, sizeof line, "%s%c", w->kind->read, w->name);
            check_counter(m, w, merge_read_number(store, line));
        }
        step_require(m->clusters, merge_read_number(store, "PEXPIRETIME c:expires") == DEADLINE_MS, "a TTL is kept");
        step_require(m->clusters, merge_read_number(store, "HLEN c:large") >= FIELDS, "all fields are kept");
        step_require(m->clusters, merge_read_number(store, "EXISTS c:deleted") == !r->has_faults,
                     "a key is there unless it was deleted between two attempts");
        if (m->n_shards > 1) {
            store_free(store);
        }
    }
}

/* The target is slow, so there is a backlog when the freeze begins. Its entries reach the other regions after those of
 * the giver. */
void scenario_convert(struct sim_cluster *first)
{
    struct run r = {.has_faults = false};

    begin(&r, first);
    ask(r.m, "", "RPUSH c:list x");
    ask(r.m, "ERR delete or rename the keys that can't be merged: \"c:list\" (list)", "LOCKSTEP PREFIX MERGE c:");
    ask(r.m, "", "DEL c:list");
    r.m->clusters[1].nodes[0].config.slow_apply_ppm = 1000000;
    r.m->clusters[1].nodes[0].config.slow_apply_us = 40 * MS;
    sim_regions_lay(&r.m->clusters[1], r.m->layout, 60 * MS);
    finish(&r);
}

/* A cut comes during the freeze of the first attempt. Crashes come at any time of later ones, and of their clean-up. */
void scenario_convert_faults(struct sim_cluster *first)
{
    static const char line[] = "LOCKSTEP PREFIX MERGE c:";
    struct run r = {.has_faults = true};

    begin(&r, first);
    struct merged *m = r.m;
    if (m->n_shards > 1) {
        sharding_ask_any(m);
    }
    while (!is_frozen_with_keys(m) && !operate(&r, line)) {
    }
    caller_give_up(&r.admin);
    merged_cut_off(m, 2, true);
    ask(m, "", "DEL c:deleted"); /* it waits only until the freeze ends */
    merged_cut_off(m, 2, false);
    for (unsigned crashes = 0; crashes < 2; crashes++) {
        for (uint64_t n = sim_random_below(&m->random, 50); n > 0 && !operate(&r, line); n--) {
        }
        merged_restart(m, (unsigned)sim_random_below(&m->random, m->n_processes), 50 * MS);
    }
    finish(&r);
}
