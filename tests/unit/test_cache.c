/* A full store as a cache: what LRU and LFU keep, and the forecast for other sizes. */
#include <check.h>

#include "store/database_rules.h"
#include "store/eviction.h"
#include "store/forecast.h"
#include "store/keyspace/keyspace.h"
#include "store/keyspace/shortage/recency.h"
#include "store_probe.h"
#include "tests/unit/suite.h"

#define ROOM 4000u /* keys */
#define LARGE (4 * ROOM)
#define FAR 1000000u

static struct probe one;
static unsigned room;
static uint64_t deadline_ms, random_state;

static void start(enum store_policy policy, unsigned n_keys)
{
    probe_init(&one);
    probe_advance(&one, 1);
    store_set_policy(one.store, policy);
    room = n_keys;
    deadline_ms = one.time_ms + 1000;
    random_state = 1;
}

static void teardown(void)
{
    probe_fini(&one);
}

static unsigned random_below(unsigned bound)
{
    random_state = random_state * UINT64_C(6364136223846793005) + 1;
    return (unsigned)((random_state >> 32) * bound >> 32);
}

/* Read a key, and write it if it is absent. True: a hit. */
static bool request(unsigned number)
{
    const struct iovec name = {&number, sizeof number};
    struct store_victim victim;
    if (keyspace_find_read(one.store, name) != NULL) {
        return true;
    }
    if (store_keys(one.store) >= room && store_choose_victim(one.store, false, &victim)) {
        keyspace_evict(one.store, keyspace_find(one.store, victim.name));
    }
    keyspace_set_string(one.store, name, name, deadline_ms, STORE_EVENT_SET);
    return false;
}

/* Request `n` keys in order, `rounds` times. Returns the percentage of hits in the last round. */
static unsigned loop(unsigned first, unsigned n, unsigned rounds)
{
    unsigned hits = 0;
    for (unsigned i = 0; i < n * rounds; i++) {
        hits += request(first + i % n) && i / n == rounds - 1;
    }
    return n > 0 ? 100 * hits / n : 0;
}

static void add_persistent_keys(unsigned n)
{
    const uint64_t usual_ms = deadline_ms;
    deadline_ms = KEYSPACE_NO_DEADLINE;
    (void)loop(2 * FAR, n, 1);
    deadline_ms = usual_ms;
}

/* With _i == 1, only one key in 20 may be evicted. */
START_TEST(lfu_resists_a_scan)
{
    start(_i == 0 ? STORE_ALLKEYS_LFU : STORE_VOLATILE_LFU, _i == 0 ? ROOM : 20 * ROOM);
    add_persistent_keys(room - ROOM);
    (void)loop(0, ROOM / 2, 10);
    (void)loop(FAR, 5 * ROOM, 1);
    ck_assert_uint_ge(loop(0, ROOM / 2, 1), 95);
}
END_TEST

START_TEST(lru_keeps_the_newest_keys_however_popular_the_others_were)
{
    start(STORE_ALLKEYS_LRU, ROOM);
    (void)loop(0, ROOM / 2, 10);
    (void)loop(FAR, ROOM, 1);
    ck_assert_uint_ge(loop(FAR + ROOM / 4, ROOM * 3 / 4, 1), 99);
    ck_assert_uint_le(loop(0, ROOM / 2, 1), 5);
}
END_TEST

START_TEST(lfu_follows_a_change_of_popularity)
{
    start(STORE_ALLKEYS_LFU, ROOM);
    (void)loop(0, ROOM, 100);
    ck_assert_uint_ge(loop(FAR, ROOM * 3 / 4, 20), 95);
}
END_TEST

/* Each key is used a second time after a while, and then never again. */
START_TEST(lfu_learns_that_reuses_predict_nothing)
{
    unsigned hits = 0;
    start(STORE_ALLKEYS_LFU, ROOM);
    for (unsigned i = ROOM; i < 12 * ROOM; i++) {
        (void)request(i);
        hits += request(i - i % 2 * ROOM / 4 - random_below(ROOM / 4)) && i >= 11 * ROOM;
    }
    ck_assert_uint_ge(100 * hits / ROOM, 90);
}
END_TEST

START_TEST(evictions_make_a_report_urgent)
{
    start(STORE_ALLKEYS_LFU, ROOM);
    (void)loop(0, ROOM, 2);
    ck_assert(!store_uses_are_urgent(one.store));
    (void)loop(FAR, ROOM / 32, 1);
    ck_assert(store_uses_are_urgent(one.store));
    (void)store_take_uses(one.store);
    ck_assert(!store_uses_are_urgent(one.store));
}
END_TEST

START_TEST(an_idle_key_never_looks_young_again)
{
    struct recency recency;
    ck_assert(recency_init(&recency));
    (void)recency_add(&recency, UINT64_MAX);
    for (unsigned i = 0; i <= SCORE_AGE_MAX; i++) {
        recency_tick(&recency, i, UINT64_MAX);
    }
    ck_assert_uint_gt(recency_read(&recency, recency_find(&recency, UINT64_MAX)).age, SCORE_AGE_MAX / 2);
    recency_fini(&recency);
}
END_TEST

static struct store_forecast forecast_at(uint64_t now_ms)
{
    struct store_forecast forecast;
    store_forecast(one.store, store_memory(one.store), now_ms, &forecast);
    return forecast;
}

static double expected_percent(unsigned size)
{
    const struct store_forecast forecast = forecast_at(one.time_ms);
    return 100.0 * (double)forecast.hits[size] / (double)forecast.reads;
}

