/* Memory that deletes have left in sparse pages goes back, and memory of displaced content goes to the load. */
#include <stdio.h>
#include <sys/resource.h>
#include <unistd.h>

#include "cmd/lockstepd/node/groups/fsm_snapshot.h"
#include "cmd/lockstepd/util/account.h"
#include "store/address_space.h"
#include "store/arg.h"
#include "store/entry/format.h"
#include "store/keyspace/state.h"
#include "store/search.h"
#include "tests/unit/snapshot_probe.h"
#include "tests/unit/suite.h"

#define MIB ((uint64_t)1024 * 1024)
#define KEYS 400u
#define ELEMENTS 300u

/* The command, its key, `before`, the number of the element, `after`, a value. */
static const struct adding {
    const char *command, *before, *after;
} adds[] = {{"HSET", "f", " "}, {"RPUSH", "", ""}, {"SADD", "", ""}, {"ZADD", "1 ", ""}, {"XADD", "1-", " f "}};

static uint64_t held(const struct store *store)
{
    struct store_footprint footprint;

    store_footprint(store, &footprint);
    return footprint.bytes;
}

static void add(struct store *store, struct adding how, unsigned key, unsigned element)
{
    char line[400], value[201] = "";

    memset(value, 'v', sizeof value - 1);
    (void)snprintf(line, sizeof line, "%s k%u %s%u%s%s", how.command, key, how.before, element + 1, how.after, value);
    tell(store, line);
}

/* The elements come interleaved, so that each page holds some of every key. */
static struct store *filled(struct adding how, unsigned keys, unsigned elements)
{
    struct store *store = probe_store(PROBE_SEED);

    for (unsigned i = 0; i < keys * elements; i++) {
        add(store, how, i % keys, i / keys);
    }
    return store;
}

static void delete_most(struct store *store, unsigned keys)
{
    char line[32];

    for (unsigned i = 0; i < keys; i++) {
        (void)snprintf(line, sizeof line, "DEL k%u", i);
        if (i % 10 != 0) {
            tell(store, line);
        }
    }
    while (store_tidy(store)) {
    }
}

/* Returns the number of steps. */
static unsigned compact(struct store *store)
{
    unsigned steps = 0;

    store_plan_compaction(store, false); /* perhaps the store is still shrinking */
    store_plan_compaction(store, false);
    while (store_tidy(store)) {
        steps++;
    }
    return steps;
}

static void expect_intact(struct store *store, const struct bytes *before)
{
    struct bytes stream = snapshot_all(store);
    struct store *was = load_ok(before, PROBE_SEED), *is = load_ok(&stream, PROBE_SEED);

    ck_assert_same(was, is);
    store_free(was);
    store_free(is);
    bytes_fini(&stream);
}

START_TEST(a_tenth_of_the_collections_takes_little_more_than_a_tenth)
{
    struct store *store = filled(adds[_i], KEYS, ELEMENTS);
    const uint64_t full = held(store);

    delete_most(store, KEYS);
    struct bytes before = snapshot_all(store);
    ck_assert_uint_gt(held(store), full / 2);
    (void)compact(store);
    ck_assert_uint_lt(held(store), full / 8 + 6 * MIB); /* each size class keeps a page */
    ck_assert_uint_eq(compact(store), 0);
    expect_intact(store, &before);
    bytes_fini(&before);
    store_free(store);
}
END_TEST

/* Also trees of several levels, which take many steps, and a copy that shares one. */
START_TEST(writes_and_a_snapshot_go_on_during_a_pass)
{
    struct store *store = filled(adds[_i], 10, 3000), *twin = filled(adds[_i], 10, 3000);
    struct bytes before, stream = {0};
    unsigned steps = 0;

    delete_most(store, 10);
    delete_most(twin, 10);
    before = snapshot_all(store);
    struct store_snapshot *snapshot = NULL;
    store_plan_compaction(store, true);
    for (; store_tidy(store); steps++) {
        if (steps == 2) {
            bytes_fini(&before);
            before = snapshot_all(store);
            snapshot = begin(store);
            ck_assert_int_eq(step_into(snapshot, 10000, &stream), STORE_SNAPSHOT_MORE);
        }
        const char *line = steps == 4 ? "COPY k0 copy" : "SET other value";
        tell(store, line);
        tell(twin, line);
        add(store, adds[_i], 0, 3000 + steps);
        add(twin, adds[_i], 0, 3000 + steps);
    }
    ck_assert_ptr_nonnull(snapshot);
    finish_into(snapshot, 65536, &stream);
    struct store *was = load_ok(&before, PROBE_SEED), *cut = load_ok(&stream, PROBE_SEED);
    ck_assert_same(was, cut);
    ck_assert_same(store, twin);
    store_free(was);
    store_free(cut);
    store_free(store);
    store_free(twin);
    bytes_fini(&before);
    bytes_fini(&stream);
}
END_TEST

