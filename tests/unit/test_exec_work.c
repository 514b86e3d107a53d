/* Entries and reads that take longer than a loop turn. */
#include "base/levels.h"
#include "tests/unit/executor_log.h"
#include "tests/unit/suite.h"

static struct exec_session other;

/* The store has 20,000 keys, so that KEYS takes a while. */
static void fill(void)
{
    static char line[65536];
    struct iovec argv[4002] = {{"MSET", 4}};
    for (unsigned round = 0; round < 10; round++) {
        struct store_batch batch;
        char *at = line;
        void *data;
        size_t len;
        for (unsigned i = 0; i < 2000; i++) {
            const int n = sprintf(at, "k%u", round * 2000 + i);
            argv[1 + 2 * i] = argv[2 + 2 * i] = (struct iovec){at, (size_t)n};
            at += n;
        }
        store_batch_init(&batch, 1 << 20);
        ck_assert_int_eq(store_batch_add(&batch, argv, 4001), STORE_OK);
        ck_assert_int_eq(store_batch_seal(&batch, 1, STORE_LEVEL_MAX, &data, &len), STORE_OK);
        store_apply(store, data, len, NULL);
        free(data);
    }
}

static void setup_slow(void)
{
    setup();
    fill();
    exec_session_init(ex, &other);
    fake.local = true;
    mem_env_step(mem, 1000); /* the store looks at the clock at least once for each megabyte */
}

static struct test_request *submit_other(const char *command)
{
    return submit_of(&other, request_new(), command);
}

/* Let work go on until nothing is paused. Gives how many turns it took. */
static unsigned finish(void)
{
    unsigned turns = 0;
    while (executor_uses_store(ex)) {
        turn();
        turns++;
        ck_assert_uint_lt(turns, 10000);
    }
    turn();
    return turns;
}

static void commit_next(void)
{
    turn();
    ck_assert_uint_lt(fake.first, fake.n);
    fake_commit(ex);
}

START_TEST(a_long_entry_takes_several_turns)
{
    struct test_request *write = submit("SETRANGE big 30000000 x");
    commit_next();
    ck_assert(executor_uses_store(ex));
    ck_assert_uint_eq(write->ended, 0);
    ck_assert_uint_eq(store_keys(store), 20000); /* nothing of it is to be seen */
    ck_assert_uint_ge(finish(), 5);
    assert_reply(write, ":30000001");
    ck_assert_uint_eq(store_keys(store), 20001);
    ck_assert_uint_eq(fake.applied, 1);
}
END_TEST

START_TEST(reads_wait_for_a_long_entry)
{
    (void)submit("SETRANGE big 30000000 x");
    commit_next();
    ck_assert(!read_local("GET k1"));
    struct test_request *read = submit_other("STRLEN big");
    turn();
    fake_confirm(REPLICA_OK);
    turn();
    ck_assert_uint_eq(read->ended, 0);
    (void)finish();
    turn();
    assert_reply(read, ":30000001");
}
END_TEST

/* The replica may pass the next long entry as soon as this one is done. */
START_TEST(reads_are_answered_between_two_long_entries)
{
    (void)submit("SETRANGE big 30000000 x");
    commit_next();
    struct test_request *read = submit_other("GET k1");
    turn();
    fake_confirm(REPLICA_OK);
    while (executor_uses_store(ex)) {
        ck_assert_uint_eq(read->ended, 0);
        executor_work(ex);
    }
    assert_reply(read, "$2\r\nk1");
}
END_TEST

START_TEST(entries_that_have_waited_for_a_long_read_go_before_the_next)
{
    struct test_request *first = submit("KEYS nosuch*"), *second = submit("KEYS nosuch*");
    struct test_request *write = submit_other("SET k1 new");
    turn();
    fake_confirm(REPLICA_OK);
    fake_commit(ex);
    while (write->ended == 0) {
        executor_work(ex);
    }
    ck_assert_uint_ne(first->ended, 0);
    ck_assert(!executor_uses_store(ex));
    ck_assert_uint_eq(second->ended, 0);
    (void)finish();
    (void)finish();
}
END_TEST

START_TEST(others_read_during_a_long_read_and_writes_wait)
{
    struct test_request *keys = submit("KEYS nosuch*");
    struct test_request *write = submit_other("SET k1 new");
    turn();
    fake_confirm(REPLICA_OK);
    ck_assert(executor_uses_store(ex));
    const struct iovec get[] = {{"GET", 3}, {"k1", 2}};
    struct exec_session third;
    exec_session_init(ex, &third);
    ck_assert(executor_read_local(ex, &third, store_command_find("GET", 3), get, 2, NULL));
    fake_commit(ex);
    ck_assert_uint_eq(write->ended, 0);
    ck_assert_uint_ge(finish(), 1);
    assert_reply(keys, "*0\r\n");
    assert_reply(write, "+OK");
    ck_assert_uint_lt(keys->ended, write->ended);
}
END_TEST

