/* Tiering in the store (store/tier.h). */
#include "tests/unit/tier_probe.h"

/* --- Stubs -------------------------------------------------------------------------------------------------------- */

START_TEST(each_kind_of_value_comes_back)
{
    BOTH("SET short #255");
    BOTH("SET string #256 PX 100000");
    BOTH("SET chunked #50000");
    BOTH("HSET hash f #300");
    BOTH("HSET timed f #300");
    BOTH("HEXPIRE timed 100 FIELDS 1 f");
    BOTH("RPUSH list #300 b");
    BOTH("SADD set #300");
    BOTH("ZADD zset 1 #300");
    BOTH("XADD stream 1-1 f #300");
    BOTH("JSON.SET json $ [\"%0300u\"]", 1u);
    tiered.compresses = plain.compresses = true;
    BOTH("SET compressed #40000");
    settle();
    ck_assert_uint_eq(stats().cold_keys, 9);
    ck_assert_uint_eq(warm_bytes(), 0);
    ck_assert_uint_eq(store_digest(tiered.store), store_digest(plain.store));
    const char *const names[] = {"string", "chunked", "hash", "timed", "list", "set", "zset", "json", "compressed"};
    for (unsigned i = 0; i < sizeof names / sizeof names[0]; i++) {
        BOTH("DUMP %s", names[i]);
        BOTH("MEMORY USAGE %s", names[i]);
        ck_assert_uint_eq(stats().cold_keys, 9 - i);
        BOTH("PEXPIRE %s 5000", names[i]);
    }
    ck_assert_uint_eq(stats().cold_keys, 0);
}
END_TEST

START_TEST(deleting_and_overwriting_read_nothing)
{
    fill_and_spill(20, 1000);
    BOTH("SET k9 #900 PX 10");
    settle();
    const char *const lines[] = {"EXISTS k0 k1",    "TYPE k1",         "TTL k2",      "STRLEN k3",
                                 "DEL k4",          "SET k5 x",        "SET k6 x XX", "SETNX k7 x",
                                 "MSET k8 x k10 y", "SCAN 0 COUNT 99", "UNLINK k11",  "SET k12 x KEEPTTL",
                                 "SELECT 1",        "SET other #300",  "SELECT 0",    "FLUSHDB"};
    tiered.time_ms = plain.time_ms += 1000;
    for (unsigned i = 0; i < sizeof lines / sizeof lines[0]; i++) {
        BOTH("%s", lines[i]);
    }
    ck_assert_uint_eq(device.reads, 0);
    ck_assert_uint_eq(stats().cold_keys, 0);
}
END_TEST

START_TEST(a_cold_key_takes_under_70_bytes)
{
    struct store_footprint footprint;

    for (unsigned i = 0; i < 30000; i++) {
        BOTH("SET key:%012u #300", i);
    }
    settle();
    store_footprint(tiered.store, &footprint);
    const uint64_t resident = store_memory(tiered.store) - store_cold_memory(tiered.store) + footprint.overhead_bytes;
    ck_assert_uint_le(resident / 30000, 62);
}
END_TEST

/* --- Reads -------------------------------------------------------------------------------------------------------- */

START_TEST(a_prefetched_value_needs_no_wait)
{
    fill_and_spill(10, 1000);
    ck_assert_int_eq(prefetch("SET", "k1", STORE_TIER_NEXT), STORE_TIER_READY);
    ck_assert_int_eq(prefetch("GET", "k1", STORE_TIER_NEXT), STORE_TIER_READING);
    ck_assert_int_eq(prefetch("APPEND", "k1", STORE_TIER_NEXT), STORE_TIER_READING);
    const uint64_t events = store_tier_events(tiered.store);
    tier_device_finish_all(&device);
    ck_assert_uint_gt(store_tier_events(tiered.store), events);
    ck_assert_int_eq(prefetch("GET", "k1", STORE_TIER_NEXT), STORE_TIER_READY);
    BOTH("GET k1");
    BOTH("APPEND k1 x");
    ck_assert_uint_eq(device.reads, 1);
    ck_assert_uint_eq(device.blocking_reads, 0);
}
END_TEST

START_TEST(later_requests_leave_half_of_the_buffer_until_they_expire)
{
    char name[16];
    unsigned n = 0;

    fill_and_spill(100, 50000);
    do {
        (void)snprintf(name, sizeof name, "k%u", n++);
    } while (prefetch("GET", name, STORE_TIER_LATER) == STORE_TIER_READING);
    ck_assert_uint_eq(n, 12);
    ck_assert_int_eq(prefetch("GET", "k99", STORE_TIER_NEXT), STORE_TIER_READING);
    for (unsigned i = 0; i < 4; i++) {
        settle();
    }
    ck_assert_int_eq(prefetch("GET", name, STORE_TIER_LATER), STORE_TIER_READING);
}
END_TEST

