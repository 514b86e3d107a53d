/* Node sessions: what becomes of requests whose replies are lost with a leader or a link. */
#include "base/levels.h"
#include "cmd/lockstepd/executor/internal.h"
#include "cmd/lockstepd/executor/remote/recovery.h"
#include "store/reply_record.h"
#include "tests/unit/executor_log.h"
#include "tests/unit/suite.h"

#define DOUBT_US ((uint64_t)RECOVERY_TIMEOUTS * TIMEOUT_MS * 1000)

static void begin(void)
{
    setup();
    set_leader(2, 6);
}

static void pass(uint64_t us)
{
    mem_env_advance(mem, us);
    turn();
}

/* --- Clients of a follower ---------------------------------------------------------------------------------------- */

START_TEST(an_executed_write_is_answered_from_the_log)
{
    struct test_request *incr = submit("INCRBY n 7");
    turn();
    replace_leader(3);
    ck_assert_uint_eq(incr->ended, 0);
    commit_sent(0, 0);
    assert_reply(incr, ":7\r\n");
    commit_fence(3);
    turn();
    ck_assert_uint_eq(n_frames, 2);
}
END_TEST

START_TEST(of_a_mixed_entry_only_the_own_write_is_counted)
{
    const struct iovec words[] = {{"INCR", 4}, {"n", 1}};
    struct meter meter;
    struct wire_request item;
    struct store_request_ids stamps = {.data = NULL};
    struct store_batch batch;
    struct log_entry entry;

    ck_assert(meter_init(&meter, 0));
    ex->config.meter = &meter;
    struct test_request *incr = submit("INCR n");
    turn();
    struct wire_reader reader = frame_reader(0);
    ck_assert(wire_next_request(&reader, &item));
    store_batch_init(&batch, 65536);
    for (unsigned i = 0; i < 2; i++) {
        ck_assert_int_eq(store_batch_add(&batch, words, 2), STORE_OK);
    }
    ck_assert_int_eq(store_batch_seal(&batch, 1000000, STORE_LEVEL_MAX, &entry.data, &entry.len), STORE_OK);
    store_request_ids_add(
        &stamps, &(struct store_request_id){.session = reader.route.node_session, .number = item.number, .count = 1});
    entry.len = store_entry_add_request_ids(&entry.data, entry.len, &stamps);
    entry_apply(entry);
    assert_reply(incr, ":1\r\n");
    ck_assert_uint_eq(meter.rows[meter_row_of(&meter, store_command_find("incr", 4))].calls, 1);
    ex->config.meter = NULL;
    store_request_ids_fini(&stamps);
    meter_fini(&meter);
}
END_TEST

START_TEST(a_lost_write_is_sent_again_after_the_fence_under_a_new_number)
{
    struct executor_stats stats;
    struct test_request *incr = submit("INCR n");
    turn();
    replace_leader(3);
    struct test_request *later = submit("INCR n");
    turn();
    ck_assert_uint_eq(n_frames, 2);
    commit_fence(3);
    turn();
    assert_sent(2, 3, "INCR n | INCR n");
    answer(0, 0, ":9\r\n", 0); /* its old number means nothing any more */
    answer(2, 0, ":1\r\n", 0);
    answer(2, 1, ":2\r\n", 0);
    assert_reply(incr, ":1\r\n");
    assert_reply(later, ":2\r\n");
    executor_stats(ex, &stats);
    ck_assert_uint_eq(stats.writes_retried, 1);
}
END_TEST

/* It may be this write that makes each leader fail. */
START_TEST(a_write_that_five_leaders_have_lost_is_given_up)
{
    struct test_request *incr = submit("INCR n");
    turn();
    for (unsigned i = 0; i < 5; i++) {
        ck_assert_uint_eq(incr->ended, 0);
        replace_leader(3 - i % 2);
        commit_fence(3 - i % 2);
        turn();
    }
    assert_reply(incr, "-TRYAGAIN");
}
END_TEST

