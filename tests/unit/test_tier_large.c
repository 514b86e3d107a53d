/* Tiering of large collections and long strings (store/tier/stub.h). */
#include "base/levels.h"
#include "base/number.h"
#include "tests/unit/tier_probe.h"

static const char *const large_names[] = {"hash", "timed", "list", "set", "zset", "json", "long"};
#define N_LARGE (sizeof large_names / sizeof large_names[0])

static void fill_large(void)
{
    BOTH("JSON.SET json $ []");
    for (unsigned i = 0; i < 300; i++) {
        BOTH("HSET hash f%u #%u", i, 100 + i);
        BOTH("HSET timed f%u #%u", i, 100 + i);
        BOTH("HPEXPIRE timed %u FIELDS 1 f%u", 1000 + i, i);
        BOTH("RPUSH list #%u", 100 + i);
        BOTH("SADD set #%u", 100 + i);
        BOTH("ZADD zset %u #%u", i * 7919 % 100, 100 + i);
        BOTH("JSON.ARRAPPEND json $ {\"a\":\"%0200u\"}", i);
    }
    for (unsigned i = 0; i < 6; i++) {
        BOTH("APPEND long #%u", 300000 + i);
    }
}

static void compare_large(void)
{
    ck_assert_uint_eq(store_digest(tiered.store), store_digest(plain.store));
    BOTH("HMGET hash f0 f150 f299");
    BOTH("HPTTL timed FIELDS 2 f0 f299");
    BOTH("LRANGE list 148 152");
    BOTH("SSCAN set 0 COUNT 3");
    BOTH("ZRANGE zset 50 51 BYSCORE WITHSCORES");
    BOTH("JSON.GET json $[200]");
    for (unsigned at = 0; at < 1800000; at += SEGMENT_BYTES) {
        BOTH("GETRANGE long %u %u", at - (at > 0 ? 9000 : 0), at + 1000);
    }
    for (unsigned i = 0; i < N_LARGE; i++) {
        BOTH("MEMORY USAGE %s", large_names[i]);
    }
}

START_TEST(large_values_come_back)
{
    struct bytes stream = {0};

    fill_large();
    settle();
    ck_assert_uint_eq(stats().cold_keys, N_LARGE);
    ck_assert_uint_eq(warm_bytes(), 0);
    struct bytes expected = snapshot_all(plain.store);
    finish_snapshot(begin(tiered.store), &stream, &expected);
    compare_large();
    settle();
    for (unsigned i = 0; i < N_LARGE; i++) {
        BOTH("COPY %s copy%u", large_names[i], i);
        BOTH("PEXPIRE %s 50000", large_names[i]);
    }
    compare_large();
}
END_TEST

START_TEST(large_values_are_spilled_while_they_are_loaded)
{
    fill_large();
    struct bytes stream = snapshot_all(plain.store);
    limits.buffer_bytes = 16 * KIB;
    struct store *loaded = new_store(true);
    store_displace(tiered.store, loaded);
    ck_assert_int_eq(load_into(loaded, &stream, 65536, stream.len, NULL), STORE_OK);
    store_replace(tiered.store, loaded);
    ck_assert_uint_eq(stats().cold_keys, N_LARGE);
    compare_large();
    bytes_fini(&stream);
}
END_TEST

START_TEST(the_fields_of_cold_hashes_expire)
{
    fill_large();
    BOTH("HSET small a #300 b #300");
    BOTH("HPEXPIRE small 1100 FIELDS 1 a");
    for (unsigned i = 0; i < 12; i++) {
        settle();
        tiered.time_ms = plain.time_ms += i == 0 ? 950 : 40;
        BOTH("SET clock %u", i);
        ck_assert_uint_eq(store_digest(tiered.store), store_digest(plain.store));
        BOTH("EXISTS timed small");
    }
    ck_assert_str_eq(tiered.text, ":1");
    ck_assert_str_eq(say(&tiered, "HLEN small"), ":1");
}
END_TEST

START_TEST(the_extents_of_long_values_are_collected)
{
    fill_large();
    for (unsigned round = 0; round < 40; round++) {
        fill(0, 100, 2000);
        BOTH("SET kept%u #%u", round, 270000 + round);
        settle();
    }
    limits.is_space_short = true;
    for (unsigned round = 0; round < 10; round++) {
        settle();
    }
    ck_assert_uint_gt(stats().moved_bytes, 0);
    for (unsigned round = 0; round < 40; round++) {
        BOTH("GETRANGE kept%u 250000 -1", round);
    }
    compare_large();
}
END_TEST

