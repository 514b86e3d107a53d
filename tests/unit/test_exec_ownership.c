/* Requests on keys that belong to another group, or are just being given to one. */
#include "cmd/lockstepd/util/channels.h"
#include "store/prefixes.h"
#include "store/reply_record.h"
#include "tests/unit/executor_log.h"
#include "tests/unit/suite.h"

#define LATER "2000000" /* cluster time: the fake replica's stands at 1000000 */

/* --- Changes of prefixes ------------------------------------------------------------------------------------------ */

static char change_reply[200];

static void changed_cb(void *ctx, const struct reply_element *reply)
{
    (void)ctx;
    (void)snprintf(change_reply, sizeof change_reply, "%.*s", (int)reply->text.iov_len,
                   reply->text.iov_len > 0 ? (const char *)reply->text.iov_base : "");
}

static void begin_change(const char *command)
{
    struct iovec argv[8];
    char line[128];

    (void)snprintf(line, sizeof line, "%s", command);
    const unsigned argc = split(line, argv);
    change_reply[0] = '\0';
    ck_assert(executor_change_prefixes(ex, argv, argc, changed_cb, NULL));
}

/* This node leads. */
static void change(const char *command)
{
    begin_change(command);
    turn();
    fake_commit(ex);
    ck_assert_ptr_null(strstr(change_reply, "ERR"));
}

/* --- Requests of other groups ------------------------------------------------------------------------------------- */

static const struct exec_owner owner = {0};

static void begin_new_group(void)
{
    several_groups = true;
    setup();
    session.owner = &owner;
}

static void begin(void)
{
    begin_new_group();
    apply("SET key value");
}

/* --- This node leads ---------------------------------------------------------------------------------------------- */

START_TEST(a_request_for_another_group_is_declined_with_all_later_ones)
{
    change("lockstep.prefix first p: us");
    struct test_request *before = submit("SET a 1"), *given = submit("SET p:1 1");
    struct test_request *behind = submit("SET a 2");
    turn();
    ck_assert(!session.has_declined); /* the first one might still come back */
    fake_commit(ex);
    turn();
    assert_reply(before, "+OK");
    assert_reply(given, "-TRYAGAIN the keys were given");
    assert_reply(behind, "-TRYAGAIN the keys were given");
    ck_assert_int_eq(behind->request.outcome, EXEC_OTHER_GROUP);
    ck_assert_uint_eq(executor_outstanding(ex), 0);
}
END_TEST

START_TEST(watched_keys_count_as_changed_when_they_are_given_away)
{
    const struct store_watch watch = {.key = {"p:1", 3}, .revision = 1};
    struct test_request *exec = request_new();

    change("lockstep.prefix first p: us");
    executor_submit_as(&session, &exec->request, session.user, session.mode,
                       &(struct store_request){.watches = &watch, .n_watches = 1});
    turn();
    assert_reply(exec, "*-1\r\n");
}
END_TEST

/* The cluster was made from a backup of one with other regions. */
START_TEST(keys_of_a_missing_group_are_refused_at_once)
{
    change("lockstep.prefix first p: mars");
    key_place = EXECUTOR_NOWHERE;
    struct test_request *set = submit("SET p:1 1"), *get = submit("GET p:1");
    turn();
    assert_reply(set, "-CLUSTERDOWN the keys belong to a group that this cluster does not have");
    assert_reply(get, "-CLUSTERDOWN the keys belong to a group that this cluster does not have");
}
END_TEST

START_TEST(requests_wait_while_a_prefix_is_frozen)
{
    change("lockstep.prefix freeze p: " LATER);
    struct test_request *set = submit("SET p:1 1"), *get = submit("GET b");
    turn();
    turn();
    ck_assert_uint_eq(set->ended, 0);
    ck_assert(!read_local("GET p:1"));
    change("lockstep.prefix reopen p: 2");
    turn();
    fake_commit(ex);
    fake_confirm(REPLICA_OK);
    assert_reply(set, "+OK");
    assert_reply(get, "$-1");
}
END_TEST

/* There may be many receipts, and clients would wait for seconds. */
START_TEST(requests_do_not_wait_for_receipts)
{
    const struct iovec argv[] = {{"lockstep.receipts", 17}, {"r", 1}, {"", 0}, {LATER, 7}};
    ck_assert(executor_call(ex, argv, 4, changed_cb, NULL));
    struct test_request *set = submit("SET a 1");
    turn();
    ck_assert_uint_eq(fake.n, 1);
    fake_commit(ex);
    assert_reply(set, "+OK");
}
END_TEST