/* The former leader's entry may still be committed before the fence. */
START_TEST(the_reply_to_a_fence_proves_nothing)
{
    struct test_request *incr = submit("INCR n");
    turn();
    replace_leader(3);
    answer(1, 0, "*0\r\n", 0);
    turn();
    ck_assert_uint_eq(n_frames, 2);
    commit_sent(0, 0);
    assert_reply(incr, ":1\r\n");
}
END_TEST

START_TEST(a_fence_that_is_not_logged_is_sent_again)
{
    (void)submit("INCR n");
    turn();
    replace_leader(3);
    answer(1, 0, "-NOSPACE\r\n", REFUSED);
    pass(TIMEOUT_MS * 1000 - 1);
    ck_assert_uint_eq(n_frames, 2);
    pass(1);
    commit_fence(3);
    turn();
    assert_sent(3, 3, "INCR n");
}
END_TEST

/* The second write goes to the next leader behind the first fence, and that leader is lost, too. */
START_TEST(an_earlier_fence_does_not_decide_later_writes)
{
    struct exec_session other;
    exec_session_init(ex, &other);
    (void)submit("INCR n");
    turn();
    replace_leader(3);
    struct test_request *second = submit_of(&other, request_new(), "INCR m");
    turn();
    replace_leader(2);
    commit_sent(1, 0);
    turn();
    ck_assert_uint_eq(n_frames, 4);
    commit_sent(2, 0);
    assert_reply(second, ":1\r\n");
}
END_TEST

START_TEST(reads_between_lost_writes_see_their_own_place)
{
    struct test_request *before = submit("GET n"), *first = submit("INCR n"), *between = submit("GET n");
    struct test_request *second = submit("INCR n"), *behind = submit("GET n");
    turn();
    replace_leader(3);
    commit_sent(0, 1);
    commit_sent(0, 3);
    assert_reply(before, "$-1\r\n");
    assert_reply(first, ":1\r\n");
    assert_reply(between, "$1\r\n1\r\n");
    assert_reply(second, ":2\r\n");
    turn();
    assert_sent(2, 3, "GET n");
    answer(2, 0, "$1\r\n2\r\n", 0);
    assert_reply(behind, "$1\r\n2\r\n");
}
END_TEST

START_TEST(a_transaction_gets_the_replies_of_its_reads_whatever_their_size)
{
    const struct iovec getdel[] = {{"GETDEL", 6}, {"a", 1}}, get[] = {{"GET", 3}, {"a", 1}};
    const struct store_queued commands[] = {{get, 2, 0}, {getdel, 2, 0}};
    struct test_request *exec = request_new();

    fill_key_a(100000);
    executor_submit_as(&session, &exec->request, session.user, session.mode,
                       &(struct store_request){.commands = commands, .n_commands = 2});
    turn();
    replace_leader(3);
    commit_sent(0, 0);
    assert_reply(exec, "*2\r\n$100000\r\n");
    ck_assert_uint_eq(exec->out.len, 4 + 2 * (9 + 100000 + 2));
}
END_TEST

/* The leader has refused the first for want of memory, and executed the second. */
START_TEST(a_write_is_not_executed_after_a_later_one)
{
    struct test_request *set = submit("SET a 1"), *flush = submit("FLUSHALL"), *last = submit("SET b 1");
    turn();
    replace_leader(3);
    commit_sent(0, 1);
    ck_assert_uint_eq(flush->ended, 0);
    commit_fence(3);
    turn();
    assert_reply(set, "-TRYAGAIN");
    assert_reply(flush, "+OK");
    assert_sent(2, 3, "SET b 1");
    ck_assert_uint_eq(last->ended, 0);
}
END_TEST