START_TEST(damage_is_never_given_out)
{
    fill_and_spill(10, 1000);
    device.damages_reads = true;
    if (_i == 1) {
        ck_assert_int_eq(prefetch("GET", "k1", STORE_TIER_NEXT), STORE_TIER_READING);
        tier_device_finish_all(&device);
    }
    BOTH("GET k1");
    ck_assert_uint_eq(device.faults[STORE_TIER_UNREADABLE], 1);
}
END_TEST

START_TEST(used_values_stay_and_single_reads_promote_nothing)
{
    limits.keep_bytes = MIB;
    for (unsigned round = 0; round < 50; round++) {
        fill(round * 100, 100, 2000);
        for (unsigned i = 0; i < 20; i++) {
            BOTH("GET k%u", i);
        }
        settle();
    }
    ck_assert_uint_le(warm_bytes(), MIB);
    ck_assert_uint_le(stats().cold_uses, 100);
    const uint64_t promotions = stats().promotions;
    for (unsigned i = 100; i < 1100; i++) {
        BOTH("GET k%u", i);
        settle();
    }
    ck_assert_uint_le(stats().promotions, promotions + 20);
    const uint64_t cold_uses = stats().cold_uses;
    for (unsigned i = 0; i < 10; i++) {
        BOTH("GET k2000");
        settle();
    }
    ck_assert_uint_le(stats().cold_uses, cold_uses + 2);
}
END_TEST

/* --- Writes ------------------------------------------------------------------------------------------------------- */

START_TEST(a_key_that_changes_during_its_write_stays)
{
    fill(0, 5, 1000);
    while (device.n_waiting == 0) {
        (void)store_tier_step(tiered.store);
    }
    BOTH("SETRANGE k0 10 changed");
    BOTH("DEL k1");
    BOTH("RENAME k2 k3");
    tier_device_finish_all(&device);
    (void)store_tier_step(tiered.store);
    ck_assert_uint_eq(stats().cold_keys, 1);
    BOTH("MGET k0 k1 k2 k3 k4");
}
END_TEST

START_TEST(failed_writes_lose_nothing_and_are_tried_again)
{
    limits.wait_bytes = 100 * KIB;
    limits.stop_bytes = 400 * KIB;
    device.write_error = _i == 0 ? EIO : ENOSPC;
    fill(0, 200, 1000);
    store_tier_tick(tiered.store, &limits);
    ck_assert(store_tier_is_congested(tiered.store));
    settle();
    ck_assert(!store_tier_is_congested(tiered.store)); /* waiting would not help, and deletes must be applied */
    fill(200, 300, 1000);
    ck_assert(store_tier_is_congested(tiered.store));
    ck_assert_uint_eq(stats().cold_keys, 0);
    device.write_error = 0;
    for (unsigned i = 0; i < 10; i++) {
        settle();
    }
    ck_assert_uint_eq(stats().cold_keys, 500);
    BOTH("GET k7");
}
END_TEST

START_TEST(memory_is_bounded_without_the_owner)
{
    limits.wait_bytes = MIB;
    fill_and_spill(2000, 5000);
    for (unsigned i = 0; i < 2000; i++) {
        BOTH("APPEND k%u x", i);
        ck_assert_uint_le(warm_bytes(), 3 * MIB);
    }
}
END_TEST

START_TEST(garbage_is_collected)
{
    uint64_t random = 1, most = 0;

    fill_and_spill(5000, 2000);
    for (unsigned i = 0; i < 30000; i++) {
        fill(below(&random, 5000), 1, 2000);
        if (i % 200 == 0) {
            settle();
            most = stats().disk_bytes > most ? stats().disk_bytes : most;
        }
    }
    ck_assert_uint_gt(stats().moved_bytes, 0);
    ck_assert_uint_le(most, 5000 * 2000 * 5 / 2);
    ck_assert_uint_le(device.written_bytes, 35000 * 2000 * 2);
    for (unsigned i = 0; i < 5000; i += 7) {
        BOTH("GET k%u", i);
    }
}
END_TEST