/* Returns the percentage of hits after a warm-up. */
static double run_skewed(enum store_policy policy, unsigned n_keys)
{
    enum { REQUESTS = 8 * LARGE };
    unsigned hits = 0;
    start(policy, n_keys);
    add_persistent_keys(LARGE / 4);
    for (unsigned i = 0; i < 2 * REQUESTS; i++) {
        if (i == REQUESTS) {
            store_stats_reset(one.store);
            hits = 0;
        }
        hits += request(random_below(8 * LARGE >> random_below(10)));
    }
    return 100.0 * hits / (double)REQUESTS;
}

START_TEST(the_forecast_matches_caches_of_half_and_twice_the_size)
{
    static const enum store_policy policies[] = {STORE_ALLKEYS_LRU, STORE_ALLKEYS_LFU, STORE_VOLATILE_LRU};
    const double half = run_skewed(policies[_i], LARGE / 2);
    teardown();
    const double twice = run_skewed(policies[_i], 2 * LARGE);
    teardown();
    const double same = run_skewed(policies[_i], LARGE);
    ck_assert_double_gt(same, half + 6);
    ck_assert_double_gt(twice, same + 6);
    /* The size of the persistent keys is an estimate, too. */
    ck_assert_double_eq_tol(expected_percent(STORE_FORECAST_HALF), half,
                            store_policy_is_volatile(policies[_i]) ? 5 : 3);
    ck_assert_double_eq_tol(expected_percent(STORE_FORECAST_SAME), same, 0.01);
    ck_assert_double_eq_tol(expected_percent(STORE_FORECAST_DOUBLE), twice, 3);
}
END_TEST

START_TEST(more_memory_saves_only_evicted_keys)
{
    enum { EVICTED, DELETED, EXPIRED, FLUSHED, N = ROOM * 3 / 2 };
    start(STORE_ALLKEYS_LRU, ROOM);
    (void)loop(0, N, 2);
    for (unsigned i = 0; i < N && _i == DELETED; i++) {
        const struct iovec name = {&i, sizeof i};
        keyspace_remove(one.store, name, keyspace_find(one.store, name));
    }
    if (_i == EXPIRED) {
        probe_advance(&one, 1000);
        deadline_ms += 1000;
    } else if (_i == FLUSHED) {
        (void)probe_script(&one, "FLUSHALL");
    }
    store_stats_reset(one.store);
    room = _i == EXPIRED ? N : room; /* expired keys need no eviction */
    (void)loop(0, N, 1);
    ck_assert_double_eq_tol(expected_percent(STORE_FORECAST_DOUBLE), _i == EVICTED ? 100 : 0, 10);
}
END_TEST

/* The cache has a tenth of the memory, and loops over more keys than fit. With _i == 1 it is at its own limit. */
START_TEST(the_forecast_is_about_evictable_databases)
{
    enum { N = ROOM * 3 / 2, PROTECTED = 9 * ROOM };
    struct store_database_rules rules = {.protected_databases = 1u << 1};
    start(STORE_ALLKEYS_LRU, ROOM + PROTECTED);
    store_set_database_rules(one.store, &rules);
    store_select(one.store, 1);
    (void)loop(0, PROTECTED, 1);
    store_select(one.store, 0);
    (void)loop(0, N, 2);
    rules.limit_bytes[0] = _i == 1 ? store_unprotected_bytes(one.store) : 0;
    store_set_database_rules(one.store, &rules);
    store_stats_reset(one.store);
    (void)loop(0, N, 1);
    store_select(one.store, 1);
    ck_assert_uint_eq(loop(0, PROTECTED, 1), 100);
    store_select(one.store, 0);
    ck_assert_uint_eq(forecast_at(one.time_ms).reads, N);
    ck_assert_double_eq_tol(expected_percent(STORE_FORECAST_HALF), 0, 10);
    ck_assert_double_eq_tol(expected_percent(STORE_FORECAST_DOUBLE),
                            _i == 1 ? expected_percent(STORE_FORECAST_SAME) : 100, 10);
}
END_TEST

START_TEST(the_forecast_forgets_old_reads)
{
    start(STORE_ALLKEYS_LRU, ROOM);
    (void)loop(0, 100, 4);
    ck_assert_uint_eq(forecast_at(one.time_ms).reads, 400);
    ck_assert_uint_eq(forecast_at(one.time_ms + 600000).reads, 100);
    ck_assert_uint_eq(forecast_at(one.time_ms + 86400000).reads, 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("cache");
    TCase *tests = tcase_create("cache");
    tcase_add_checked_fixture(tests, NULL, teardown);
    tcase_add_loop_test(tests, lfu_resists_a_scan, 0, 2);
    tcase_add_test(tests, lru_keeps_the_newest_keys_however_popular_the_others_were);
    tcase_add_test(tests, lfu_follows_a_change_of_popularity);
    tcase_add_test(tests, lfu_learns_that_reuses_predict_nothing);
    tcase_add_test(tests, evictions_make_a_report_urgent);
    tcase_add_loop_test(tests, the_forecast_matches_caches_of_half_and_twice_the_size, 0, 3);
    tcase_add_loop_test(tests, more_memory_saves_only_evicted_keys, 0, 4);
    tcase_add_loop_test(tests, the_forecast_is_about_evictable_databases, 0, 2);
    tcase_add_test(tests, the_forecast_forgets_old_reads);
    suite_add_tcase(suite, tests);
    TCase *table = tcase_create("recency");
    tcase_add_test(table, an_idle_key_never_looks_young_again);
    suite_add_tcase(suite, table);
    return suite_run(suite);
}