START_TEST(several_sessions_may_wait)
{
    struct exec_session other;
    exec_session_init(ex, &other);
    change("lockstep.prefix freeze p: " LATER);
    struct test_request *first = submit("SET p:1 1"), *second = request_new();
    (void)submit_of(&other, second, "SET p:2 1");
    for (unsigned i = 0; i < 3; i++) {
        mem_env_advance(mem, 2000);
        turn();
    }
    ck_assert_uint_eq(first->ended + second->ended, 0);
    mem_env_advance(mem, TIMEOUT_MS * 1000);
    turn();
    assert_reply(first, "-TRYAGAIN the keys are being given");
    assert_reply(second, "-TRYAGAIN the keys are being given");
}
END_TEST

START_TEST(nothing_is_proposed_behind_a_change)
{
    struct test_request *before = submit("SET p:0 1");
    begin_change("lockstep.prefix freeze p: " LATER);
    struct test_request *behind = submit("SET a 1");
    turn();
    ck_assert_uint_eq(fake.n, 1);
    fake_commit(ex);
    assert_reply(before, "+OK");
    ck_assert_uint_eq(behind->ended, 0);
    mem_env_advance(mem, 1000);
    turn();
    fake_commit(ex);
    assert_reply(behind, "+OK");
}
END_TEST

/* A leader that has just been elected may not have applied the last change when it proposes. */
START_TEST(a_change_that_was_not_known_yet_refuses_requests_in_place)
{
    struct test_request *first = submit("SET a 1"), *second = submit("SET p:1 1");
    struct test_request *read = submit("GET p:1"), *last = submit("SET a 2");
    turn();
    apply("lockstep.prefix first p: us");
    fake_commit(ex);
    assert_reply(first, "+OK");
    assert_reply(second, "-TRYAGAIN the keys are being given");
    assert_reply(read, "-TRYAGAIN the keys are being given");
    assert_reply(last, "+OK");
    ck_assert_uint_eq(store_keys(store), 2);
}
END_TEST

START_TEST(reads_from_memory_look_at_the_prefixes)
{
    fake.local = true;
    ck_assert(read_local("GET p:1"));
    apply("lockstep.prefix first p: us");
    ck_assert(!read_local("GET p:1"));
    ck_assert(read_local("GET a"));
}
END_TEST

START_TEST(a_new_group_waits_for_its_prefixes)
{
    struct test_request *set = submit("SET us:1 1");
    turn();
    ck_assert_uint_eq(fake.n, 0);
    ck_assert(!read_local("GET us:1"));
    change("lockstep.prefix first eu: eu");
    turn();
    fake_commit(ex);
    assert_reply(set, "+OK");
}
END_TEST

/* --- Another node leads ------------------------------------------------------------------------------------------- */

START_TEST(a_leader_with_other_prefixes_is_asked_again)
{
    apply("lockstep.prefix first p: us");
    set_leader(2, 6);
    struct test_request *first = submit("SET a 1"), *second = submit("SET a 2");
    turn();
    assert_sent(0, 2, "set a 1 | set a 2");
    ck_assert_uint_eq(number_at(frames[0].bytes + 16, 8), store_prefixes_digest(store));
    answer(0, 0, "-TRY\r\n", 4);
    apply("lockstep.prefix freeze q: " LATER);
    struct test_request *third = submit("SET a 3"); /* must not overtake them */
    turn();
    ck_assert_uint_eq(n_frames, 1);
    answer(0, 1, "-TRY\r\n", 4);
    mem_env_advance(mem, 1000);
    turn();
    assert_sent(1, 2, "set a 1 | set a 2 | set a 3");
    for (unsigned i = 0; i < 3; i++) {
        answer(1, i, "+OK\r\n", 0);
    }
    assert_reply(first, "+OK");
    assert_reply(second, "+OK");
    assert_reply(third, "+OK");
}
END_TEST

/* Nothing polls: the request is sent once more at its deadline. */
START_TEST(a_leader_that_goes_on_to_disagree_is_given_up)
{
    set_leader(2, 6);
    struct test_request *set = submit("SET a 1");
    turn();
    answer(0, 0, "-TRY\r\n", OTHER_PREFIXES);
    turn();
    mem_env_advance(mem, TIMEOUT_MS * 1000 - 1);
    turn();
    ck_assert_uint_eq(n_frames, 1);
    mem_env_advance(mem, 1);
    turn();
    answer(1, 0, "-TRY\r\n", OTHER_PREFIXES);
    turn();
    assert_reply(set, "-TRYAGAIN the keys are being given");
}
END_TEST