/* Values come faster than garbage is collected. If they took the last free segment, none could ever be freed. */
START_TEST(spilling_leaves_space_for_garbage_collection)
{
    uint64_t random = 1;

    device.device.n_segments = 64;
    limits.disk_bytes = 54 * SEGMENT_BYTES;
    limits.is_space_short = true;
    fill_and_spill(4000, 2000);
    for (unsigned round = 0; round < 5; round++) {
        for (unsigned i = 0; i < 6000; i++) {
            fill(below(&random, 4000), 1, 2000);
        }
        for (unsigned i = 0; i < 5; i++) {
            settle();
        }
        ck_assert_uint_eq(warm_bytes(), 0);
    }
}
END_TEST

/* --- Walks -------------------------------------------------------------------------------------------------------- */

START_TEST(a_snapshot_reads_runs_and_not_values)
{
    struct bytes stream = {0};

    for (unsigned run = 0; run < 4; run++) {
        fill(run * 2500, 2500, 1000);
        settle();
    }
    struct bytes expected = snapshot_all(plain.store);
    finish_snapshot(begin(tiered.store), &stream, &expected);
    ck_assert_uint_eq(device.blocking_reads, 0);
    ck_assert_uint_le(device.reads, 150);
}
END_TEST

START_TEST(a_snapshot_keeps_cold_values_that_are_dropped)
{
    struct bytes stream = {0};

    fill_and_spill(1500, 5000);
    struct bytes expected = snapshot_all(plain.store);
    struct store_snapshot *snapshot = begin(tiered.store);
    ck_assert_int_eq(step_into(snapshot, 4096, &stream), STORE_SNAPSHOT_MORE);
    if (_i == 0) {
        BOTH("FLUSHALL");
    }
    fill(0, 1500, 3000);
    settle();
    finish_snapshot(snapshot, &stream, &expected);
    settle();
    ck_assert_uint_le(stats().disk_bytes, 6 * MIB);
}
END_TEST

START_TEST(values_that_a_request_has_not_used_leave_the_buffer)
{
    fill_and_spill(3, 5000);
    limits.buffer_bytes = 1000;
    settle();
    ck_assert_int_eq(prefetch("GET", "k0", STORE_TIER_NEXT), STORE_TIER_READING);
    tier_device_finish_all(&device);
    ck_assert_int_eq(prefetch("GET", "k1", STORE_TIER_NEXT), STORE_TIER_BUFFER_FULL);
    (void)prefetch("GET", "k0", STORE_TIER_DONE);
    ck_assert_int_eq(prefetch("GET", "k1", STORE_TIER_NEXT), STORE_TIER_READING);
    BOTH("DEL k1");
    ck_assert_int_eq(prefetch("GET", "k2", STORE_TIER_NEXT), STORE_TIER_READING);
}
END_TEST

START_TEST(sort_leaves_its_weights_cold)
{
    for (unsigned i = 0; i < 200; i++) {
        BOTH("SET w%u %0300u", i, i * 7919 % 150);
        BOTH("HSET h%u f %u pad #3000", i, i * 31 % 90);
        BOTH("RPUSH list %u", i * 3 % 210);
    }
    settle();
    BOTH("SET w3 warm");
    const uint64_t promotions = stats().promotions;
    BOTH("SORT list BY w* ALPHA LIMIT 0 30");
    BOTH("SORT list BY h*->f ALPHA DESC GET # GET h*->f LIMIT 0 30");
    BOTH("SORT list BY h*->f GET h*->f GET w* STORE w5");
    const uint64_t reads = stats().cold_uses;
    BOTH("SORT list BY w* ALPHA STORE sorted");
    ck_assert_uint_le(stats().cold_uses, reads + 200);
    ck_assert_uint_le(stats().promotions, promotions + 2); /* the list, and the key that was replaced */
}
END_TEST

START_TEST(a_large_snapshot_is_spilled_while_it_is_loaded)
{
    fill_and_spill(500, 5000);
    ck_assert_int_eq(prefetch("GET", "k1", STORE_TIER_NEXT), STORE_TIER_READING);
    for (unsigned i = 0; i < 3000; i++) {
        (void)say(&plain, "SET k%u #%u PX 100000", i, 1000 + i);
    }
    struct bytes stream = snapshot_all(plain.store);
    limits.keep_bytes = MIB;
    struct store *loaded = new_store(true);
    store_displace(tiered.store, loaded);
    ck_assert_int_eq(load_into(loaded, &stream, 65536, stream.len, NULL), STORE_OK);
    ck_assert_same(loaded, loaded); /* reads every value */
    store_replace(tiered.store, loaded);
    ck_assert_uint_eq(stats().cold_keys, 3000);
    tier_device_finish_all(&device);
    BOTH("MGET k1 k2999");
    bytes_fini(&stream);
}
END_TEST

