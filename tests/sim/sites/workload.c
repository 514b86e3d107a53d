#include "tests/sim/sites/workload.h"

#include <assert.h>
#include <inttypes.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/levels.h"
#include "tests/sim/merge/restock.h"
#include "tests/sim/sites/oracle.h"

#define COUNT(array) (sizeof(array) / sizeof *(array))
#define PICK(run, array) ((array)[below(run, COUNT(array))])
#define KEYS_MAX 3u
#define LOSSES_MAX 3u
#define YEAR_MS (INT64_C(365) * 24 * 3600 * 1000)
#define BUSY_ROUNDS_MAX 400u
#define CALM_ROUNDS 6u
/* Merges may pass their limit by a sixteenth, and by so much for the vector, markers and rebalancing. */
#define MEMORY_SLACK_BYTES 700u

enum kind { STRINGS = 1, COUNTERS = 2, HASHES = 4, SETS = 8, SORTED = 16, DEADLINES = 32, DELETES = 64 };

/* k: a key, e: an element, n: an integer, f: a float, v: a value, t: milliseconds, *: many pairs. */
static const struct {
    unsigned kinds; /* a run needs all of them */
    const char *text;
} commands[] = {
    {STRINGS, "SET <k <v"},
    {STRINGS, "SET <k <v XX"},
    {STRINGS, "MSET <k <v <k <v"},
    {STRINGS, "APPEND <k <e"},
    {STRINGS, "SETRANGE <k 1 <n"},
    {STRINGS, "COPY <k u:copy REPLACE"},
    {STRINGS, "COPY u:copy <k REPLACE"},
    {STRINGS, "SET r:a <v NX"},
    {STRINGS, "GETDEL r:a"},
    {STRINGS | DEADLINES, "SET <k <v PX <t"},
    {STRINGS | DEADLINES, "SET <k <v KEEPTTL"},
    {STRINGS | DEADLINES, "GETEX <k PX <t"},
    {COUNTERS, "INCR <k"},
    {COUNTERS, "DECRBY <k <n"},
    {COUNTERS, "INCRBY <k 4000000000000000000"},
    {COUNTERS, "INCRBYFLOAT <k <f"},
    {COUNTERS, "SET <k <n"},
    {COUNTERS, "SET <k <f"},
    {HASHES, "HSET <k <e <v"},
    {HASHES, "HSET <k <*"},
    {HASHES, "HINCRBY <k <e <n"},
    {HASHES, "HINCRBYFLOAT <k <e <f"},
    {HASHES, "HDEL <k <e <e"},
    {HASHES, "HSETNX r:a <e <v"},
    {HASHES, "HGETDEL r:a FIELDS 1 <e"},
    {SETS, "SADD <k <e <e"},
    {SETS, "SADD <k <*"},
    {SETS, "SREM <k <e"},
    {SETS, "SREM <k <e <e <n"},
    {SETS, "SUNIONSTORE <k <k <k"},
    {SETS, "SDIFFSTORE <k <k <k"},
    {SETS, "SMOVE r:a r:a <e"},
    {SORTED, "ZADD <k <f <e <n <e"},
    {SORTED, "ZADD <k <*"},
    {SORTED, "ZADD <k GT <n <e <n <e"},
    {SORTED, "ZADD <k LT CH <n <e"},
    {SORTED, "ZADD <k XX <n <e"},
    {SORTED, "ZADD <k inf <e"},
    {SORTED, "ZADD <k GT INCR <n <e"},
    {SORTED, "ZINCRBY <k <f <e"},
    {SORTED, "ZINCRBY <k <n <e"},
    {SORTED, "ZREM <k <e"},
    {SORTED, "ZREMRANGEBYRANK <k 0 0"},
    {SORTED, "ZREMRANGEBYSCORE <k <n 5"},
    {SORTED, "ZUNIONSTORE <k 2 <k <k"},
    {SORTED, "ZPOPMIN r:a"},
    {DEADLINES, "PEXPIRE <k <t"},
    {DEADLINES, "PEXPIRE <k <t"},
    {DEADLINES, "PEXPIRE <k <t GT"},
    {DEADLINES, "PEXPIRE <k <n"},
    {DEADLINES, "PERSIST <k"},
    {DELETES, "DEL <k"},
    {DELETES, "UNLINK <k <k"},
};

