/* Writes that come faster than small keys can be evicted: the data passes its limit only a little, and none starves. */
#include <check.h>

#include "cmd/lockstepd/executor/admission/admission.h"
#include "cmd/lockstepd/executor/internal.h"
#include "cmd/lockstepd/util/account.h"
#include "tests/unit/admission_fixture.h"
#include "tests/unit/suite.h"

/* The loop turns until nothing is evicted any more. */
static void settle_evictions(void)
{
    uint64_t keys;
    do {
        keys = store_keys(store);
        settle_all();
    } while (store_keys(store) != keys);
    ck_assert_uint_le(store_memory(store), MIB);
}

/* Each needs the room of 11,000 keys. */
START_TEST(a_large_value_finds_room_among_small_keys)
{
    static const char *const transaction[] = {"SETRANGE a 200000 x", "SETRANGE b 200000 x"};
    fill_with_small_keys(STORE_ALLKEYS_LRU);
    struct test_request *t = _i == 0   ? submit("SETRANGE a 400000 x")
                             : _i == 1 ? submit("EVAL return(redis.call('SETRANGE','a',400000,'x')) 0")
                                       : submit_transaction(transaction, 2);
    settle_evictions();
    assert_reply(t, _i < 2 ? ":400001" : "*2\r\n:200001\r\n:200001");
    ck_assert_uint_gt(store_memory(store), MIB * 9 / 10);
}
END_TEST

START_TEST(clients_are_paused_while_eviction_lags)
{
    fill_with_small_keys(STORE_ALLKEYS_LRU);
    run("SETRANGE a 100000 x", ":100001");
    ck_assert(!admission_is_congested(ex));
    (void)submit("SETRANGE b 900000 x");
    for (unsigned i = 0; i < 4 && !admission_is_congested(ex); i++) { /* it is measured first */
        while (fake.first < fake.n) {
            fake_commit(ex);
        }
        mem_env_advance(mem, 1000);
        turn();
    }
    ck_assert(admission_is_congested(ex));
    settle_evictions();
    ck_assert(!admission_is_congested(ex));
}
END_TEST

/* The keys that have to go are not written yet. */
START_TEST(a_pipeline_may_be_larger_than_the_cache)
{
    char line[64];
    executor_set_maxmemory(ex, MIB, MIB / 4, STORE_ALLKEYS_RANDOM);
    for (unsigned i = 0; i < 6; i++) {
        (void)snprintf(line, sizeof line, "SETRANGE k%u 300000 x", i);
        (void)submit(line);
    }
    settle_evictions();
    for (unsigned i = 0; i < 6; i++) {
        assert_reply(&requests[i], ":300001");
    }
    ck_assert_uint_eq(store_keys(store), 3);
}
END_TEST

START_TEST(writes_that_outrun_eviction_wait)
{
    char line[64];
    executor_set_maxmemory(ex, MIB, MIB / 4, STORE_ALLKEYS_RANDOM);
    for (unsigned i = 0; i < 3; i++) {
        (void)snprintf(line, sizeof line, "SETRANGE k%u 1000000 x", i);
        (void)submit(line);
    }
    struct test_request *read = submit("STRLEN k2");
    for (unsigned i = 0; i < 30; i++) {
        mem_env_advance(mem, 1000);
        turn();
        while (fake.first < fake.n) {
            fake_commit(ex);
            ck_assert_uint_lt(store_memory(store), 5 * MIB / 2);
        }
    }
    settle_all();
    assert_reply(&requests[1], ":1000001");
    assert_reply(&requests[2], ":1000001");
    assert_reply(read, ":1000001");
}
END_TEST

START_TEST(a_small_part_of_the_memory_bounds_evictions_and_their_lag)
{
    fill_with_small_keys(STORE_ALLKEYS_LRU);
    executor_set_maxmemory(ex, MIB, 1000, STORE_ALLKEYS_LRU);
    executor_set_capacity(ex, &(struct executor_capacity){.burst_bytes = 50000});
    struct test_request *first = submit("SETRANGE a 70000 x"), *second = submit("SETRANGE b 70000 x");
    for (unsigned i = 0; i < 100 && second->ended == 0; i++) {
        const uint64_t before = store_keys(store);
        mem_env_advance(mem, 1000);
        turn();
        while (fake.first < fake.n) {
            fake_commit(ex);
        }
        fake.first = fake.n = 0;
        ck_assert_uint_ge(store_keys(store) + 200, before);
        ck_assert_uint_lt(store_memory(store), MIB + 55000);
    }
    assert_reply(first, ":70001");
    assert_reply(second, ":70001");
    settle_evictions();
}
END_TEST

START_TEST(small_writes_do_not_take_what_is_evicted_for_a_large_one)
{
    static struct exec_session other;
    char line[64];

    fill_with_small_keys(STORE_ALLKEYS_LRU);
    executor_set_maxmemory(ex, MIB, 1000, STORE_ALLKEYS_LRU);
    executor_set_capacity(ex, &(struct executor_capacity){.burst_bytes = 50000});
    exec_session_init(ex, &other);
    struct test_request *large = submit("SETRANGE large 90000 x"), *small = NULL;
    for (unsigned i = 0; i < 100 && large->ended == 0; i++) {
        if (small != NULL && small->ended != 0) {
            resp_buffer_fini(&small->out);
            n_requests--;
            small = NULL;
        }
        (void)snprintf(line, sizeof line, "SETRANGE small%u 5000 x", i);
        small = small != NULL ? small : submit_of(&other, request_new(), line);
        mem_env_advance(mem, 1000);
        turn();
        while (fake.first < fake.n) {
            fake_commit(ex);
        }
        fake.first = fake.n = 0;
    }
    assert_reply(large, ":90001");
    settle_evictions();
    settle_evictions();
    assert_reply(small, ":5001");
}
END_TEST

/* Other groups' large writes wait for this size, so a steady flow of small ones would starve them. */
START_TEST(small_writes_in_flight_hold_up_no_large_one)
{
    static char value[ACCOUNT_LARGE_BYTES];
    const struct iovec argv[] = {{"SET", 3}, {"large", 5}, {value, sizeof value}};

    ex->config.entry_bytes_max = MIB; /* so that no write skips its check */
    executor_set_maxmemory(ex, MIB, MIB / 4, STORE_ALLKEYS_LRU);
    (void)submit("SET small 1");
    ck_assert_uint_eq(executor_flying_bytes(ex), 0);
    executor_submit(ex, &session, &request_new()->request, store_command_find("SET", 3), argv, 3);
    ck_assert_uint_ge(executor_flying_bytes(ex), sizeof value);
    settle_all();
    run("SET small 2", "+OK");
    (void)submit("SET small 3");
    ck_assert_uint_eq(executor_flying_bytes(ex), 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("eviction_bursts");
    TCase *tc = tcase_create("all");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_loop_test(tc, a_large_value_finds_room_among_small_keys, 0, 3);
    tcase_add_test(tc, clients_are_paused_while_eviction_lags);
    tcase_add_test(tc, a_pipeline_may_be_larger_than_the_cache);
    tcase_add_test(tc, writes_that_outrun_eviction_wait);
    tcase_add_test(tc, a_small_part_of_the_memory_bounds_evictions_and_their_lag);
    tcase_add_test(tc, small_writes_do_not_take_what_is_evicted_for_a_large_one);
    tcase_add_test(tc, small_writes_in_flight_hold_up_no_large_one);
    suite_add_tcase(suite, tc);
    return suite_run(suite);
}