START_TEST(a_read_behind_a_write_that_is_sent_again_is_sent_again)
{
    struct test_request *set = submit("SET a 1"), *get = submit("GET a");
    turn();
    answer(0, 0, "-UNKNOWN\r\n", NOT_KNOWN);
    answer(0, 1, "$-1\r\n", 0);
    turn();
    commit_fence(2);
    turn();
    assert_sent(2, 2, "SET a 1 | GET a");
    answer(2, 0, "+OK\r\n", 0);
    answer(2, 1, "$1\r\n1\r\n", 0);
    assert_reply(set, "+OK");
    assert_reply(get, "$1\r\n1\r\n");
}
END_TEST

/* `_i` 1: the reply was too large for the log. */
START_TEST(the_reply_of_a_script_comes_with_its_effects)
{
    const struct store_request effects = {.command = NULL};
    struct store_record *record = store_record_new(&effects);
    struct reply_record reply;
    uint64_t numbers[REQUESTS_MAX];
    char text[64];

    struct test_request *eval = submit("EVAL return(5) 0");
    turn();
    (void)frame_commands(0, text, sizeof text, numbers);
    reply_record_init(&reply);
    reply.reply.ops->integer(&reply.reply, 5);
    const struct store_request_id stamp = {.session = frame_reader(0).route.node_session,
                                           .number = numbers[0],
                                           .count = 1,
                                           .kind = _i == 0 ? STORE_REQUEST_ID_REPLY : STORE_REQUEST_ID_REPLY_LOST,
                                           .notes = EXEC_FLUSHDB,
                                           .reply = {reply.data, _i == 0 ? reply.len : 0}};
    replace_leader(3);
    entry_apply(entry_of(record->bytes, record->len, &stamp));
    commit_fence(3);
    turn();
    assert_reply(eval, _i == 0 ? ":5\r\n" : "-UNKNOWN");
    ck_assert_uint_eq(eval->request.clears, EXEC_FLUSHDB);
    reply_record_fini(&reply);
    free(record);
}
END_TEST

START_TEST(a_node_whose_content_is_in_doubt_waits_for_the_leader)
{
    struct test_request *incr = submit("INCR n");
    turn();
    fake.refused = true;
    commit_sent(0, 0);
    ck_assert_uint_eq(incr->ended, 0);
    answer(0, 0, ":8\r\n", 0);
    assert_reply(incr, ":8\r\n");
}
END_TEST

START_TEST(only_writes_that_a_snapshot_may_hold_are_unknown)
{
    struct test_request *inside = submit("INCR n"), *outside = submit("INCR m");
    turn();
    replace_leader(3);
    const struct log_entry entry = entry_of_sent(0, 0);
    store_apply(store, entry.data, entry.len, NULL);
    free(entry.data);
    executor_installed(ex, ++fake.applied);
    turn();
    commit_fence(3);
    turn();
    assert_reply(inside, "-UNKNOWN");
    assert_sent(n_frames - 1, 3, "INCR m");
    ck_assert_uint_eq(outside->ended, 0);
}
END_TEST

START_TEST(without_a_leader_a_write_is_unknown_at_its_deadline)
{
    struct test_request *sent = submit("INCR n");
    turn();
    set_leader(0, 7);
    struct test_request *parked = submit("INCR n");
    pass(DOUBT_US - 1);
    ck_assert_uint_eq(sent->ended, 0);
    pass(TIMEOUT_MS * 1000);
    assert_reply(sent, "-UNKNOWN");
    assert_reply(parked, "-CLUSTERDOWN");
}
END_TEST

START_TEST(a_silent_leader_gets_a_fence)
{
    (void)submit("INCR n");
    turn();
    pass(FORWARD_TIMEOUT_MS * 1000);
    turn();
    ck_assert_uint_gt(frame_reader(1).route.floor, frame_reader(0).route.floor);
    commit_fence(2);
    turn();
    assert_sent(2, 2, "INCR n");
}
END_TEST

START_TEST(a_node_that_becomes_the_leader_needs_no_fence)
{
    struct test_request *incr = submit("INCR n");
    turn();
    replace_leader(1);
    fake_commit(ex);
    assert_reply(incr, ":1\r\n");
    ck_assert_uint_eq(n_frames, 1);
}
END_TEST

