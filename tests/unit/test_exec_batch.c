/* When the leader's executor proposes: group commit. The replica only records what is proposed. */
#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/executor/internal.h"
#include "cmd/lockstepd/executor/render.h"
#include "cmd/lockstepd/util/work_limits.h"
#include "tests/unit/executor_replica.h"
#include "tests/unit/mem_env.h"
#include "tests/unit/suite.h"

#define REQUESTS_MAX 64u
#define BATCH_BYTES 4096u

static struct mem_env *mem;
static struct store *store;
static struct executor *ex;
static struct test_request {
    struct exec_request request;
    struct exec_session session;
    struct render render;
    struct resp_buffer out;
    bool ended;
} requests[REQUESTS_MAX];
static unsigned n_requests;

static struct store_reply *begin_cb(struct exec_request *request)
{
    struct test_request *t = request->data;
    render_init(&t->render, &t->out, 2);
    return &t->render.reply;
}
static void end_cb(struct exec_request *request)
{
    ((struct test_request *)request->data)->ended = true;
}

static bool set_has_waited; /* exec_request.has_waited of the next ones */

/* SET k <value_len bytes>, of a session of its own. */
static struct test_request *set(size_t value_len)
{
    static char value[BATCH_BYTES];
    const struct iovec argv[] = {{"SET", 3}, {"k", 1}, {value, value_len}};
    ck_assert_uint_lt(n_requests, REQUESTS_MAX);
    ck_assert_uint_le(value_len, sizeof value);
    struct test_request *t = &requests[n_requests++];
    static const struct exec_request_ops ops = {.begin = begin_cb, .end = end_cb};
    *t = (struct test_request){.request = {.data = t, .proto = 2, .has_waited = set_has_waited, .ops = &ops}};
    resp_buffer_init(&t->out);
    exec_session_init(ex, &t->session);
    executor_submit(ex, &t->session, &t->request, store_command_find("SET", 3), argv, 3);
    return t;
}

static void setup(void)
{
    static const struct store_config sc = {.hash_seed = 1};
    mem = mem_env_new(1);
    store = store_new(&sc);
    memset(&fake, 0, sizeof fake);
    fake.leader = 1;
    fake.term = 5;
    n_requests = 0;
    mem_env_advance(mem, 1000000);
    const struct executor_config config = {.env = mem_env_env(mem),
                                           .store = store,
                                           .id = 1,
                                           .batch_bytes_max = BATCH_BYTES,
                                           .entry_bytes_max = 65536,
                                           .queue_bytes_max = 1 << 20,
                                           .forward_timeout_ms = 2000,
                                           .election_timeout_ms = TIMEOUT_MS};
    ex = executor_new(&config);
    ck_assert_ptr_nonnull(ex);
    executor_attach(ex, (struct replica *)(uintptr_t)1);
}

static void teardown(void)
{
    while (fake.first < fake.n) {
        fake_commit(ex);
        mem_env_advance(mem, GROUP_COMMIT_RETURN_US);
        executor_iteration_end(ex);
    }
    executor_free(ex);
    for (unsigned i = 0; i < n_requests; i++) {
        ck_assert_msg(requests[i].ended, "request %u never ended", i);
        ck_assert_msg(requests[i].out.len == 5 && memcmp(requests[i].out.data, "+OK\r\n", 5) == 0, "request %u: %.*s",
                      i, (int)requests[i].out.len, requests[i].out.data);
        resp_buffer_fini(&requests[i].out);
    }
    store_free(store);
    mem_env_free(mem);
}

START_TEST(what_comes_meanwhile_is_one_entry)
{
    set(1);
    set(1);
    executor_iteration_end(ex);
    ck_assert_uint_eq(fake.n, 1);
    for (unsigned i = 0; i < 3; i++) {
        mem_env_advance(mem, GROUP_COMMIT_WAIT_US / 4);
        set(1);
        executor_iteration_end(ex);
    }
    ck_assert_uint_eq(fake.n, 1);
    fake_commit(ex);
    executor_iteration_end(ex);
    ck_assert_uint_eq(fake.n, 2);
    struct executor_stats stats;
    executor_stats(ex, &stats);
    ck_assert_uint_eq(stats.batch_commands_last, 3);
}
END_TEST