START_TEST(lost_writes_cost_one_entry_while_their_prefix_is_frozen)
{
    set_leader(2, 6);
    (void)submit("IDMP p 1 SET p:1 1");
    (void)submit("SET p:2 1");
    turn();
    apply("lockstep.prefix freeze p: " LATER);
    replace_leader(3);
    commit_fence(3);
    for (unsigned i = 0; i < 5; i++) {
        mem_env_advance(mem, 1000);
        turn();
    }
    ck_assert_uint_eq(n_frames, 2);
    apply("lockstep.prefix reopen p: 2");
    turn();
    assert_sent(2, 3, "IDMP p 1 SET p:1 1 | SET p:2 1");
}
END_TEST

/* --- Requests of another node ------------------------------------------------------------------------------------- */

/* Node 2 sends "SET a 1" in a frame for term 5. */
static void forwarded(uint64_t prefixes)
{
    const struct iovec argv[] = {{(void *)"SET", 3}, {(void *)"a", 1}, {(void *)"1", 1}};
    const struct store_request request = {.command = store_command_find("set", 3), .argv = argv, .argc = 3};
    struct store_record *record = store_record_new(&request);
    const struct wire_request wire = {
        .number = 100, .session = 9, .proto = 2, .form = WIRE_RECORD, .bytes = record->bytes, .len = record->len};
    struct resp_buffer frame;
    uint8_t head[16] = {EXECUTOR_CHANNEL, 1, WIRE_WITH_PREFIXES, 0, 1, 0, 0, 0, 5};

    resp_buffer_init(&frame);
    resp_buffer_append(&frame, head, sizeof head);
    resp_buffer_append(&frame, &prefixes, sizeof prefixes);
    wire_request_append(&frame, &wire);
    ck_assert(executor_receive(ex, 2, frame.data, frame.len));
    resp_buffer_fini(&frame);
    free(record);
}

START_TEST(requests_that_were_judged_by_other_prefixes_are_declined)
{
    change("lockstep.prefix first p: us");
    forwarded(store_prefixes_digest(store) + 1);
    turn();
    ck_assert_uint_eq(n_frames, 1);
    ck_assert_uint_eq(number_at(frames[0].bytes + 36, 4), 4);
    forwarded(store_prefixes_digest(store));
    turn();
    fake_commit(ex);
    turn();
    ck_assert_uint_eq(n_frames, 2);
    ck_assert_uint_eq(number_at(frames[1].bytes + 36, 4), 8); /* executed: it has written */
    ck_assert_uint_eq(store_keys(store), 2);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("exec_ownership");
    TCase *tests = tcase_create("prefixes");
    tcase_add_checked_fixture(tests, begin, teardown);
    tcase_add_test(tests, keys_of_a_missing_group_are_refused_at_once);
    tcase_add_test(tests, a_request_for_another_group_is_declined_with_all_later_ones);
    tcase_add_test(tests, watched_keys_count_as_changed_when_they_are_given_away);
    tcase_add_test(tests, a_leader_that_goes_on_to_disagree_is_given_up);
    tcase_add_test(tests, lost_writes_cost_one_entry_while_their_prefix_is_frozen);
    tcase_add_test(tests, requests_wait_while_a_prefix_is_frozen);
    tcase_add_test(tests, requests_do_not_wait_for_receipts);
    tcase_add_test(tests, several_sessions_may_wait);
    tcase_add_test(tests, nothing_is_proposed_behind_a_change);
    tcase_add_test(tests, a_change_that_was_not_known_yet_refuses_requests_in_place);
    tcase_add_test(tests, reads_from_memory_look_at_the_prefixes);
    tcase_add_test(tests, a_leader_with_other_prefixes_is_asked_again);
    tcase_add_test(tests, requests_that_were_judged_by_other_prefixes_are_declined);
    suite_add_tcase(suite, tests);
    TCase *new = tcase_create("new group");
    tcase_add_checked_fixture(new, begin_new_group, teardown);
    tcase_add_test(new, a_new_group_waits_for_its_prefixes);
    suite_add_tcase(suite, new);
    return suite_run(suite);
}