struct run {
    struct sites sites;
    struct oracle oracle;
    struct sim_run_result *result;
    struct sim_random random;
    struct site_dataset plain[SITES_MAX]; /* ordinary stores, to which each request goes too */
    /* Drawn for the run */
    const char *keys[KEYS_MAX + 2];
    unsigned n_keys, n_databases, kinds;
    unsigned snapshot_percent, oracle_percent;
    bool has_losses, has_flushes, has_restock, has_memory_limits;
    struct restock restock; /* of the first site */
    /* The lost origins */
    uint32_t lost[LOSSES_MAX];
    char line[DATASET_LINE_BYTES_MAX];
    size_t len;
};

static unsigned below(struct run *run, size_t n)
{
    return (unsigned)sim_random_below(&run->random, n);
}

/* --- Requests ----------------------------------------------------------------------------------------------------- */

__attribute__((format(printf, 2, 3))) static void add(struct run *run, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    run->len += (size_t)vsnprintf(run->line + run->len, sizeof run->line - run->len, format, args);
    va_end(args);
    assert(run->len < sizeof run->line);
}

static void add_word(struct run *run, char letter, const char *blank)
{
    static const char *const reals[] = {"0.1", "-0.3", "2.5", "1e17", "-1e17", "0", "3.3e-7"};
    static const unsigned times_ms[] = {30, 300, 1500, 100000};
    if (letter == 'k') {
        add(run, "%s", run->keys[below(run, run->n_keys)]);
    } else if (letter == 'e') {
        add(run, "%c", 'x' + below(run, 3));
    } else if (letter == 'f') {
        add(run, "%s", PICK(run, reals));
    } else if (letter == 't') {
        add(run, "%u", PICK(run, times_ms));
    } else if (letter == '*') {
        for (unsigned n = below(run, 8) == 0 ? 70 : 4, first = below(run, 80), i = 0; i < n; i++) {
            add(run, "%s%u%s%u", i > 0 ? blank : "", first + i, blank, first + i + 100);
        }
    } else if (letter == 'n' || below(run, 2) == 0) {
        add(run, "%d", (int)below(run, 12) - 3);
    } else {
        const int digits = below(run, 5) == 0 ? 1500 : 2;
        add(run, "v%0*u", digits, below(run, 100));
    }
}

static void add_command(struct run *run, const char *blank)
{
    unsigned i;
    do {
        i = below(run, COUNT(commands));
    } while ((commands[i].kinds & ~run->kinds) != 0);
    for (const char *at = commands[i].text; *at != '\0'; at++) {
        if (*at == '<') {
            add_word(run, *++at, blank);
        } else if (*at == ' ') {
            add(run, "%s", blank);
        } else {
            add(run, "%c", *at);
        }
    }
}

/* A command, a transaction or a script. */
static void draw_line(struct run *run)
{
    const bool is_script = below(run, 10) == 0;
    const unsigned n = below(run, 4) == 0 ? 3 : 1;
    run->len = 0;
    add(run, "%s", is_script ? "EVAL return {" : "");
    for (unsigned i = 0; i < n; i++) {
        if (is_script) {
            add(run, "redis.pcall('");
            add_command(run, "','");
            add(run, "'),");
        } else {
            add(run, "%s@%u ", i > 0 ? "; " : "", below(run, run->n_databases));
            add_command(run, " ");
        }
    }
    add(run, "%s", is_script ? "}" : "");
}

/* The reply and all values must be those of an ordinary store that has the same visible keys. */
static void ask_both(struct run *run, struct site *site)
{
    struct site_dataset *merged = site_dataset(site), *plain = &run->plain[site->id];
    const unsigned n_keys = run->n_keys + ((run->kinds & ~(unsigned)(COUNTERS | DEADLINES | DELETES)) != 0 ? 2 : 0);
    plain->time_ms = merged->time_ms;
    plain->level = merged->level;
    for (unsigned i = 0; i < n_keys * run->n_databases; i++) {
        dataset_copy_key(plain, merged, i / n_keys, run->keys[i % n_keys]);
    }
    draw_line(run);
    site_expect(site, dataset_ask(plain, run->line), "%s", run->line);
    for (unsigned i = 0; i < n_keys * run->n_databases; i++) {
        const char *key = run->keys[i % n_keys];
        const char *got = dataset_describe(merged, i / n_keys, key), *due = dataset_describe(plain, i / n_keys, key);
        if (strcmp(got, due) != 0) {
            sim_world_violation(run->sites.world, "replies", "after <%.200s>, %s is <%.300s>, not <%.300s>", run->line,
                                key, got, due);
        }
    }
}