/* Writes about `total` bytes into the keys k<first> and following. `size` 0: all medium sizes. Returns their number. */
static unsigned write_values(struct store *store, const char *command, unsigned first, size_t size, size_t total)
{
    static char value[MIB];
    char name[16];
    unsigned n = 0;

    for (size_t at = 0; at < total; n++) {
        const size_t len = size > 0 ? size : (size_t)(33 + n % 32) << (7 + n / 32 % 4);
        const struct iovec bytes = {memset(value, 'A' + (int)(n % 8), len), len};
        const bool is_hash = command[0] == 'H';
        (void)snprintf(name, sizeof name, "k%u", first + n);
        struct iovec argv[] = {arg_of(command), arg_of(name), is_hash ? arg_of("v") : bytes, bytes};
        struct bytes entry = entry_of(1000, argv, 3 + is_hash);
        store_apply(store, entry.data, entry.len, NULL);
        bytes_fini(&entry);
        at += len;
    }
    return n;
}

START_TEST(medium_values_move_but_not_under_a_snapshot)
{
    struct store *store = probe_store(PROBE_SEED);
    struct bytes stream = {0};

    delete_most(store, write_values(store, _i == 0 ? "SET" : "HSET", 0, 100000, 40 * MIB));
    struct bytes before = snapshot_all(store);
    struct store_snapshot *snapshot = begin(store);
    ck_assert_int_eq(step_into(snapshot, 250000, &stream), STORE_SNAPSHOT_MORE);
    ck_assert_uint_gt(compact(store), 0);
    (void)write_values(store, "SET", 1000, 100000, 40 * MIB);
    finish_into(snapshot, 65536, &stream);
    struct store *cut = load_ok(&stream, PROBE_SEED);
    expect_intact(cut, &before);
    bytes_fini(&before);
    bytes_fini(&stream);
    store_free(cut);
    store_free(store);
}
END_TEST

static uint64_t address_space(void)
{
    char line[100];
    FILE *file = fopen("/proc/self/statm", "re");

    ck_assert_ptr_nonnull(fgets(line, sizeof line, file));
    (void)fclose(file);
    return strtoull(line, NULL, 10) * (uint64_t)sysconf(_SC_PAGESIZE);
}

static const struct {
    const char *command;
    size_t before, after;
    bool is_indexed;
} changes[] = {{"SET", 6144, 2000, false}, {"SET", 2000, 6144, false},  {"SET", 2000, MIB, false},
               {"SET", 40000, 0, false},   {"HSET", 9000, 3000, false}, {"RPUSH", 3000, 300000, false},
               {"HSET", 6144, 2000, true}};