START_TEST(reads_do_not_wait_for_a_leader_that_was_replaced)
{
    (void)submit("GET n");
    turn();
    set_leader(3, 7);
    turn();
    assert_sent(1, 3, "GET n");
}
END_TEST

/* --- Clients of the leader ---------------------------------------------------------------------------------------- */

/* `_i` 0: the next leader commits the entry; 1: it drops it. */
START_TEST(a_deposed_leader_answers_its_own_clients)
{
    set_leader(1, 7);
    struct test_request *get = submit("GET n"), *incr = submit("INCR n"), *eval = submit("EVAL return(5) 0");
    turn();
    const struct log_entry entry = {malloc(fake.log[0].len), fake.log[0].len};
    memcpy(entry.data, fake.log[0].data, entry.len);
    fake_lose_leadership(ex, 3, 8);
    turn();
    if (_i == 0) {
        entry_apply(entry);
        assert_reply(get, "$-1\r\n");
        assert_reply(incr, ":1\r\n");
        assert_reply(eval, ":5\r\n");
    } else {
        free(entry.data);
        commit_fence(3);
        turn();
        assert_sent(1, 3, "GET n | INCR n | EVAL return(5) 0");
    }
}
END_TEST

/* A leader in quarantine gives its proposals up, and they may still be committed. */
START_TEST(a_leader_does_not_decide_writes_of_its_own_term)
{
    set_leader(1, 7);
    struct test_request *incr = submit("INCR n");
    turn();
    fake_lose_leadership(ex, 1, 7);
    turn();
    ck_assert_uint_eq(fake.n, 1);
    ck_assert_uint_eq(incr->ended, 0);
}
END_TEST

/* --- Writes of another node --------------------------------------------------------------------------------------- */

/* This node sends a frame, and gets it as the leader of the same term. */
static void receive_own(unsigned frame)
{
    fake.leader = 1;
    ck_assert(executor_receive(ex, 2, frames[frame].bytes, frames[frame].len));
}

static uint32_t first_reply_flags(void)
{
    ck_assert_uint_eq(frames[n_frames - 1].bytes[2], WIRE_REPLY);
    return (uint32_t)number_at(frames[n_frames - 1].bytes + 36, 4);
}

START_TEST(the_leader_stamps_runs_of_writes)
{
    struct store_request_id_reader reader;
    struct store_request_id stamp;

    (void)submit("SET a 1");
    (void)submit("GET a");
    (void)submit("SET a 2");
    turn();
    receive_own(0);
    turn();
    store_request_id_reader_init(&reader, fake.log[0].data, fake.log[0].len);
    ck_assert(store_request_id_next(&reader, &stamp));
    ck_assert_uint_eq(stamp.session, frame_reader(0).route.node_session);
    ck_assert_uint_eq(stamp.count, 2);
    ck_assert(!store_request_id_next(&reader, &stamp));
}
END_TEST

START_TEST(a_parked_write_is_not_logged_after_its_fence)
{
    session.user = (struct exec_user){.id = 7, .mark = 5};
    (void)submit("INCR n");
    turn();
    replace_leader(2);
    memcpy(frames[0].bytes + 8, &fake.term, 8); /* only the link was lost */
    user_rules = EXECUTOR_RULES_UNSURE;
    receive_own(0);
    receive_own(1);
    user_rules = EXECUTOR_RULES_SAME;
    exec_session_detach(ex, &session); /* the same executor plays both nodes */
    turn();
    ck_assert_uint_eq(first_reply_flags(), NOT_KNOWN);
    fake_commit(ex);
    ck_assert_uint_eq(store_keys(store), 0);
}
END_TEST