static void restock_step(struct run *run)
{
    struct site *site = run->sites.at;
    run->restock.resets = site->dataset.level > LEVEL_MERGE;
    restock_choose(&run->restock, &run->random, run->line);
    const char *reply = site_ask(site, "%s", run->line), *last = strrchr(reply, ' ');
    if (strcmp(reply, "-" STORE_SHARE_SHORT) != 0) {
        restock_replied(&run->restock, run->sites.world, run->line,
                        strtoll(last != NULL ? last + 2 : reply + 1, NULL, 10));
    }
}

static void client_step(struct run *run, struct site *site)
{
    run->result->ops_ok++;
    if (run->has_flushes && below(run, 30) == 0) {
        oracle_flush(&run->oracle, site);
        restock_forget(&run->restock);
    } else if (run->has_restock && below(run, 3) == 0) {
        restock_step(run);
    } else if (below(run, 100) >= run->oracle_percent) {
        ask_both(run, site);
    } else if (below(run, 4) == 0) {
        oracle_trade(&run->oracle, site, &run->random);
    } else {
        oracle_write(&run->oracle, site, &run->random);
    }
}

/* --- Faults ------------------------------------------------------------------------------------------------------- */

static void merger_steps(struct run *run, struct site *site, unsigned n)
{
    static const unsigned batches[] = {0, 1, 1, 1, UINT_MAX};
    for (unsigned i = 0; i < n && (site_propose(site) || site->n_proposed > 0); i++) {
        site_commit(site, PICK(run, batches));
    }
}

static void lose(struct run *run, struct site *site)
{
    static const unsigned ages[] = {2, 10, 80};
    const unsigned age = PICK(run, ages), n = site->dataset.n_entries - run->sites.n_first_entries;
    run->lost[run->sites.n_lost] = site->origin;
    restock_forget(&run->restock);
    site_recover(site, site->dataset.n_entries - below(run, (age < n ? age : n) + 1));
}

/* A new leader has little room, and merges as much as it can. The limit stays until the next election. */
static void limit_memory(struct run *run, struct site *site)
{
    static const unsigned rooms[] = {0, 200, 1000, 4000};
    struct sim_world *world = run->sites.world;
    site->memory_max = store_memory(site->dataset.store) + PICK(run, rooms);
    site_work(site);
    (void)sim_world_step(world, world->now_us + UINT64_C(500) * run->sites.config.beat_ms);
    site_work(site);
    const uint64_t bytes = store_memory(site->dataset.store);
    if (bytes > site->memory_max + site->memory_max / 16 + MEMORY_SLACK_BYTES) {
        sim_world_violation(world, "memory", "%c has merged up to %" PRIu64 " bytes, with a limit of %" PRIu64,
                            'A' + site->id, bytes, site->memory_max);
    }
}

static void fault_step(struct run *run, struct site *site, struct site *other)
{
    const unsigned draw = below(run, 20);
    if (draw < 5) {
        for (unsigned i = 0; i < SITES_MAX * SITES_MAX; i++) {
            run->sites.at[i / SITES_MAX].copies[i % SITES_MAX].is_cut = below(run, 3) == 0;
        }
        run->result->tally[SIM_TALLY_REGIONS]++;
    } else if (draw < 12) {
        site_elect(site, below(run, 2) == 0);
        run->result->elections++;
        site->dataset.level = below(run, 2) == 0 ? STORE_LEVEL_MAX : site->dataset.level;
        site->memory_max = 0;
        if (run->has_memory_limits && below(run, 2) == 0) {
            limit_memory(run, site);
        }
    } else if (draw < 17) {
        site_commit_late(site);
    } else if (draw < 19) {
        site->copies[other->id].is_absent = true;
    } else if (run->has_losses && run->sites.n_lost < LOSSES_MAX) {
        lose(run, site);
    } else {
        return;
    }
    run->result->faults++;
}