/* As in the replay of a log: nothing runs between the entries. A sanitizer's own mappings leave no useful limit. */
START_TEST(values_change_their_size_within_a_limit_on_address_space)
{
    const uint64_t base = address_space(), data = 64 * MIB;
    struct rlimit limit;
    char line[32];

    ck_assert_int_eq(getrlimit(RLIMIT_AS, &limit), 0);
    const struct rlimit lower = {base < 1024 * MIB ? base + data + 44 * MIB : limit.rlim_cur, limit.rlim_max};
    ck_assert_int_eq(setrlimit(RLIMIT_AS, &lower), 0);
    struct store *store = probe_store(PROBE_SEED);
    if (changes[_i].is_indexed) {
        tell(store, "FT.CREATE i SCHEMA v VECTOR FLAT 6 TYPE FLOAT32 DIM 1536 DISTANCE_METRIC L2");
        ck_assert_int_eq(store_search_step(store), STORE_BACKFILL_ENDED);
    }
    const unsigned n = write_values(store, changes[_i].command, 0, changes[_i].before, data >> changes[_i].is_indexed);
    struct bytes stream = {0};
    struct store_snapshot *snapshot = store_snapshot_begin(store, MIB); /* keeps what is deleted */
    ck_assert_int_eq(step_into(snapshot, 10000, &stream), STORE_SNAPSHOT_MORE);
    for (unsigned i = 0; i < n; i++) {
        (void)snprintf(line, sizeof line, "DEL k%llu", i * 7919ull % n);
        if (i < n / 10 * 9) {
            tell(store, line);
        }
    }
    if (lower.rlim_cur == limit.rlim_cur) {
        (void)compact(store);
    } else {
        ck_assert_uint_lt(held(store) + store_mapped_holes(store), data / 2);
        ck_assert_int_eq(step_into(snapshot, 10000, &stream), STORE_SNAPSHOT_OVERFLOW);
    }
    store_snapshot_end(snapshot);
    bytes_fini(&stream);
    (void)write_values(store, "SET", n, changes[_i].after, data / 10 * 9);
    for (unsigned i = 0; i < 1000; i++) {
        store_search_verify(store);
    }
    ck_assert_ptr_null(store_search_take_warning(store));
    store_free(store);
    ck_assert_int_eq(setrlimit(RLIMIT_AS, &limit), 0);
}
END_TEST

START_TEST(a_snapshot_that_keeps_flushed_keys_counts_as_overhead)
{
    struct store *store = filled(adds[0], KEYS, 30);
    const uint64_t logical = store_memory(store);
    struct store_snapshot *snapshot = begin(store);
    struct store_footprint footprint;

    tell(store, "FLUSHALL");
    store_footprint(store, &footprint);
    ck_assert(footprint.has_garbage);
    ck_assert_uint_gt(footprint.overhead_bytes, logical);
    store_snapshot_end(snapshot);
    store_footprint(store, &footprint);
    ck_assert(!footprint.has_garbage);
    ck_assert_uint_lt(footprint.bytes, MIB);
    store_free(store);
}
END_TEST

/* The process uses as many bytes as `ctx` points to. */
static uint64_t measure_cb(void *ctx)
{
    return *(const uint64_t *)ctx;
}

static void trim_cb(void *ctx)
{
    (void)ctx;
}

START_TEST(such_a_snapshot_leaves_a_sixteenth_of_the_memory_free)
{
    uint64_t used = 100 * MIB;
    struct account account = {.measure = measure_cb, .trim = trim_cb, .ctx = &used};
    struct fsm_snapshot fsm = {.store = probe_store(PROBE_SEED), .memory_bytes = 128 * MIB, .account = &account};
    const struct replica_fsm_snapshots table = fsm_snapshot_vtable(&fsm);
    struct replica_view shown;

    account_tick(&account, 120 * MIB, 0);
    set_filled(fsm.store, "a", 40 * MIB, 1);
    void *cut = table.view_begin(&fsm, &shown);
    tell(fsm.store, "FLUSHALL");
    ck_assert_int_eq(table.view_memory(cut), REPLICA_VIEW_KEEPS_LITTLE);
    used = 113 * MIB;
    account_tick(&account, 120 * MIB, 0);
    ck_assert_int_eq(table.view_memory(cut), REPLICA_VIEW_KEEPS_TOO_MUCH);
    table.view_end(cut);
    store_free(fsm.store);
}
END_TEST

