/* The executor of a merge group. */
#include "store/merge.h"
#include "tests/unit/executor_fixture.h"
#include "tests/unit/suite.h"

static void own(const char *command)
{
    struct iovec argv[8];
    char line[128];

    (void)snprintf(line, sizeof line, "%s", command);
    const unsigned argc = split(line, argv);
    ck_assert(executor_command(ex, argv, argc, EXECUTOR_DROP));
}

START_TEST(clients_and_evictions_wait_for_the_origin)
{
    apply("SET old 1");
    apply("lockstep.merge become 7");
    executor_await_origin(ex, 8);
    executor_set_maxmemory(ex, 1, 0, STORE_ALLKEYS_RANDOM);
    struct test_request *write = submit("DEL k");
    turn();
    ck_assert_uint_eq(fake.n, 0);
    executor_set_maxmemory(ex, 0, 0, STORE_NOEVICTION);
    own("lockstep.merge become 8");
    turn();
    fake_commit(ex);
    ck_assert_uint_eq(write->ended, 0);
    turn();
    fake_commit(ex);
    assert_reply(write, ":0\r\n");
}
END_TEST

START_TEST(merges_need_no_memory_and_are_no_commands_of_clients)
{
    struct executor_stats stats;

    apply("SET old 1");
    executor_set_maxmemory(ex, 1, 0, STORE_NOEVICTION);
    struct test_request *write = submit("SET k 1");
    own("lockstep.merge become 7");
    turn();
    fake_commit(ex);
    assert_reply(write, "-OOM");
    ck_assert_uint_eq(store_merge_origin(store), 7);
    executor_stats(ex, &stats);
    ck_assert_uint_eq(stats.commands, 1);
}
END_TEST

START_TEST(the_limit_of_memory_counts_the_cells_of_writes_on_their_way)
{
    apply("lockstep.merge become 7");
    executor_await_origin(ex, 7);
    const uint64_t limit = store_memory(store) + 2000;
    executor_set_maxmemory(ex, limit, 0, STORE_NOEVICTION);
    for (unsigned i = 0; i < 16; i++) {
        char line[128];
        (void)snprintf(line, sizeof line, "SET %0100u v", i);
        (void)submit(line);
    }
    turn();
    fake_commit(ex);
    ck_assert_uint_gt(store_keys(store), 0);
    ck_assert_uint_le(store_memory(store), limit);
}
END_TEST

START_TEST(merges_go_into_the_entry_of_scripts_that_wait)
{
    own("lockstep.merge become 7");
    turn();
    ck_assert(executor_accepts_merges(ex));
    struct test_request *script = submit("EVAL return(1) 0");
    turn();
    ck_assert(!executor_accepts_merges(ex));
    fake_commit(ex);
    ck_assert(executor_accepts_merges(ex));
    own("lockstep.merge become 8");
    turn();
    fake_commit(ex);
    assert_reply(script, ":1\r\n");
    ck_assert_uint_eq(store_merge_origin(store), 8);
}
END_TEST

START_TEST(a_script_runs_when_the_merges_before_it_are_applied)
{
    own("lockstep.merge become 7");
    struct test_request *script = submit("EVAL return(1) 0");
    turn();
    fake_commit(ex);
    ck_assert_uint_eq(store_merge_origin(store), 7);
    ck_assert_uint_eq(script->ended, 0);
    turn();
    fake_commit(ex);
    assert_reply(script, ":1\r\n");
}
END_TEST

/* A heartbeat changes no key. The pieces that `staged` applies are not in its entry. */
START_TEST(reads_under_a_grant_wait_for_merges_that_may_touch_their_keys)
{
    set_leader(2, 6);
    fake.local = true;
    receive_entry(1, "lockstep.merge apply H");
    ck_assert(read_local("GET k"));
    receive_entry(2, "lockstep.merge staged 1");
    ck_assert(!read_local("GET k"));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("exec_merge");
    TCase *tcase = tcase_create("all");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, clients_and_evictions_wait_for_the_origin);
    tcase_add_test(tcase, merges_need_no_memory_and_are_no_commands_of_clients);
    tcase_add_test(tcase, the_limit_of_memory_counts_the_cells_of_writes_on_their_way);
    tcase_add_test(tcase, merges_go_into_the_entry_of_scripts_that_wait);
    tcase_add_test(tcase, a_script_runs_when_the_merges_before_it_are_applied);
    tcase_add_test(tcase, reads_under_a_grant_wait_for_merges_that_may_touch_their_keys);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