/* Its node would send this leader nothing more. */
START_TEST(a_read_behind_a_refused_batch_is_not_declined)
{
    (void)submit("SET a 1");
    (void)submit("GET a");
    turn();
    fake.propose = REPLICA_NO_SPACE;
    receive_own(0);
    turn();
    ck_assert_uint_eq(first_reply_flags(), REFUSED);
    fake_confirm(REPLICA_OK);
    turn();
    ck_assert_uint_eq(first_reply_flags(), 0);
}
END_TEST

/* --- Users -------------------------------------------------------------------------------------------------------- */

START_TEST(a_leader_with_newer_rules_declines_reads_and_writes)
{
    session.user = (struct exec_user){.id = 7, .mark = 5};
    (void)submit(_i == 0 ? "GET n" : "INCR n");
    turn();
    user_rules = EXECUTOR_RULES_NEWER;
    receive_own(0);
    turn();
    ck_assert_uint_eq(asked_mark, 5);
    ck_assert_uint_eq(first_reply_flags(), STALE_USER);
    ck_assert_uint_eq(fake.n + fake.n_reads, 0);
}
END_TEST

static const char *check_again_cb(struct exec_session *s, const struct store_request *request, struct exec_user *user)
{
    *user = s->user;
    return exec_is_write(request->command) ? "NOPERM" : NULL;
}

START_TEST(declined_requests_wait_for_the_new_rules_and_are_checked_again)
{
    session.owner = &(const struct exec_owner){.check_again = check_again_cb};
    session.user = (struct exec_user){.id = 7, .mark = 5};
    struct test_request *incr = submit("INCR n");
    (void)submit("GET n");
    turn();
    answer(0, 0, "-TRY\r\n", STALE_USER);
    answer(0, 1, "-TRY\r\n", STALE_USER);
    turn();
    turn();
    ck_assert_uint_eq(n_frames, 1);
    session.user = (struct exec_user){.id = 7, .mark = 6};
    turn();
    assert_reply(incr, "-NOPERM");
    assert_sent(1, 2, "GET n");
    session.owner = NULL;
}
END_TEST

/* The leader may decline the first write and execute the second. */
START_TEST(a_request_of_new_rules_does_not_overtake_one_of_old_rules)
{
    session.user = (struct exec_user){.id = 7, .mark = 5};
    (void)submit("SET a 1");
    turn();
    session.user = (struct exec_user){.id = 7, .mark = 6};
    (void)submit("SET a 2");
    turn();
    ck_assert_uint_eq(n_frames, 1);
}
END_TEST

START_TEST(a_user_of_this_node_alone_is_not_named)
{
    struct wire_request item;
    session.user = (struct exec_user){.id = 7};
    (void)submit("EVAL return(5) 0");
    turn();
    struct wire_reader reader = frame_reader(0);
    ck_assert(wire_next_request(&reader, &item));
    ck_assert_uint_eq(item.user.id, 0);
}
END_TEST

/* Entries of earlier terms may still delete the user. */
START_TEST(a_new_leader_checks_requests_when_it_has_applied_its_log)
{
    session.owner = &(const struct exec_owner){.check_again = check_again_cb};
    session.user = (struct exec_user){.id = 7, .mark = 5};
    fake.unready = true;
    set_leader(1, 7);
    struct test_request *incr = submit("INCR n");
    turn();
    session.user = (struct exec_user){.id = 1, .mark = 1};
    fake.unready = false;
    turn();
    assert_reply(incr, "-NOPERM");
    ck_assert_uint_eq(fake.n, 0);
    session.owner = NULL;
}
END_TEST

/* --- Before the feature level ------------------------------------------------------------------------------------- */

START_TEST(without_numbers_a_lost_write_is_unknown)
{
    fake.feature_level = LEVEL_REQUEST_IDS - 1;
    struct test_request *get = submit("GET n"), *incr = submit("INCR n");
    (void)submit("GET m");
    turn();
    ck_assert_uint_eq(frames[0].bytes[2], WIRE_REQUEST);
    replace_leader(3);
    assert_reply(get, "-TRYAGAIN");
    assert_reply(incr, "-UNKNOWN");
    assert_sent(1, 3, "GET m");
}
END_TEST