START_TEST(two_lone_clients_do_not_wait_for_each_other)
{
    for (unsigned i = 0; i < 3; i++) {
        set(1);
        executor_iteration_end(ex);
    }
    ck_assert_uint_eq(fake.n, 2); /* the third waits */
    fake_commit(ex);
    executor_iteration_end(ex);
    ck_assert_uint_eq(fake.n, 3);
}
END_TEST

START_TEST(a_slow_entry_is_followed_in_time)
{
    set(1);
    set(1);
    executor_iteration_end(ex);
    mem_env_advance(mem, GROUP_COMMIT_WAIT_US / 2);
    set(1);
    executor_iteration_end(ex);
    mem_env_advance(mem, GROUP_COMMIT_WAIT_US / 2 - 1);
    executor_iteration_end(ex);
    ck_assert_uint_eq(fake.n, 1);
    ck_assert_uint_eq(ex->timer_us, exec_now_us(ex) + 1);
    mem_env_advance(mem, 1);
    ck_assert_uint_eq(ex->timer_us, UINT64_MAX); /* the timer fired: that ends a turn if nothing else does */
    executor_iteration_end(ex);
    ck_assert_uint_eq(fake.n, 2);
    set(1);
    executor_iteration_end(ex);
    ck_assert_uint_eq(fake.n, 2); /* it counts from the newest */
    mem_env_advance(mem, GROUP_COMMIT_WAIT_US);
    executor_iteration_end(ex);
    ck_assert_uint_eq(fake.n, 3);
}
END_TEST

START_TEST(a_full_batch_follows_at_once)
{
    set(1);
    set(1);
    executor_iteration_end(ex);
    set(BATCH_BYTES);
    executor_iteration_end(ex);
    ck_assert_uint_eq(fake.n, 1); /* nothing says yet that more will come */
    set(1);
    executor_iteration_end(ex);
    ck_assert_uint_eq(fake.n, 2);
}
END_TEST

START_TEST(entries_in_flight_are_bounded)
{
    for (unsigned i = 0; i < 4 * work_limits()->entries_in_flight; i++) {
        set(BATCH_BYTES);
        mem_env_advance(mem, GROUP_COMMIT_WAIT_US);
        executor_iteration_end(ex);
    }
    ck_assert_uint_eq(fake.n, work_limits()->entries_in_flight);
    fake_commit(ex);
    executor_iteration_end(ex);
    ck_assert_uint_eq(fake.n, work_limits()->entries_in_flight + 1);
}
END_TEST

static void set_many(unsigned n)
{
    while (n-- > 0) {
        set(1);
    }
    executor_iteration_end(ex);
}

/* Sixteen clients have been answered, after a turn in which they were one entry. */
static void sixteen_answered(void)
{
    set_many(16);
    ck_assert_uint_eq(fake.n, 1);
    fake_commit(ex);
    executor_iteration_end(ex);
}

START_TEST(answered_clients_are_waited_for)
{
    sixteen_answered();
    set_many(5);
    set_many(8);
    ck_assert_uint_eq(fake.n, 1);
    set_many(1); /* two of sixteen may be late */
    ck_assert_uint_eq(fake.n, 2);
    struct executor_stats stats;
    executor_stats(ex, &stats);
    ck_assert_uint_eq(stats.batch_commands_last, 14);
}
END_TEST

START_TEST(clients_that_stay_away_are_not_waited_for_long)
{
    sixteen_answered();
    set_many(5);
    ck_assert_uint_eq(fake.n, 1);
    ck_assert_uint_eq(ex->timer_us, exec_now_us(ex) + GROUP_COMMIT_RETURN_US);
    mem_env_advance(mem, GROUP_COMMIT_RETURN_US);
    executor_iteration_end(ex);
    ck_assert_uint_eq(fake.n, 2);
    set_many(11);
    fake_commit(ex);
    executor_iteration_end(ex); /* it was in vain: not this time */
    ck_assert_uint_eq(fake.n, 3);
    set_many(5);
    fake_commit(ex);
    executor_iteration_end(ex); /* it is tried again */
    ck_assert_uint_eq(fake.n, 3);
    mem_env_advance(mem, GROUP_COMMIT_RETURN_US);
    executor_iteration_end(ex);
    ck_assert_uint_eq(fake.n, 4);
}
END_TEST