static void random_step(struct run *run)
{
    static const unsigned lengths[] = {1, 2, 5, 30}, times_ms[] = {0, 0, 0, 1, 10, 100};
    struct sim_world *world = run->sites.world;
    const unsigned n = run->sites.config.n, id = below(run, n), draw = below(run, 100);
    struct site *site = &run->sites.at[id], *other = &run->sites.at[(id + 1 + below(run, n - 1)) % n];
    (void)sim_world_step(world, world->now_us + UINT64_C(1000) * PICK(run, times_ms));
    if (draw < 28) {
        client_step(run, site);
    } else if (draw < 55 && below(run, 100) < run->snapshot_percent) {
        site_install(site, other);
    } else if (draw < 55) {
        site_follow(site, other, below(run, 2) == 0 ? UINT_MAX : PICK(run, lengths));
    } else if (draw < 92) {
        merger_steps(run, site, PICK(run, lengths));
        oracle_check(&run->oracle, site);
    } else {
        fault_step(run, site, other);
    }
}

/* --- The end ------------------------------------------------------------------------------------------------------ */

/* One round in which all sites write. Gives whether each has merged, without any comparison, what the others wrote in
 * the round before. */
static bool busy_round(struct run *run)
{
    struct sites *sites = &run->sites;
    const uint64_t comparisons = sites_comparisons(sites);
    uint64_t written[SITES_MAX] = {0};
    bool is_calm = true;
    for (unsigned i = 0; i < sites->config.n; i++) {
        written[i] = site_info(&sites->at[i])->last_write;
    }
    for (struct site *site = sites->at; site < sites->at + sites->config.n; site++) {
        site_expect(site, "+OK", "SET u:busy %u", site->id);
        for (unsigned turn = 0; turn < 4; turn++) {
            for (unsigned i = 1; i < sites->config.n; i++) {
                struct site *other = &sites->at[(site->id + i) % sites->config.n];
                site->copies[other->id].is_cut = false;
                site_follow(site, other, UINT_MAX);
            }
            merger_steps(run, site, 6);
        }
        const struct store_merge_info *info = site_info(site);
        for (unsigned i = 0; i < sites->config.n; i++) {
            is_calm = is_calm && info->n_contexts == 0 && info_stamp(info, sites->at[i].origin) >= written[i];
        }
    }
    (void)sim_world_step(sites->world, sites->world->now_us + UINT64_C(100) * sites->config.beat_ms);
    return is_calm && sites_comparisons(sites) == comparisons;
}

/* The end of a comparison is a gap for the others. Comparisons must not keep each other going. */
static void heal_under_load(struct run *run)
{
    struct sim_world *world = run->sites.world;
    sim_world_log(world, "all links heal, and all sites keep writing");
    for (unsigned round = 0, n_calm = 0; n_calm < CALM_ROUNDS && !world->violated; round++) {
        n_calm = busy_round(run) ? n_calm + 1 : 0;
        if (round == BUSY_ROUNDS_MAX) {
            sim_world_violation(world, "liveness", "comparisons don't end while clients write");
        }
    }
}

static void name_heirs(struct run *run)
{
    for (unsigned i = 0; i < run->sites.n_lost && !run->sites.world->violated; i++) {
        const uint32_t heir = below(run, 3) > 0 ? run->sites.at[below(run, run->sites.config.n)].origin : 0;
        if (info_stamp(site_info(run->sites.at), run->lost[i]) == STORE_MERGE_SEALED) { /* else no group knows it */
            sites_expect(&run->sites, "+OK", "lockstep.merge heir %" PRIu32 " %" PRIu32, run->lost[i], heir);
        }
    }
    sites_settle(&run->sites);
}

static void check_nothing_left(struct run *run)
{
    struct sites *sites = &run->sites;
    site_expect(&sites->at[below(run, sites->config.n)], "+OK", "FLUSHALL");
    sites_settle(sites);
    sites_run(sites, 1100); /* a heartbeat ends what a former leader has staged */
    for (const struct site *site = sites->at; site < sites->at + sites->config.n; site++) {
        const struct store_merge_info *info = site_info(site);
        struct store_merge_sums sums;
        store_merge_sums(site->dataset.store, &sums);
        if (sums.checksum != 0 || info->markers + info->hidden_keys + store_keys(site->dataset.store) > 0 ||
            info->cell_bytes > 200 + 40 * info->n_origins) {
            sim_world_violation(sites->world, "garbage",
                                "%c keeps %" PRIu64 " markers, %" PRIu64 " hidden keys and %" PRIu64 " bytes",
                                'A' + site->id, info->markers, info->hidden_keys, info->cell_bytes);
        }
    }
}