START_TEST(values_that_shrink_are_spilled_once_they_fill_the_memory)
{
    limits.fixed_bytes = 2 * MIB;
    limits.buffer_bytes = 64 * KIB;
    for (unsigned i = 0; i < 20000; i++) {
        BOTH("RPUSH k%u #230 #60", i);
    }
    settle();
    for (unsigned i = 0; i < 20000; i++) { /* without the owner's steps, as within one entry */
        BOTH("RPOP k%u", i);
        ck_assert_uint_le(store_fixed_memory(tiered.store), limits.fixed_bytes + limits.buffer_bytes);
        ck_assert(i > 3000 || stats().cold_keys == 19999 - i);
    }
    struct bytes stream = snapshot_all(plain.store);
    struct store *loaded = new_store(true);
    store_displace(tiered.store, loaded);
    ck_assert_int_eq(load_into(loaded, &stream, 65536, stream.len, NULL), STORE_OK);
    store_replace(tiered.store, loaded);
    ck_assert_uint_le(store_fixed_memory(tiered.store), limits.fixed_bytes);
    ck_assert_uint_eq(warm_bytes(), 0);
    for (unsigned i = 0; i < 20000; i++) {
        BOTH("RPOP k%u", i);
    }
    ck_assert_uint_eq(store_cold_memory(tiered.store), 0);
    bytes_fini(&stream);
}
END_TEST

START_TEST(the_sweep_rests_while_small_values_would_free_little)
{
    limits.fixed_bytes = 100 * KIB;
    fill(0, 20000, 8);
    settle();
    fill(0, 10, 200);
    store_tier_tick(tiered.store, &limits);
    ck_assert(!store_tier_step(tiered.store));
    ck_assert(!store_tier_is_congested(tiered.store));
    ck_assert_uint_eq(stats().cold_keys, 0);
    fill_and_spill(500, 200);
}
END_TEST

START_TEST(a_load_that_fits_nowhere_fails)
{
    fill(0, 1000, 5000);
    struct bytes stream = snapshot_all(plain.store);
    limits.stop_bytes = MIB;
    device.device.n_segments = 4;
    struct store *loaded = new_store(true);
    ck_assert_int_eq(load_into(loaded, &stream, 65536, stream.len, NULL), STORE_OK);
    ck_assert_uint_gt(device.faults[STORE_TIER_UNWRITABLE], 0);
    store_free(loaded);
    bytes_fini(&stream);
}
END_TEST

START_TEST(indexed_documents_stay_and_cold_ones_are_indexed)
{
    for (unsigned i = 0; i < 100; i++) {
        BOTH("HSET doc:%u n %u text #500", i, i);
    }
    settle();
    BOTH("FT.CREATE i PREFIX 1 doc: SCHEMA n NUMERIC");
    BOTH("FT.SEARCH i @n:[7\t8] SORTBY n");
    ck_assert_ptr_nonnull(strstr(tiered.text, "doc:7"));
    BOTH("DEL doc:7");
    BOTH("FT.SEARCH i @n:[7\t8] SORTBY n");
    limits.keep_bytes = MIB;
    for (unsigned i = 0; i < 100; i++) {
        BOTH("HINCRBY doc:%u n 1", i);
    }
    for (unsigned round = 0; round < 20; round++) {
        fill(round * 200, 200, 2000);
        settle();
    }
    const uint64_t reads = device.reads;
    BOTH("FT.SEARCH i * SORTBY n LIMIT 0 100");
    ck_assert_uint_eq(device.reads, reads);
}
END_TEST

/* --- All together ------------------------------------------------------------------------------------------------- */

static void random_command(uint64_t *random)
{
    static const char *const formats[] = {"SET s%u #%u",
                                          "SET s%u #%u",
                                          "SET s%u #%u PX 50",
                                          "APPEND s%u #%u",
                                          "GETRANGE s%u 0 %u",
                                          "SET s%u #%u GET",
                                          "HSET h%u f #%u",
                                          "HSTRLEN h%u f%.0u",
                                          "RPUSH l%u #%u",
                                          "LPOP l%u %u",
                                          "HSETEX h%u PX 90 FIELDS 1 g #%u",
                                          "ZADD z%u 1 #%u",
                                          "PEXPIRE s%u %u",
                                          "DEL s%u l%u",
                                          "MGET s%u s%u",
                                          "RENAME s%u s%u",
                                          "COPY h%u s%u REPLACE",
                                          "SORT l%u BY nosort LIMIT 0 %u"};
    const unsigned pick = below(random, sizeof formats / sizeof formats[0]), key = below(random, 300);
    const unsigned number =
        pick >= 13 ? below(random, 300) : 100 + below(random, below(random, 20) == 0 ? 30000 : 1500);
    char line[128];

#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wformat-nonliteral"
    (void)snprintf(line, sizeof line, formats[pick], key, number);
#pragma GCC diagnostic pop
    const unsigned rare = below(random, 3000);
    BOTH("%s", rare == 0 ? "FLUSHALL" : rare == 1 ? "SWAPDB 0 1" : rare == 2 ? "FLUSHDB" : line);
}

