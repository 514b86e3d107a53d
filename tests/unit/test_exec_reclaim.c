/* Requests for a ledger with a backlog wait until the leader has worked it off, in bounded entries. Others don't. */
#include "cmd/lockstepd/executor/internal.h"
#include "store/budgets.h"
#include "store/keyspace/state.h"
#include "store/overdue.h"
#include "tests/unit/executor_fixture.h"
#include "tests/unit/suite.h"

#define HOLDS 12u
#define STEPS 4u

/* Entries expire nothing by themselves, as behind a long backlog of other keys. */
const struct store_budgets *store_budgets(void)
{
    static const struct store_budgets budgets = {
        .tick_keys = 1, .step_fields = 1, .step_legs = 1, .backlog_steps = STEPS};
    return &budgets;
}

static struct exec_session other;

static void apply_long_ago(const char *command)
{
    void *data;
    size_t len;

    make_entry(command, 1, &data, &len);
    ck_assert(executor_apply(ex, ++fake.applied, data, len, NULL));
    free(data);
}

/* The holds are due by the cluster time, which no entry has brought yet. */
static void setup_holds(void)
{
    char line[64];

    setup();
    exec_session_init(ex, &other);
    fake.local = true;
    mem_env_step(mem, 1000);
    apply_long_ago("LEDGER.OPEN b bank NOFLOOR");
    apply_long_ago("LEDGER.OPEN b ann");
    for (unsigned i = 0; i < HOLDS; i++) {
        (void)snprintf(line, sizeof line, "LEDGER.TRANSFER b p%u bank ann 1 PENDING 1", i);
        apply_long_ago(line);
    }
}

static uint64_t overdue(void)
{
    return store_key_backlog(store, 0, (struct iovec){"b", 1}, 1000000).overdue;
}

static void run_until_ended(unsigned n)
{
    for (unsigned round = 0; n_ended < n; round++) {
        const uint64_t before = overdue();
        ck_assert_uint_lt(round, 100);
        turn();
        if (fake.n_reads > 0) {
            fake_confirm(REPLICA_OK);
        } else if (fake.first < fake.n) {
            fake_commit(ex);
        }
        ck_assert_uint_le(before - overdue(), STEPS);
    }
}

static const struct {
    const char *command, *reply;
} writes[] = {{"LEDGER.POST b p9", "-NOTPENDING"},
              {"EVAL return(redis.call('XLEN',KEYS[1])) 1 b", ":24"},
              {"EVAL return(redis.call('XLEN','b')) 0", ":24"}};

START_TEST(a_write_waits_and_a_bystander_does_not)
{
    struct test_request *write = submit(writes[_i].command), *later = submit("INCR n");
    struct test_request *bystander = submit_of(&other, request_new(), "INCR n");

    run_until_ended(1);
    assert_reply(bystander, ":1");
    ck_assert_uint_gt(overdue(), 0);
    run_until_ended(3);
    assert_reply(write, writes[_i].reply);
    assert_reply(later, ":2");
}
END_TEST

/* While the entry is paused, the size of the backlog is unknown. */
START_TEST(a_write_waits_for_a_ledger_that_a_paused_entry_changes)
{
    apply("SET a 1");
    store->running.changing = keyspace_find(store, (struct iovec){"b", 1});
    struct test_request *write = submit("LEDGER.POST b p9");
    ck_assert_int_eq(write->request.state, EXEC_PARKED);
    store->running.changing = NULL;
    run_until_ended(1);
    assert_reply(write, "-NOTPENDING");
}
END_TEST

START_TEST(a_read_sees_no_overdue_hold)
{
    apply("SET a 1");
    ck_assert(read_local("GET a"));
    ck_assert(!read_local("XLEN b"));
    struct test_request *read = submit("XLEN b");
    run_until_ended(1);
    assert_reply(read, ":24");
    ck_assert(read_local("XLEN b"));
}
END_TEST

/* With a later write, the read is a rider. */
START_TEST(a_read_sees_no_hold_that_became_overdue_while_it_waited)
{
    (void)submit("SET a 1");
    struct test_request *read = submit("XLEN b");
    (void)submit(_i == 0 ? "GET a" : "SET a 2");
    run_until_ended(3);
    assert_reply(read, ":24");
}
END_TEST

/* The hash is due after the holds. With a later write, the read is a rider. */
START_TEST(a_revision_is_that_of_a_settled_hash)
{
    const struct iovec name = {"h", 1};
    char reply[32];

    apply_long_ago("HSET h g 1");
    apply_long_ago("HSETEX h PX 2000 FIELDS 1 f 1");
    const uint64_t before = store_watch_revision(store, name);
    if (_i == 0) {
        apply("SET a 1");
        ck_assert(read_local("HLEN h"));
        ck_assert(!read_local("OBJECT REVISION h"));
    } else {
        (void)submit("SET a 1");
    }
    struct test_request *read = submit("OBJECT REVISION h");
    (void)submit("SET a 2");
    run_until_ended(_i == 0 ? 2 : 3);
    ck_assert_uint_gt(store_watch_revision(store, name), before);
    (void)snprintf(reply, sizeof reply, ":%u", (unsigned)store_watch_revision(store, name));
    assert_reply(read, reply);
    ck_assert_uint_gt(overdue(), 0);
}
END_TEST

START_TEST(a_follower_forwards_such_a_read)
{
    set_leader(2, 2);
    apply("SET a 1");
    (void)submit("XLEN b");
    turn();
    assert_sent(0, 2, "xlen b");
}
END_TEST

START_TEST(the_wait_ends_if_the_log_takes_no_steps)
{
    apply("SET a 1");
    fake.propose = REPLICA_NO_SPACE;
    struct test_request *read = submit("XLEN b");
    turn();
    mem_env_advance(mem, (uint64_t)FORWARD_TIMEOUT_MS * 1000);
    turn();
    assert_reply(read, "-TRYAGAIN the key has overdue holds");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("exec_reclaim");
    TCase *tcase = tcase_create("all");

    tcase_add_checked_fixture(tcase, setup_holds, teardown);
    tcase_add_loop_test(tcase, a_write_waits_and_a_bystander_does_not, 0, sizeof writes / sizeof writes[0]);
    tcase_add_test(tcase, a_write_waits_for_a_ledger_that_a_paused_entry_changes);
    tcase_add_test(tcase, a_read_sees_no_overdue_hold);
    tcase_add_loop_test(tcase, a_read_sees_no_hold_that_became_overdue_while_it_waited, 0, 2);
    tcase_add_loop_test(tcase, a_revision_is_that_of_a_settled_hash, 0, 2);
    tcase_add_test(tcase, a_follower_forwards_such_a_read);
    tcase_add_test(tcase, the_wait_ends_if_the_log_takes_no_steps);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