/* The copies of small keys are not in the store's footprint. */
START_TEST(one_entry_keeps_at_most_the_free_memory_in_strings)
{
    uint64_t used = 108 * MIB;
    struct account account = {.measure = measure_cb, .trim = trim_cb, .ctx = &used};
    struct fsm_snapshot fsm = {.store = probe_store(PROBE_SEED), .memory_bytes = 128 * MIB, .account = &account};
    const struct replica_fsm_snapshots table = fsm_snapshot_vtable(&fsm);
    struct bytes stream = {0};
    struct replica_view shown;
    char key[16];

    account_tick(&account, 120 * MIB, 0);
    for (unsigned i = 0; i < 6000; i++) {
        (void)snprintf(key, sizeof key, "%u", i);
        set_filled(fsm.store, key, 2048, 1);
    }
    void *cut = table.view_begin(&fsm, &shown);
    for (unsigned i = 0; i < 6000; i++) {
        (void)snprintf(key, sizeof key, "%u", i);
        set_filled(fsm.store, key, 2048, 2);
        if (i == 100 || i == 3000) {
            ck_assert_int_eq(table.view_memory(cut), i == 100 ? REPLICA_VIEW_KEEPS_LITTLE : REPLICA_VIEW_KEEPS_MUCH);
        }
    }
    ck_assert_int_eq(table.view_step(cut, 1000, bytes_add, &stream), REPLICA_VIEW_OVERFLOW);
    table.view_end(cut);
    bytes_fini(&stream);
    store_free(fsm.store);
}
END_TEST

START_TEST(only_a_retry_keeps_more_than_64_mib_of_strings)
{
    struct fsm_snapshot fsm = {.store = probe_store(PROBE_SEED)};
    const struct replica_fsm_snapshots table = fsm_snapshot_vtable(&fsm);
    struct replica_view shown;

    for (unsigned attempt = 0; attempt < 3; attempt++) {
        struct bytes stream = {0};
        enum replica_view_state state = REPLICA_VIEW_MORE;
        set_filled(fsm.store, "a", 33 * MIB, 1);
        tell(fsm.store, "COPY a b");
        tell(fsm.store, "COPY a c");
        void *cut = table.view_begin(&fsm, &shown);
        tell(fsm.store, "DEL a b c");
        while (state == REPLICA_VIEW_MORE) {
            stream.len = 0;
            state = table.view_step(cut, MIB, bytes_add, &stream);
        }
        ck_assert_int_eq(state, attempt == 1 ? REPLICA_VIEW_DONE : REPLICA_VIEW_OVERFLOW);
        table.view_end(cut);
        bytes_fini(&stream);
    }
    store_free(fsm.store);
}
END_TEST

START_TEST(copies_of_trees_hurry_a_snapshot_before_it_overflows)
{
    struct fsm_snapshot fsm = {.store = filled(adds[0], 1, 56000)};
    const struct replica_fsm_snapshots table = fsm_snapshot_vtable(&fsm);
    struct bytes stream = {0};
    struct replica_view shown;
    void *cut = table.view_begin(&fsm, &shown);

    for (unsigned i = 0; i < 56000 && table.view_pending(cut) < MIB; i++) {
        char line[256];
        (void)snprintf(line, sizeof line, "HSET k0 f%u %0200u", i + 1, i);
        tell(fsm.store, line);
    }
    ck_assert_uint_ge(table.view_pending(cut), MIB);
    ck_assert_int_eq(table.view_step(cut, 1000, bytes_add, &stream), REPLICA_VIEW_MORE);
    table.view_end(cut);
    bytes_fini(&stream);
    store_free(fsm.store);
}
END_TEST

START_TEST(displaced_content_leaves_revision_and_time)
{
    struct store *store = filled(adds[0], KEYS, 30), *loading = probe_store(PROBE_SEED);
    const uint64_t revision = store_revision(store), time_ms = store_time_ms(store), digest = store_digest(store);
    struct bytes stream = snapshot_all(store);
    struct store_loader *loader = store_loader_new(loading, stream.len);

    store_displace(store, loading);
    ck_assert_uint_eq(store_keys(store), 0);
    ck_assert_uint_eq(store_revision(store), revision);
    ck_assert_uint_eq(store_time_ms(store), time_ms);
    ck_assert_int_eq(store_loader_feed(loader, stream.data, stream.len), STORE_OK);
    ck_assert_int_eq(store_loader_finish(loader), STORE_OK);
    store_loader_free(loader);
    store_replace(store, loading);
    ck_assert_uint_eq(store_digest(store), digest);
    bytes_fini(&stream);
    store_free(store);
}
END_TEST