/* Tried at once, it is given up, and leaves nothing for the client to see but what the caller cuts off. */
START_TEST(a_long_read_is_not_answered_at_once)
{
    ck_assert(!read_local("KEYS *"));
    ck_assert(!executor_uses_store(ex));
    struct test_request *keys = submit("KEYS *");
    turn();
    fake_confirm(REPLICA_OK);
    (void)finish();
    assert_reply(keys, "*20000\r\n");
}
END_TEST

START_TEST(requests_end_in_order_when_leadership_is_lost_meanwhile)
{
    struct test_request *first = submit("SETRANGE big 30000000 x");
    turn();
    struct test_request *second = submit("SET a 1");
    mem_env_advance(mem, 1000);
    turn();
    ck_assert_uint_eq(fake.n, 2);
    fake_commit(ex);
    ck_assert(executor_uses_store(ex));
    fake_lose_leadership(ex, 2, 6);
    ck_assert_uint_eq(second->ended, 0);
    (void)finish();
    assert_reply(first, ":30000001");
    commit_fence(2);
    turn();
    answer(n_frames - 1, 0, "+OK\r\n", 0);
    assert_reply(second, "+OK");
    ck_assert_uint_lt(first->ended, second->ended);
}
END_TEST

static unsigned n_paused;

static void pause_cb(struct exec_request *request)
{
    (void)request;
    n_paused++;
}
static bool go_on_cb(struct exec_request *request)
{
    (void)request;
    return n_paused < 3;
}

START_TEST(a_read_ends_early_when_nobody_takes_more)
{
    struct test_request *t = request_new();
    n_paused = 0;
    static const struct exec_request_ops pausing = {begin_cb, raw_cb, pause_cb, go_on_cb, end_cb, NULL};
    t->request.ops = &pausing;
    (void)submit_request(t, "KEYS *");
    turn();
    fake_confirm(REPLICA_OK);
    (void)finish();
    ck_assert_uint_ne(t->ended, 0);
    ck_assert_uint_eq(n_paused, 3);
    ck_assert(read_local("GET k1")); /* the next one is not affected */
}
END_TEST

START_TEST(a_node_that_stops_finishes_first)
{
    struct test_request *write = submit("SETRANGE big 30000000 x");
    commit_next();
    ck_assert(executor_uses_store(ex));
    executor_stop(ex);
    ck_assert(!executor_uses_store(ex));
    assert_reply(write, ":30000001");
}
END_TEST

/* The query would ride on the write after it, and finish the backfill inside that entry. */
START_TEST(a_query_awaits_its_index_outside_the_log)
{
    void *data;
    size_t len;

    make_entry("FT.CREATE i SCHEMA n NUMERIC", 1, &data, &len);
    store_apply(store, data, len, NULL);
    free(data);
    struct test_request *query = submit("FT.SEARCH i *"), *write = submit("SET a 1");
    ck_assert_uint_eq(session.parked, 2);
    for (unsigned i = 0; fake.n == 0; i++) {
        ck_assert_uint_lt(i, 100);
        turn();
    }
    commit_next();
    finish();
    assert_reply(query, "*1\r\n:0");
    assert_reply(write, "+OK");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("exec_work");
    TCase *tcase = tcase_create("all");

    tcase_add_checked_fixture(tcase, setup_slow, teardown);
    tcase_add_test(tcase, a_long_entry_takes_several_turns);
    tcase_add_test(tcase, reads_wait_for_a_long_entry);
    tcase_add_test(tcase, reads_are_answered_between_two_long_entries);
    tcase_add_test(tcase, entries_that_have_waited_for_a_long_read_go_before_the_next);
    tcase_add_test(tcase, others_read_during_a_long_read_and_writes_wait);
    tcase_add_test(tcase, a_long_read_is_not_answered_at_once);
    tcase_add_test(tcase, requests_end_in_order_when_leadership_is_lost_meanwhile);
    tcase_add_test(tcase, a_read_ends_early_when_nobody_takes_more);
    tcase_add_test(tcase, a_node_that_stops_finishes_first);
    tcase_add_test(tcase, a_query_awaits_its_index_outside_the_log);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