START_TEST(a_varying_crowd_is_not_waited_for)
{
    sixteen_answered();
    set_many(14);
    ck_assert_uint_eq(fake.n, 2);
    set_many(4);
    fake_commit(ex); /* of eighteen now */
    executor_iteration_end(ex);
    ck_assert_uint_eq(fake.n, 2);
    mem_env_advance(mem, GROUP_COMMIT_RETURN_US);
    executor_iteration_end(ex);
    ck_assert_uint_eq(fake.n, 3);
    fake_commit(ex); /* of four */
    executor_iteration_end(ex);
    mem_env_advance(mem, GROUP_COMMIT_RETURN_US);
    set_many(2);
    ck_assert_uint_eq(fake.n, 4);
    fake_commit(ex); /* of two */
    executor_iteration_end(ex);
    set_many(1);
    ck_assert_uint_eq(fake.n, 5);
}
END_TEST

/* However long the entry has taken: else clients on a slow disk would stay in two groups. */
START_TEST(clients_are_waited_for_from_their_answer_on)
{
    set_many(16);
    mem_env_advance(mem, 2 * GROUP_COMMIT_RETURN_US);
    fake_commit(ex);
    mem_env_advance(mem, GROUP_COMMIT_RETURN_US - 1);
    set_many(5);
    ck_assert_uint_eq(fake.n, 1);
    set_many(11);
    ck_assert_uint_eq(fake.n, 2);
}
END_TEST

START_TEST(commands_that_do_not_depend_on_answers_are_not_waited_for)
{
    sixteen_answered();
    set_many(5);
    set_many(9);
    ck_assert_uint_eq(fake.n, 2);
    set_many(8); /* more than the two that were missing */
    fake_commit(ex);
    executor_iteration_end(ex);
    ck_assert_uint_eq(fake.n, 3);
}
END_TEST

START_TEST(entries_that_are_slow_are_not_waited_for_again)
{
    struct group_commit group_commit;

    group_commit_init(&group_commit);
    group_commit_proposed(&group_commit, 10, 0);
    group_commit_applied(&group_commit, 10, 10, 0);
    group_commit_proposed(&group_commit, 10, 0);
    ck_assert(!group_commit_is_due(&group_commit, 10, GROUP_COMMIT_RETURN_US - 1));
    ck_assert(group_commit_is_due(&group_commit, 10, GROUP_COMMIT_RETURN_US));
    group_commit_proposed(&group_commit, 10, GROUP_COMMIT_RETURN_US);
    ck_assert(!group_commit_is_due(&group_commit, 10, GROUP_COMMIT_RETURN_US + GROUP_COMMIT_WAIT_US - 1));
    ck_assert(group_commit_is_due(&group_commit, 10, GROUP_COMMIT_RETURN_US + GROUP_COMMIT_WAIT_US));
}
END_TEST

START_TEST(a_large_batch_waits_for_nobody)
{
    struct group_commit group_commit;

    group_commit_init(&group_commit);
    group_commit_proposed(&group_commit, 4 * GROUP_COMMIT_RETURN_MAX, 0);
    group_commit_applied(&group_commit, 4 * GROUP_COMMIT_RETURN_MAX, 0, 0);
    ck_assert(!group_commit_is_due(&group_commit, GROUP_COMMIT_RETURN_MAX - 1, 0));
    ck_assert(group_commit_is_due(&group_commit, GROUP_COMMIT_RETURN_MAX, 0));
}
END_TEST