/* A process with `most` bytes for the store. */
struct process {
    const struct store *store;
    uint64_t most;
    unsigned n_measured;
};

static uint64_t spare_cb(void *ctx)
{
    struct process *process = ctx;

    process->n_measured++;
    return process->most > held(process->store) ? process->most - held(process->store) : 0;
}

START_TEST(a_write_compacts_first_only_if_it_would_not_fit_beside_the_holes)
{
    struct store *store = filled(adds[_i], KEYS, ELEMENTS), *plain = filled(adds[_i], KEYS, ELEMENTS);
    const uint64_t full = held(store);
    struct process process = {store, full + 64 * MIB, 0};

    store_set_spare(store, &(struct store_spare){spare_cb, &process});
    delete_most(store, KEYS);
    for (unsigned i = 0; i < 1000; i++) {
        tell(store, "SET small 1");
    }
    ck_assert_uint_gt(held(store), full / 2);
    ck_assert_uint_lt(process.n_measured, 10);
    tell(store, "SETRANGE large 62914560 x");
    ck_assert_uint_lt(held(store), full / 4 + 66 * MIB);

    delete_most(plain, KEYS);
    for (unsigned i = 0; i < 1000; i++) {
        tell(plain, "SET small 1");
    }
    tell(plain, "SETRANGE large 62914560 x");
    ck_assert_same(store, plain);
    store_free(store);
    store_free(plain);
}
END_TEST

START_TEST(a_snapshot_gives_way_to_a_known_size_but_not_to_a_worst_case)
{
    struct store *store = filled(adds[0], KEYS, ELEMENTS);
    struct process process = {store, held(store) + MIB, 0};
    struct store_snapshot *snapshot = store_snapshot_begin(store, 64 * MIB);

    store_set_spare(store, &(struct store_spare){spare_cb, &process});
    delete_most(store, KEYS);
    tell(store, "BF.MADD filter a b c d e f g h i j k l m n o p q r s t");
    ck_assert(!store->local.cut->failed);
    tell(store, _i == 0 ? "SETRANGE large 16777216 x" : "IDMP client 1 SETBIT large 134217728 1");
    ck_assert(store->local.cut->failed);
    store_snapshot_end(snapshot);
    store_free(store);
}
END_TEST

START_TEST(a_snapshot_gives_way_to_many_small_writes)
{
    struct store *store = filled(adds[0], KEYS, ELEMENTS);
    struct process process = {store, held(store) + MIB, 0};
    struct store_snapshot *snapshot = store_snapshot_begin(store, 64 * MIB);

    store_set_spare(store, &(struct store_spare){spare_cb, &process});
    delete_most(store, KEYS);
    for (unsigned i = 0; i < 200; i++) {
        char line[64];
        (void)snprintf(line, sizeof line, "SETRANGE medium:%u 20000 x", i);
        tell(store, line);
        ck_assert_uint_lt(held(store), process.most + MIB);
    }
    store_snapshot_end(snapshot);
    store_free(store);
}
END_TEST

/* The entry says that the copy is large, that it is small, or nothing. */
START_TEST(a_snapshot_gives_way_to_the_peak_that_the_leader_has_measured)
{
    static const uint64_t peaks[] = {8 * MIB, 1000, 0};
    struct store *store = filled(adds[0], KEYS, ELEMENTS);

    tell(store, "SETRANGE source 8388608 x");
    struct process process = {store, held(store) + 4 * MIB, 0};
    struct store_snapshot *snapshot = store_snapshot_begin(store, 64 * MIB);
    store_set_spare(store, &(struct store_spare){spare_cb, &process});
    delete_most(store, KEYS);
    ck_assert(!store->local.cut->failed);

    const struct iovec argv[] = {arg_of("COPY"), arg_of("source"), arg_of("copy")};
    const struct store_request copy = {.command = store_command_find("COPY", 4), .argv = argv, .argc = 3};
    struct store_batch batch;
    struct iovec entry;
    store_batch_init(&batch, MIB);
    ck_assert_int_eq(store_batch_add_request(&batch, &copy), STORE_OK);
    ck_assert_int_eq(store_batch_seal(&batch, store_time_ms(store), STORE_LEVEL_MAX, &entry.iov_base, &entry.iov_len),
                     STORE_OK);
    if (peaks[_i] != 0) {
        store_entry_set_peak(entry.iov_base, peaks[_i]);
    }
    ck_assert_int_eq(store_entry_check(entry.iov_base, entry.iov_len), STORE_OK);
    store_apply(store, entry.iov_base, entry.iov_len, NULL);
    ck_assert_int_eq(store->local.cut->failed, peaks[_i] == 8 * MIB);
    free(entry.iov_base);
    store_snapshot_end(snapshot);
    store_free(store);
}
END_TEST

