/* Writes that need memory which the node's other groups may use wait, and then run once, in the order of their
 * connection. */
#include <check.h>

#include "cmd/lockstepd/executor/internal.h"
#include "cmd/lockstepd/util/account.h"
#include "tests/unit/admission_fixture.h"
#include "tests/unit/suite.h"

#define LARGE_BYTES 2000000u

static struct test_request *submit_large(int kind)
{
    static const char *const transaction[] = {"SETRANGE a 1000000 x", "SETRANGE b 1000000 x"};

    return kind == 0   ? submit("SETRANGE a 2000000 x")
           : kind == 1 ? submit("EVAL return(redis.call('SETRANGE','a',2000000,'x')) 0")
                       : submit_transaction(transaction, 2);
}

START_TEST(a_large_write_waits_for_a_larger_allowance)
{
    executor_set_allowance(ex, MIB, true);
    run("INCR n", ":1");
    struct test_request *large = submit_large(_i), *later = submit("INCR n");
    settle_all();
    ck_assert(!large->ended && !later->ended);
    ck_assert_uint_lt(store_memory(store), MIB);
    ck_assert_uint_ge(executor_wanted_bytes(ex), LARGE_BYTES);

    executor_set_allowance(ex, executor_wanted_bytes(ex), true);
    settle_all();
    assert_reply(large, _i < 2 ? ":2000001" : "*2\r\n:1000001\r\n:1000001");
    executor_set_allowance(ex, executor_expected_bytes(ex) + MIB, true);
    settle_all();
    assert_reply(later, ":2");
    ck_assert_uint_eq(executor_wanted_bytes(ex), 0);
}
END_TEST

START_TEST(other_connections_pass_a_write_that_waits)
{
    static struct exec_session other;

    exec_session_init(ex, &other);
    executor_set_allowance(ex, MIB, true);
    struct test_request *large = submit_large(_i);
    settle_all();
    struct test_request *set = submit_of(&other, request_new(), "SET k v");
    struct test_request *script = submit_of(&other, request_new(), "EVAL return(redis.call('INCR','n')) 0");
    settle_all();
    assert_reply(set, "+OK");
    assert_reply(script, ":1");
    ck_assert(!large->ended);
    ck_assert_uint_ge(executor_wanted_bytes(ex), LARGE_BYTES);
    executor_set_allowance(ex, 0, true);
    settle_all();
    ck_assert(large->ended);
}
END_TEST

START_TEST(a_write_that_is_refused_in_its_turn_gives_the_turn_up)
{
    executor_set_allowance(ex, MIB, true);
    struct test_request *large = submit_large(0);
    settle_all();
    executor_set_maxmemory(ex, MIB, 0, STORE_NOEVICTION);
    executor_set_allowance(ex, executor_wanted_bytes(ex), true);
    settle_all();
    assert_reply(large, "-OOM command not allowed when used memory > 'maxmemory'.");
    ck_assert_uint_eq(executor_wanted_bytes(ex), 0);
}
END_TEST

/* The other groups see the deletion, and may take that memory. */
START_TEST(deleted_memory_is_not_taken_again_without_asking)
{
    run("SETRANGE old 2000000 x", ":2000001");
    executor_set_allowance(ex, executor_expected_bytes(ex) + MIB, true);
    run("DEL old", ":1");
    struct test_request *large = submit_large(_i);
    settle_all();
    ck_assert(!large->ended);
    executor_set_allowance(ex, executor_wanted_bytes(ex), true);
    settle_all();
    ck_assert(large->ended);
}
END_TEST

/* The later writes are admitted before the script runs, and fill the allowance. */
START_TEST(a_script_is_not_starved_by_the_writes_after_it)
{
    char line[64];

    executor_set_allowance(ex, MIB, true);
    struct test_request *script = submit("EVAL return(redis.call('SETRANGE','a',700000,'x')) 0");
    for (unsigned i = 0; i < 14; i++) {
        (void)snprintf(line, sizeof line, "SET key%u %s", i, "value");
        (void)submit(i % 2 == 0 ? line : "SETRANGE b 30000 x");
    }
    for (unsigned i = 0; i < 10 && !script->ended; i++) {
        settle_all();
        executor_set_allowance(ex, MIB, true);
    }
    assert_reply(script, ":700001");
}
END_TEST

START_TEST(queued_writes_wait_again_if_the_allowance_falls)
{
    executor_set_allowance(ex, 100 * MIB, true);
    executor_pause_writes(ex, 1000);
    struct test_request *large = submit_large(0);
    settle_all();
    executor_set_allowance(ex, MIB, true);
    executor_pause_writes(ex, 0);
    settle_all();
    ck_assert(!large->ended);
    executor_set_allowance(ex, executor_wanted_bytes(ex), true);
    settle_all();
    assert_reply(large, ":2000001");
}
END_TEST

static uint64_t nothing_used(void *ctx)
{
    (void)ctx;
    return 0;
}

START_TEST(a_measurement_waits_while_another_group_has_the_turn)
{
    static struct account account = {.measure = nothing_used, .flying = nothing_used};
    struct account_turn other = {0};

    account_tick(&account, 32 * MIB, 0);
    apply("SETRANGE a 4000000 x");
    ex->config.account = &account;
    ck_assert(account_turn_take(&account, &other, 20 * MIB));
    const uint64_t n_batches = ex->stats.batches;
    struct test_request *copy = submit("COPY a b");
    settle_all();
    ck_assert_uint_eq(ex->stats.batches, n_batches);
    account_turn_end(&account, &other);
    for (unsigned i = 0; i < 10 && !copy->ended; i++) {
        settle_all();
    }
    assert_reply(copy, ":1");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("allowance");
    TCase *tc = tcase_create("all");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_loop_test(tc, a_large_write_waits_for_a_larger_allowance, 0, 3);
    tcase_add_loop_test(tc, other_connections_pass_a_write_that_waits, 0, 3);
    tcase_add_test(tc, a_write_that_is_refused_in_its_turn_gives_the_turn_up);
    tcase_add_loop_test(tc, deleted_memory_is_not_taken_again_without_asking, 0, 3);
    tcase_add_test(tc, a_script_is_not_starved_by_the_writes_after_it);
    tcase_add_test(tc, queued_writes_wait_again_if_the_allowance_falls);
    tcase_add_test(tc, a_measurement_waits_while_another_group_has_the_turn);
    suite_add_tcase(suite, tc);
    return suite_run(suite);
}