START_TEST(a_long_string_that_changes_during_its_write_stays)
{
    fill_large();
    for (unsigned i = 0; i < 3; i++) {
        (void)store_tier_step(tiered.store);
        tier_device_finish_all(&device);
    }
    ck_assert_uint_gt(warm_bytes(), 1800000);
    ck_assert_uint_gt(device.written_bytes, 0);
    BOTH("%s", _i == 0 ? "SETRANGE long 500 changed" : _i == 1 ? "DEL long" : "FLUSHALL");
    settle();
    compare_large();
}
END_TEST

START_TEST(a_large_hash_that_is_changed_often_stays)
{
    limits.keep_bytes = MIB;
    store_free(tiered.store);
    tiered.store = new_store(false);
    for (unsigned i = 0; i < 300; i++) {
        BOTH("HSET hash f%u #1000", i);
    }
    for (unsigned round = 0; round < 60; round++) {
        for (unsigned i = 0; i < 3; i++) {
            fill(round * 900 + i * 300, 300, 2000);
            settle();
        }
        BOTH("HINCRBY hash n 1");
    }
    ck_assert_uint_le(stats().cold_uses, 60 / 10);
    for (unsigned round = 0; round < 200; round++) {
        fill(round * 300, 300, 2000);
        settle();
    }
    const uint64_t cold_uses = stats().cold_uses;
    BOTH("HGET hash n");
    ck_assert_uint_eq(stats().cold_uses, cold_uses + 1);
}
END_TEST

static uint64_t memory_in_use(void)
{
    struct store_footprint footprint;

    store_footprint(tiered.store, &footprint);
    return footprint.bytes - footprint.spare_bytes;
}

/* 20 MB in all. */
static void spill_large_hashes(void)
{
    limits.wait_bytes = MIB;
    for (unsigned i = 0; i < 100; i++) {
        for (unsigned field = 0; field < 100; field++) {
            BOTH("HSET h%u f%u #2000", i, field);
        }
        settle();
    }
}

START_TEST(a_snapshot_keeps_no_tree_that_a_write_has_loaded)
{
    struct bytes stream = {0};

    spill_large_hashes();
    struct bytes expected = snapshot_all(plain.store);
    struct store_snapshot *snapshot = begin(tiered.store);
    for (unsigned i = 0; i < 150; i++) {
        BOTH("HSETNX h%u %s x", i % 100, i % 4 == 0 ? "f0" : "new");
        ck_assert_uint_le(memory_in_use(), 12 * MIB);
    }
    finish_snapshot(snapshot, &stream, &expected);
}
END_TEST

/* Notes the most memory that was in use when a value was read. */
static uint64_t held_bytes_max;
static void (*run_io)(struct store_tier_device *device, struct store_tier_io *io);

static void watch_io(struct store_tier_device *d, struct store_tier_io *io)
{
    held_bytes_max = max_u64(held_bytes_max, memory_in_use());
    run_io(d, io);
}

static void watch_memory(void)
{
    run_io = device.device.run;
    device.device.run = watch_io;
    held_bytes_max = 0;
}

START_TEST(a_query_holds_few_cold_documents_at_a_time)
{
    static const char *const queries[] = {"FT.SEARCH i * SORTBY tag LIMIT 0 1 NOCONTENT",
                                          "FT.SEARCH i * RETURN 1 none LIMIT 0 100", "FT.AGGREGATE i * LOAD 1 @none"};

    BOTH("FT.CREATE i PREFIX 1 h SCHEMA tag TAG");
    spill_large_hashes();
    watch_memory();
    const uint64_t reads = stats().blocking_reads;
    BOTH("%s", queries[_i]);
    ck_assert_uint_ge(stats().blocking_reads, reads + 90);
    ck_assert_uint_le(held_bytes_max, 16 * MIB);
}
END_TEST

START_TEST(a_write_expires_the_fields_of_its_cold_hashes_one_by_one)
{
    char names[100 * 5] = "";

    spill_large_hashes();
    for (unsigned i = 0; i < 2000; i++) { /* these use up the entry's own expiry */
        BOTH("SET k%u v PX 500", i);
    }
    for (unsigned i = 0; i < 100; i++) {
        BOTH("HPEXPIRE h%u 1000 FIELDS 1 f1", i);
        (void)snprintf(names + strlen(names), 6, " h%u", i);
        settle();
    }
    watch_memory();
    tiered.time_ms = plain.time_ms += 2000;
    BOTH("DEL%s", names);
    ck_assert_uint_le(held_bytes_max, 16 * MIB);
}
END_TEST

static struct moving incoming;

static void send_to_plain(struct iovec batch)
{
    expect_reply(arrive(&plain, incoming.from, incoming.epoch, incoming.batches + 1, batch), "+OK");
}