START_TEST(without_numbers_entries_have_no_stamps)
{
    fake.feature_level = LEVEL_REQUEST_IDS - 1;
    set_leader(1, 7);
    (void)submit("INCR n");
    turn();
    ck_assert_uint_eq(((const uint8_t *)fake.log[0].data)[1], 0);
}
END_TEST

/* 0.2.0 also declines such a command if it has proposed it. */
START_TEST(a_declined_command_with_idmp_may_have_been_executed)
{
    fake.feature_level = LEVEL_REQUEST_IDS - 1;
    struct test_request *once = submit("IDMP p 1 INCR n");
    turn();
    answer(0, 0, "-TRY\r\n", NOT_LEADER);
    turn();
    pass(FORWARD_TIMEOUT_MS * 1000);
    assert_reply(once, "-UNKNOWN");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("exec_recovery");
    TCase *tcase = tcase_create("all");

    tcase_add_checked_fixture(tcase, begin, teardown);
    tcase_add_test(tcase, an_executed_write_is_answered_from_the_log);
    tcase_add_test(tcase, of_a_mixed_entry_only_the_own_write_is_counted);
    tcase_add_test(tcase, a_write_that_five_leaders_have_lost_is_given_up);
    tcase_add_test(tcase, a_lost_write_is_sent_again_after_the_fence_under_a_new_number);
    tcase_add_test(tcase, the_reply_to_a_fence_proves_nothing);
    tcase_add_test(tcase, a_fence_that_is_not_logged_is_sent_again);
    tcase_add_test(tcase, an_earlier_fence_does_not_decide_later_writes);
    tcase_add_test(tcase, reads_between_lost_writes_see_their_own_place);
    tcase_add_test(tcase, a_transaction_gets_the_replies_of_its_reads_whatever_their_size);
    tcase_add_test(tcase, a_write_is_not_executed_after_a_later_one);
    tcase_add_test(tcase, a_read_behind_a_write_that_is_sent_again_is_sent_again);
    tcase_add_loop_test(tcase, the_reply_of_a_script_comes_with_its_effects, 0, 2);
    tcase_add_test(tcase, a_node_whose_content_is_in_doubt_waits_for_the_leader);
    tcase_add_test(tcase, only_writes_that_a_snapshot_may_hold_are_unknown);
    tcase_add_test(tcase, without_a_leader_a_write_is_unknown_at_its_deadline);
    tcase_add_test(tcase, a_silent_leader_gets_a_fence);
    tcase_add_test(tcase, a_node_that_becomes_the_leader_needs_no_fence);
    tcase_add_test(tcase, reads_do_not_wait_for_a_leader_that_was_replaced);
    tcase_add_loop_test(tcase, a_deposed_leader_answers_its_own_clients, 0, 2);
    tcase_add_test(tcase, a_leader_does_not_decide_writes_of_its_own_term);
    tcase_add_test(tcase, the_leader_stamps_runs_of_writes);
    tcase_add_test(tcase, a_parked_write_is_not_logged_after_its_fence);
    tcase_add_loop_test(tcase, a_leader_with_newer_rules_declines_reads_and_writes, 0, 2);
    tcase_add_test(tcase, declined_requests_wait_for_the_new_rules_and_are_checked_again);
    tcase_add_test(tcase, a_new_leader_checks_requests_when_it_has_applied_its_log);
    tcase_add_test(tcase, a_request_of_new_rules_does_not_overtake_one_of_old_rules);
    tcase_add_test(tcase, a_user_of_this_node_alone_is_not_named);
    tcase_add_test(tcase, a_read_behind_a_refused_batch_is_not_declined);
    tcase_add_test(tcase, without_numbers_a_lost_write_is_unknown);
    tcase_add_test(tcase, without_numbers_entries_have_no_stamps);
    tcase_add_test(tcase, a_declined_command_with_idmp_may_have_been_executed);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