/* Requests end in any order, or fail, between commands, steps of the sweep and steps of snapshots. */
START_TEST(random_interleavings_change_no_result)
{
    uint64_t random = (uint64_t)_i;
    struct store_snapshot *snapshot = NULL;
    struct bytes stream = {0}, expected = {0};
    char name[16];

    limits = (struct store_tier_limits){50 * KIB, 200 * KIB,   400 * KIB, UINT64_MAX,
                                        64 * KIB, _i % 2 == 0, 0,         _i < 2 ? 0 : KIB};
    for (unsigned i = 0; i < 30000; i++) {
        const unsigned action = below(&random, 100);
        tiered.time_ms = plain.time_ms += action == 0 ? 10 : 0;
        if (action < 50) {
            random_command(&random);
        } else if (action < 65) {
            (void)store_tier_step(tiered.store);
        } else if (action < 85 && device.n_waiting > 0) {
            device.write_error = below(&random, 50) == 0 ? EIO : 0;
            tier_device_finish(&device, below(&random, device.n_waiting));
        } else if (action < 92) {
            (void)snprintf(name, sizeof name, "s%u", below(&random, 300));
            (void)prefetch("GET", name, STORE_TIER_LATER);
        } else if (action < 95) {
            store_tier_tick(tiered.store, &limits);
        } else if (snapshot == NULL) {
            expected = snapshot_all(plain.store);
            stream = (struct bytes){0};
            snapshot = begin(tiered.store);
        } else if (step_into(snapshot, 8192, &stream) != STORE_SNAPSHOT_MORE) {
            finish_snapshot(snapshot, &stream, &expected);
            snapshot = NULL;
        }
    }
    if (snapshot != NULL) {
        finish_snapshot(snapshot, &stream, &expected);
    }
    ck_assert_uint_gt(stats().cold_uses, 1000);
    ck_assert_uint_gt(stats().moved_bytes, 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("tier");
    TCase *tests = tcase_create("tier");

    tcase_add_checked_fixture(tests, setup, teardown);
    tcase_add_test(tests, each_kind_of_value_comes_back);
    tcase_add_test(tests, deleting_and_overwriting_read_nothing);
    tcase_add_test(tests, a_cold_key_takes_under_70_bytes);
    tcase_add_test(tests, a_prefetched_value_needs_no_wait);
    tcase_add_test(tests, later_requests_leave_half_of_the_buffer_until_they_expire);
    tcase_add_loop_test(tests, damage_is_never_given_out, 0, 2);
    tcase_add_test(tests, used_values_stay_and_single_reads_promote_nothing);
    tcase_add_test(tests, a_key_that_changes_during_its_write_stays);
    tcase_add_loop_test(tests, failed_writes_lose_nothing_and_are_tried_again, 0, 2);
    tcase_add_test(tests, memory_is_bounded_without_the_owner);
    tcase_add_test(tests, garbage_is_collected);
    tcase_add_test(tests, spilling_leaves_space_for_garbage_collection);
    tcase_add_test(tests, a_snapshot_reads_runs_and_not_values);
    tcase_add_loop_test(tests, a_snapshot_keeps_cold_values_that_are_dropped, 0, 2);
    tcase_add_test(tests, values_that_a_request_has_not_used_leave_the_buffer);
    tcase_add_test(tests, sort_leaves_its_weights_cold);
    tcase_add_test(tests, a_large_snapshot_is_spilled_while_it_is_loaded);
    tcase_add_test(tests, values_that_shrink_are_spilled_once_they_fill_the_memory);
    tcase_add_test(tests, the_sweep_rests_while_small_values_would_free_little);
    tcase_add_test(tests, a_load_that_fits_nowhere_fails);
    tcase_add_test(tests, indexed_documents_stay_and_cold_ones_are_indexed);
    tcase_add_loop_test(tests, random_interleavings_change_no_result, 0, 4);
    suite_add_tcase(suite, tests);
    return suite_run(suite);
}