START_TEST(a_target_changes_its_cold_values_one_by_one)
{
    struct probe source;

    probe_init(&source);
    incoming = (struct moving){&source, &tiered, .batch_bytes = 64 * KIB, .sent = send_to_plain};
    limits.wait_bytes = MIB;
    OK(&source, "lockstep.slots first");
    BOTH("lockstep.slots join 1");
    for (unsigned i = 0; i < 100 * 100; i++) {
        (void)say(&source, "HSET h%u f%u #2000", i / 100, i % 100);
    }
    moving_begin(&incoming, "0-16383");
    OK(&plain, "lockstep.slots expect %u %" PRIu64 " 0-16383 0 0", incoming.from, incoming.epoch);
    while (moving_step(&incoming)) {
        settle();
    }
    ck_assert_uint_ge(stats().cold_keys, 90);
    for (unsigned i = 0; i < 100; i++) {
        (void)say(&source, "HSET h%u new x", i);
        store_migration_step(incoming.migration, incoming.batch_bytes); /* one batch takes all changes */
    }
    watch_memory();
    moving_flush(&incoming);
    ck_assert_uint_gt(held_bytes_max, 0);
    ck_assert_uint_le(held_bytes_max, 16 * MIB);
    store_migration_end(incoming.migration);
    probe_fini(&source);
}
END_TEST

START_TEST(a_move_reads_each_large_value_once_and_keeps_none)
{
    struct probe target;
    struct moving m = {&tiered, &target, .batch_bytes = 16 * KIB};

    probe_init(&target);
    BOTH("lockstep.slots first");
    OK(&target, "lockstep.slots join 1");
    spill_large_hashes();
    for (unsigned i = 0; i < 20; i++) {
        BOTH("APPEND long%u #400000", i % 5);
    }
    settle();
    const uint64_t reads = stats().blocking_reads;
    (void)say(&plain, "lockstep.slots begin 1 0-16383");
    moving_begin(&m, "0-16383");
    while (moving_step(&m)) {
        tier_device_finish_all(&device);
        ck_assert_uint_le(memory_in_use(), 12 * MIB);
    }
    ck_assert_uint_le(stats().blocking_reads, reads + 105);
    ck_assert_uint_ge(m.bytes, 28000000);
    store_migration_end(m.migration);
    probe_fini(&target);
}
END_TEST

START_TEST(two_cold_trees_that_are_read_in_turn_are_loaded_once)
{
    for (unsigned i = 0; i < 800; i++) {
        BOTH("SADD s%u #%u", i % 2, 1600 + i);
    }
    settle();
    for (unsigned i = 0; i < 20; i++) {
        BOTH("SISMEMBER s%u x", i % 2);
    }
    ck_assert_uint_eq(stats().blocking_reads, 2);
}
END_TEST

START_TEST(large_values_count_as_spillable_once_all_nodes_spill_them)
{
    tiered.level = plain.level = LEVEL_WIDE_STUBS - 1;
    fill_large();
    settle();
    ck_assert_uint_eq(store_spillable_memory(tiered.store), 0);
    tiered.level = plain.level = LEVEL_WIDE_STUBS;
    BOTH("SET k v");
    ck_assert_uint_ge(store_spillable_memory(tiered.store), 2100000);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("tier_large");
    TCase *tests = tcase_create("tier_large");

    tcase_add_checked_fixture(tests, setup, teardown);
    tcase_add_test(tests, large_values_come_back);
    tcase_add_test(tests, large_values_are_spilled_while_they_are_loaded);
    tcase_add_test(tests, the_fields_of_cold_hashes_expire);
    tcase_add_test(tests, the_extents_of_long_values_are_collected);
    tcase_add_loop_test(tests, a_long_string_that_changes_during_its_write_stays, 0, 3);
    tcase_add_test(tests, a_large_hash_that_is_changed_often_stays);
    tcase_add_test(tests, a_snapshot_keeps_no_tree_that_a_write_has_loaded);
    tcase_add_test(tests, a_write_expires_the_fields_of_its_cold_hashes_one_by_one);
    tcase_add_test(tests, a_target_changes_its_cold_values_one_by_one);
    tcase_add_test(tests, a_move_reads_each_large_value_once_and_keeps_none);
    tcase_add_loop_test(tests, a_query_holds_few_cold_documents_at_a_time, 0, 3);
    tcase_add_test(tests, two_cold_trees_that_are_read_in_turn_are_loaded_once);
    tcase_add_test(tests, large_values_count_as_spillable_once_all_nodes_spill_them);
    suite_add_tcase(suite, tests);
    return suite_run(suite);
}