START_TEST(after_a_pause_nobody_is_waited_for)
{
    sixteen_answered();
    mem_env_advance(mem, GROUP_COMMIT_RETURN_US);
    set_many(1);
    ck_assert_uint_eq(fake.n, 2);
}
END_TEST

START_TEST(few_clients_are_not_waited_for)
{
    set_many(GROUP_COMMIT_RETURN_MIN - 1);
    fake_commit(ex);
    executor_iteration_end(ex);
    set_many(1);
    ck_assert_uint_eq(fake.n, 2);
}
END_TEST

/* An element and the client that has waited for it are in the entry. Only the client that brought it may be back soon.
 */
START_TEST(who_has_waited_is_not_expected_back)
{
    (void)set(1);
    set_has_waited = true;
    (void)set(1);
    set_has_waited = false;
    executor_iteration_end(ex);
    ck_assert_uint_eq(fake.n, 1);
    set_many(1);
    ck_assert_uint_eq(fake.n, 2);
}
END_TEST

static unsigned n_added;

static void added_cb(void *ctx, const struct executor *executor, const struct store_request *request)
{
    (void)ctx;
    ck_assert(executor == ex);
    ck_assert_str_eq(request->command->name, "set");
    n_added++;
}

/* Who hears of a command can put another one behind it, into the same entry. */
START_TEST(a_listener_hears_of_commands_before_they_are_proposed)
{
    n_added = 0;
    executor_on_added(ex, added_cb, NULL);
    (void)set(1);
    ck_assert_uint_eq(n_added, 1);
    ck_assert_uint_eq(fake.n, 0);
    (void)set(1);
    executor_iteration_end(ex);
    ck_assert_uint_eq(fake.n, 1);
    executor_on_added(ex, NULL, NULL);
    (void)set(1);
    ck_assert_uint_eq(n_added, 2);
}
END_TEST

/* All deadlines share one timer. */
START_TEST(an_earlier_wake_up_does_not_hide_the_deadline_of_a_key)
{
    const struct iovec argv[] = {{"SET", 3}, {"k", 1}, {"v", 1}, {"PX", 2}, {"50", 2}};

    ck_assert(executor_command(ex, argv, 5, EXECUTOR_DROP));
    executor_iteration_end(ex);
    fake_commit(ex);
    executor_iteration_end(ex);
    const uint64_t due_us = ex->timer_us;
    ck_assert_uint_le(due_us, exec_now_us(ex) + 51000);
    executor_schedule(ex);
    mem_env_advance(mem, 0);
    ck_assert_uint_eq(ex->timer_us, UINT64_MAX);
    executor_iteration_end(ex);
    ck_assert_uint_eq(ex->timer_us, due_us);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("exec_batch");
    TCase *tcase = tcase_create("all");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, what_comes_meanwhile_is_one_entry);
    tcase_add_test(tcase, two_lone_clients_do_not_wait_for_each_other);
    tcase_add_test(tcase, a_slow_entry_is_followed_in_time);
    tcase_add_test(tcase, a_full_batch_follows_at_once);
    tcase_add_test(tcase, entries_in_flight_are_bounded);
    tcase_add_test(tcase, answered_clients_are_waited_for);
    tcase_add_test(tcase, clients_that_stay_away_are_not_waited_for_long);
    tcase_add_test(tcase, a_varying_crowd_is_not_waited_for);
    tcase_add_test(tcase, clients_are_waited_for_from_their_answer_on);
    tcase_add_test(tcase, commands_that_do_not_depend_on_answers_are_not_waited_for);
    tcase_add_test(tcase, entries_that_are_slow_are_not_waited_for_again);
    tcase_add_test(tcase, a_large_batch_waits_for_nobody);
    tcase_add_test(tcase, after_a_pause_nobody_is_waited_for);
    tcase_add_test(tcase, few_clients_are_not_waited_for);
    tcase_add_test(tcase, a_listener_hears_of_commands_before_they_are_proposed);
    tcase_add_test(tcase, who_has_waited_is_not_expected_back);
    tcase_add_test(tcase, an_earlier_wake_up_does_not_hide_the_deadline_of_a_key);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