/* --- The run ------------------------------------------------------------------------------------------------------ */

static void draw_settings(struct run *run, struct sim_world *world)
{
    static const unsigned counts[] = {2, 3, 3, 3, 4}, percents[] = {0, 5, 20, 60}, beats_ms[] = {20, 200, 200, 1000};
    static const size_t command_bytes[] = {256, 256, 1024, 0}, queue_bytes[] = {1024, 4096, 0};
    static const unsigned kinds[] = {STRINGS | COUNTERS, COUNTERS, HASHES, SETS, SORTED, HASHES | SETS | SORTED, 31};
    static const int64_t skews_ms[] = {0, 0, 0, 0, 40, -40, 2000, YEAR_MS};
    static const char *const keys[] = {"u:a", "d:a", "u:b", "d:b"};
    struct sites_config config = {.n = PICK(run, counts)};
    config.command_bytes_max = PICK(run, command_bytes);
    config.queue_bytes_max = PICK(run, queue_bytes);
    config.beat_ms = PICK(run, beats_ms);
    config.silence_ms = below(run, 2) == 0 ? 2500 : 0;
    sites_init(&run->sites, world, &config);
    for (unsigned i = 0; i < config.n; i++) {
        run->sites.at[i].skew_ms = PICK(run, skews_ms);
        run->sites.at[i].dataset.level = below(run, 3) == 0 ? LEVEL_MERGE : STORE_LEVEL_MAX;
        dataset_init(&run->plain[i], NULL, 0);
    }
    for (unsigned n = 1 + below(run, KEYS_MAX), first = below(run, COUNT(keys)); run->n_keys < n; run->n_keys++) {
        run->keys[run->n_keys] = keys[(first + run->n_keys) % COUNT(keys)];
    }
    run->keys[run->n_keys] = "u:copy";
    run->keys[run->n_keys + 1] = "r:a";
    run->n_databases = below(run, 4) == 0 ? 2 : 1;
    run->kinds = PICK(run, kinds) | DELETES;
    run->kinds |= below(run, 2) == 0 ? DEADLINES : 0u;
    run->snapshot_percent = PICK(run, percents);
    run->oracle_percent = 10 + 40 * below(run, 3);
    run->has_losses = below(run, 3) == 0;
    run->has_flushes = below(run, 4) == 0;
    run->has_restock = below(run, 2) == 0;
    run->has_memory_limits = below(run, 3) == 0;
    run->restock.separator = "; ";
    run->oracle.sites = &run->sites;
    sim_world_log(world, "%u sites, commands of %zu bytes, queues of %zu", config.n, config.command_bytes_max,
                  config.queue_bytes_max);
}

/* The steps and conflicts of lost groups are not counted. */
static void tally(const struct sites *sites, uint64_t *counts)
{
    counts[SIM_TALLY_RESYNCS] += sites_comparisons(sites);
    counts[SIM_TALLY_ORIGINS] += sites->n_lost;
    for (const struct site *site = sites->at; site < sites->at + sites->config.n; site++) {
        const struct store_merge_info *info = site_info(site);
        counts[SIM_TALLY_MERGED] += info->steps;
        for (unsigned i = 0; i < STORE_CONFLICTS; i++) {
            counts[SIM_TALLY_CONFLICTS] += info->conflicts[i];
        }
    }
}

void sites_workload_run(struct sim_world *world, struct sim_run_result *result)
{
    static const unsigned lengths[] = {100, 250, 600};
    struct run *run = calloc(1, sizeof *run);
    assert(run != NULL);
    run->result = result;
    run->random = sim_random_fork(&world->random, UINT32_MAX);
    draw_settings(run, world);
    for (unsigned n = PICK(run, lengths); n > 0 && !world->violated; n--) {
        random_step(run);
    }
    for (unsigned i = 0; i < run->sites.config.n; i++) {
        run->sites.at[i].memory_max = 0;
    }
    if (below(run, 2) == 0) {
        heal_under_load(run);
    }
    sites_settle(&run->sites);
    name_heirs(run);
    if (!world->violated) {
        oracle_check_end(&run->oracle);
        check_nothing_left(run);
    }
    tally(&run->sites, result->tally);
    for (unsigned i = 0; i < run->sites.config.n; i++) {
        site_dataset_fini(&run->plain[i]);
    }
    sites_fini(&run->sites);
    free(run);
}
