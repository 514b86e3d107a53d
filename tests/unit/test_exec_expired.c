/* Commands with IDMP that wait for so long that the record of an earlier try may be gone. */
#include "tests/unit/executor_fixture.h"
#include "tests/unit/suite.h"

/* A client sends a write again after its connection broke. This node can't tell, and has other things to do before.
 * `_i` 0: it leads; 1: it knows no leader. */
START_TEST(a_write_of_a_client_is_not_executed_when_its_receipt_may_be_gone)
{
    const bool leads = _i == 0;
    if (leads) {
        fake.propose = REPLICA_BUSY;
    } else {
        set_leader(0, 6);
    }
    struct test_request *late = submit("IDMP p 1 EX 1 INCR n"), *write = submit("IDMP p 2 EX 2 INCR n");
    turn();
    mem_env_advance(mem, 700000);
    fake.propose = REPLICA_OK;
    set_leader(1, leads ? fake.term : 7);
    turn();
    fake_commit(ex);
    assert_reply(late, "-UNKNOWN");
    assert_reply(write, ":1");
}
END_TEST

/* The commands that take the place of the first ten are longer, and leave no room for the large value. */
START_TEST(an_entry_that_grows_is_split)
{
    static char value[64800];
    const struct iovec set[] = {{"SET", 3}, {"m", 1}, {value, sizeof value}};
    (void)submit("IDMP p 0 EX 10 INCR n"); /* the leader learns that such writes are cheap */
    turn();
    fake_commit(ex);
    struct test_request *writes[10], *last = request_new();
    for (unsigned i = 0; i < 10; i++) {
        writes[i] = submit("IDMP p 1 EX 10 INCR n");
    }
    executor_submit(ex, &session, &last->request, store_command_find("SET", 3), set, 3);
    fake.propose = REPLICA_BUSY;
    turn();
    mem_env_advance(mem, 6000000);
    fake.propose = REPLICA_OK;
    turn();
    ck_assert_uint_eq(fake.n - fake.first, 2);
    fake_commit(ex);
    for (unsigned i = 0; i < 10; i++) {
        assert_reply(writes[i], "-UNKNOWN");
    }
    ck_assert_uint_eq(last->ended, 0);
    fake_commit(ex);
    assert_reply(last, "+OK");
}
END_TEST

/* The question for the transfer would be longer than the transfer. So only the receipt is asked for. */
START_TEST(a_late_transfer_of_a_long_name_does_not_stop_the_log)
{
    static char name[65380];
    const struct iovec argv[] = {{"IDMP", 4},         {"p", 1}, {"1", 1}, {"EX", 2}, {"10", 2}, {"LEDGER.TRANSFER", 15},
                                 {name, sizeof name}, {"t", 1}, {"a", 1}, {"b", 1},  {"1", 1}};
    struct test_request *write = request_new();
    executor_submit(ex, &session, &write->request, store_command_find("IDMP", 4), argv, 11);
    fake.propose = REPLICA_BUSY;
    turn();
    mem_env_advance(mem, 6000000);
    fake.propose = REPLICA_OK;
    turn();
    ck_assert_uint_eq(fake.n, 1);
    fake_commit(ex);
    assert_reply(write, "-UNKNOWN");
}
END_TEST

/* `_i` 1: the batch waits until its script may run. */
START_TEST(a_read_behind_an_expired_write_does_not_see_it)
{
    if (_i == 1) {
        (void)submit("EVAL return(redis.call('INCR',KEYS[1])) 1 m");
    }
    struct test_request *write = submit("IDMP p 1 EX 10 INCR n"), *read = submit("GET n");
    mem_env_advance(mem, 6000000);
    turn();
    fake_commit(ex);
    fake_confirm(REPLICA_OK);
    assert_reply(write, "-UNKNOWN");
    assert_reply(read, "$-1");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("exec_expired");
    TCase *tcase = tcase_create("all");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_loop_test(tcase, a_write_of_a_client_is_not_executed_when_its_receipt_may_be_gone, 0, 2);
    tcase_add_test(tcase, an_entry_that_grows_is_split);
    tcase_add_test(tcase, a_late_transfer_of_a_long_name_does_not_stop_the_log);
    tcase_add_loop_test(tcase, a_read_behind_an_expired_write_does_not_see_it, 0, 2);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