static struct iovec tick_with_peak(unsigned level, uint64_t bytes)
{
    struct store_batch batch;
    struct iovec entry;

    store_batch_init(&batch, MIB);
    ck_assert_int_eq(store_batch_seal(&batch, 1, level, &entry.iov_base, &entry.iov_len), STORE_OK);
    store_entry_set_peak(entry.iov_base, bytes);
    ck_assert_int_eq(store_entry_check(entry.iov_base, entry.iov_len), STORE_OK);
    return entry;
}

START_TEST(a_peak_is_rounded_up_by_at_most_a_quarter)
{
    for (uint64_t bytes = 0; bytes < (uint64_t)1 << 44; bytes += bytes / 7 + 1) {
        const struct iovec entry = tick_with_peak(LEVEL_PEAKS, bytes);
        const uint64_t noted = entry_peak_bytes(entry_header_load(entry.iov_base).peak);

        ck_assert(noted != 0 && noted >= bytes && noted <= bytes + bytes / 4 + 8);
        free(entry.iov_base);
    }
}
END_TEST

/* Older versions read that byte as a part of the level, and would stop. */
START_TEST(an_entry_of_an_older_level_has_no_peak)
{
    const struct iovec entry = tick_with_peak(LEVEL_PEAKS - 1, MIB);
    uint8_t *bytes = entry.iov_base;

    ck_assert_uint_eq(bytes[3], 0);
    bytes[3] = 1;
    ck_assert_int_eq(store_entry_check(bytes, entry.iov_len), STORE_VERSION);
    free(bytes);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("compaction");
    TCase *tests = tcase_create("compaction");
    const int n = sizeof adds / sizeof adds[0];

    suite_add_tcase(suite, tests);
    tcase_set_timeout(tests, 120);
    tcase_add_loop_test(tests, a_tenth_of_the_collections_takes_little_more_than_a_tenth, 0, n);
    tcase_add_loop_test(tests, writes_and_a_snapshot_go_on_during_a_pass, 0, n);
    tcase_add_loop_test(tests, medium_values_move_but_not_under_a_snapshot, 0, 2);
    tcase_add_loop_test(tests, values_change_their_size_within_a_limit_on_address_space, 0,
                        sizeof changes / sizeof *changes);
    tcase_add_loop_test(tests, a_write_compacts_first_only_if_it_would_not_fit_beside_the_holes, 0, n);
    tcase_add_loop_test(tests, a_snapshot_gives_way_to_a_known_size_but_not_to_a_worst_case, 0, 2);
    tcase_add_test(tests, a_snapshot_gives_way_to_many_small_writes);
    tcase_add_loop_test(tests, a_snapshot_gives_way_to_the_peak_that_the_leader_has_measured, 0, 3);
    tcase_add_test(tests, a_peak_is_rounded_up_by_at_most_a_quarter);
    tcase_add_test(tests, an_entry_of_an_older_level_has_no_peak);
    tcase_add_test(tests, a_snapshot_that_keeps_flushed_keys_counts_as_overhead);
    tcase_add_test(tests, such_a_snapshot_leaves_a_sixteenth_of_the_memory_free);
    tcase_add_test(tests, one_entry_keeps_at_most_the_free_memory_in_strings);
    tcase_add_test(tests, only_a_retry_keeps_more_than_64_mib_of_strings);
    tcase_add_test(tests, copies_of_trees_hurry_a_snapshot_before_it_overflows);
    tcase_add_test(tests, displaced_content_leaves_revision_and_time);
    return suite_run(suite);
}
