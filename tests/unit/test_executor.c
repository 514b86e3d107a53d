/* The executor: where requests go when leadership moves, the order in which they end, and local reads. */
#include "tests/unit/executor_log.h"
#include "tests/unit/suite.h"

/* --- Leadership moves --- */

/* Two entries in flight, and what waits behind them. */
static void fill_flight(struct test_request **first, struct test_request **second)
{
    *first = submit("SET a 1");
    turn();
    *second = submit("SET a 2");
    turn();
    ck_assert_uint_eq(fake.n, 2);
}

START_TEST(unproposed_writes_go_to_the_next_leader)
{
    struct test_request *first, *second;
    fill_flight(&first, &second);
    struct test_request *third = submit("SET a 3");
    struct test_request *fourth = submit("GET a");
    struct test_request *fifth = submit("APPEND a x");
    turn();
    ck_assert_uint_eq(fake.n, 2);
    fake_lose_leadership(ex, 2, 6);
    turn();
    commit_fence(2);
    turn();
    assert_sent(1, 2, "set a 1 | set a 2 | set a 3 | GET a | append a x");
    for (unsigned i = 0; i < 3; i++) {
        answer(1, i, "+OK\r\n", 0);
    }
    answer(1, 3, "$1\r\n3\r\n", 0);
    answer(1, 4, ":2\r\n", 0);
    assert_reply(first, "+OK");
    assert_reply(second, "+OK");
    assert_reply(third, "+OK");
    assert_reply(fourth, "$1\r\n3");
    assert_reply(fifth, ":2");
    ck_assert_uint_lt(third->ended, fourth->ended);
    ck_assert_uint_lt(fourth->ended, fifth->ended);
}
END_TEST

START_TEST(unproposed_transaction_keeps_its_watches)
{
    struct test_request *first, *second;
    struct test_request *t = request_new();
    char key[] = "w", get[] = "GET", set[] = "SET", k[] = "k", v[] = "v";
    const struct store_watch watch = {{key, 1}, 9, 0};
    const struct iovec get_k[] = {{get, 3}, {k, 1}}, set_k[] = {{set, 3}, {k, 1}, {v, 1}};
    const struct store_queued commands[] = {{get_k, 2, 0}, {set_k, 3, 0}};

    fill_flight(&first, &second);
    executor_submit_as(
        &session, &t->request, session.user, session.mode,
        &(struct store_request){.watches = &watch, .n_watches = 1, .commands = commands, .n_commands = 2});
    fake_lose_leadership(ex, 3, 6);
    turn();
    commit_fence(3);
    turn();
    assert_sent(1, 3, "set a 1 | set a 2 | EXEC w=9 get k set k v");
    answer(1, 0, "+OK\r\n", 0);
    answer(1, 1, "+OK\r\n", 0);
    answer(1, 2, "*-1\r\n", 0);
    assert_reply(t, "*-1");
}
END_TEST

START_TEST(a_batch_sealed_for_a_busy_log_goes_too)
{
    fake.propose = REPLICA_BUSY;
    struct test_request *t = submit("SET a 1");
    turn();
    fake_lose_leadership(ex, 2, 6);
    turn();
    assert_sent(0, 2, "set a 1");
    answer(0, 0, "+OK\r\n", 0);
    assert_reply(t, "+OK");
}
END_TEST

START_TEST(unconfirmed_reads_go_to_the_next_leader)
{
    struct test_request *t = submit("GET a");
    turn();
    ck_assert_uint_eq(fake.n_reads, 1);
    fake_lose_leadership(ex, 2, 6);
    turn();
    assert_sent(0, 2, "GET a");
    answer(0, 0, "$-1\r\n", 0);
    assert_reply(t, "$-1");
}
END_TEST

START_TEST(requests_wait_for_an_election_but_not_for_ever)
{
    fake_lose_leadership(ex, 0, 6);
    struct test_request *first = submit("SET a 1");
    turn();
    ck_assert_uint_eq(first->ended, 0);
    mem_env_advance(mem, (FORWARD_TIMEOUT_MS - 1) * 1000);
    turn();
    ck_assert_uint_eq(first->ended, 0);
    set_leader(2, 7);
    struct test_request *second = submit("SET a 2");
    turn();
    assert_sent(0, 2, "SET a 1 | SET a 2");
    answer(0, 0, "+OK\r\n", 0);
    answer(0, 1, "+OK\r\n", 0);
    assert_reply(second, "+OK");
    set_leader(0, 8);
    struct test_request *third = submit("SET a 3");
    turn();
    mem_env_advance(mem, FORWARD_TIMEOUT_MS * 1000);
    turn();
    assert_reply(third, "-CLUSTERDOWN");
    struct test_request *fourth = submit("SET a 4"); /* patience is over */
    turn();
    assert_reply(fourth, "-CLUSTERDOWN");
}
END_TEST

START_TEST(the_long_wait_for_an_election_is_thirty_timeouts)
{
    executor_set_timeouts(ex, 1000, 10000);
    executor_configure(ex, &(struct executor_settings){.waits_long = true});
    fake_lose_leadership(ex, 0, 6);
    struct test_request *t = submit(_i == 0 ? "SET a 1" : "GET a");
    turn();
    mem_env_advance(mem, 29999 * 1000);
    turn();
    ck_assert_uint_eq(t->ended, 0);
    ck_assert(executor_awaits_leader(ex));
    mem_env_advance(mem, 1000);
    turn();
    assert_reply(t, "-CLUSTERDOWN");
    ck_assert(!executor_awaits_leader(ex));
}
END_TEST

START_TEST(new_commands_wait_for_the_feature_level)
{
    fake.feature_level = 1;
    struct test_request *early = submit("DELIFEQ k v");
    turn();
    assert_reply(early, "-ERR some nodes of the cluster may not support this command yet");
    fake.feature_level_newest = 2; /* after a start it isn't known yet whether the level was raised */
    struct test_request *unsure = submit("DELIFEQ k v");
    turn();
    ck_assert_uint_eq(unsure->ended, 0);
    fake.feature_level = 2;
    turn();
    ck_assert_uint_eq(fake.n, 1);
    fake_commit(ex);
    assert_reply(unsure, ":0");
}
END_TEST

START_TEST(a_database_does_not_hide_a_new_command)
{
    const struct iovec newer[] = {{"XCFGSET", 7}, {"s", 1}}, older[] = {{"DEL", 3}, {"k", 1}};
    const struct store_queued commands[] = {{newer, 2, 1}, {older, 2, 1}};
    struct test_request *t = request_new();
    fake.feature_level = 7;
    executor_submit_as(&session, &t->request, session.user, session.mode,
                       &(struct store_request){.commands = commands, .n_commands = 2});
    turn();
    assert_reply(t, "-ERR some nodes of the cluster may not support this command yet");
    t = request_new();
    const struct store_request alone = {
        .command = store_command_find("XCFGSET", 7), .argv = newer, .argc = 2, .database = 1};
    executor_submit_as(&session, &t->request, (struct exec_user){0}, EXEC_STALE, &alone);
    turn();
    assert_reply(t, "-ERR some nodes of the cluster may not support this command yet");
}
END_TEST

/* The client may have the reply from its own node before the leader has applied the entry. */
START_TEST(requests_wait_while_a_change_of_users_or_options_is_in_flight)
{
    (void)submit(_i == 0 ? "lockstep.users ann 0 on" : "lockstep.settings always maxmemory number 1");
    turn();
    struct test_request *set = submit("SET a 1");
    turn();
    ck_assert_uint_eq(fake.n, 1);
    fake_commit(ex);
    turn();
    fake_commit(ex);
    assert_reply(set, "+OK");
}
END_TEST

START_TEST(a_write_that_arrives_just_after_a_lower_limit_is_bound_by_it)
{
    (void)submit("lockstep.settings always maxmemory number 1");
    turn();
    fake_commit(ex);
    struct test_request *set = submit("SET a 1");
    executor_set_maxmemory(ex, 1, 0, STORE_NOEVICTION); /* as the owner does before the end of the iteration */
    turn();
    assert_reply(set, "-OOM");
}
END_TEST

START_TEST(a_leader_takes_no_request_while_it_has_the_users_of_its_file)
{
    executor_set_users_old(ex, true);
    struct test_request *set = submit("SET a 1");
    turn();
    ck_assert_uint_eq(fake.n, 0);
    executor_set_users_old(ex, false);
    turn();
    fake_commit(ex);
    assert_reply(set, "+OK");
}
END_TEST

START_TEST(a_command_waits_for_the_feature_level_for_one_election_timeout)
{
    fake.feature_level = 1;
    fake.feature_level_newest = 2;
    struct test_request *unsure = submit("DELIFEQ k v");
    turn();
    mem_env_advance(mem, 60000000);
    turn();
    assert_reply(unsure, "-TRYAGAIN");
    ck_assert_uint_eq(fake.n, 0);
}
END_TEST

/* This node stands in for a damaged copy. It never learns the level, so it must not ask the client to try again. */
START_TEST(new_commands_are_refused_without_a_copy)
{
    fake.feature_level = 1;
    fake.knows_no_level = true;
    fake.leader = 0;
    struct test_request *late = submit("DELIFEQ k v");
    turn();
    ck_assert_uint_eq(late->ended, 0);
    mem_env_advance(mem, 60000000);
    turn();
    assert_reply(late, "-CLUSTERDOWN");
}
END_TEST

START_TEST(a_removed_node_passes_on_then_refuses_at_once)
{
    set_leader(2, 7);
    fake.removed = true;
    struct test_request *first = submit("SET a 1");
    turn();
    assert_sent(0, 2, "SET a 1");
    answer(0, 0, "+OK\r\n", 0);
    assert_reply(first, "+OK");
    set_leader(0, 7);
    struct test_request *second = submit("SET a 2");
    turn();
    assert_reply(second, "-CLUSTERDOWN this node was removed");
}
END_TEST

/* --- Ends come in order --- */

START_TEST(a_refused_batch_ends_after_what_is_in_flight)
{
    struct test_request *first = submit("SET a 1");
    turn();
    fake.propose = REPLICA_NO_SPACE;
    struct test_request *second = submit("SET a 2");
    turn();
    ck_assert_uint_eq(second->ended, 0);
    fake_commit(ex);
    turn();
    assert_reply(first, "+OK");
    assert_reply(second, "-NOSPACE");
    ck_assert_uint_lt(first->ended, second->ended);
}
END_TEST

START_TEST(with_a_full_disk_commands_that_free_memory_go_on)
{
    fake.disk_full = true;
    struct test_request *grows = submit("SET a 1");
    struct test_request *frees = submit("DEL a");
    turn();
    fake_commit(ex);
    turn();
    assert_reply(grows, "-NOSPACE");
    assert_reply(frees, ":0");
}
END_TEST

START_TEST(a_closed_connection_ends_in_order_too)
{
    set_leader(2, 6);
    struct test_request *first = submit("SET a 1");
    turn();
    set_leader(3, 7);
    struct test_request *second = submit("SET a 2");
    exec_session_detach(ex, &session);
    turn();
    ck_assert_uint_eq(second->ended, 0);
    answer(0, 0, "+OK\r\n", 0);
    turn();
    ck_assert_uint_eq(first->ended, 1);
    ck_assert_uint_eq(second->ended, 2);
    assert_sent(n_frames - 1, 3, "EXEC"); /* the fence. Nobody waits for the second write: not executed */
}
END_TEST

START_TEST(stopping_ends_the_queue_after_the_flight)
{
    struct test_request *first, *second;
    fill_flight(&first, &second);
    struct test_request *third = submit("SET a 3");
    executor_stop(ex);
    ck_assert_uint_eq(third->ended, 0);
    fake_lose_leadership(ex, 0, 5); /* as replica_close does */
    executor_stop(ex);
    assert_reply(first, "-UNKNOWN");
    assert_reply(third, "-TRYAGAIN");
    ck_assert_uint_eq(third->ended, 3);
}
END_TEST

START_TEST(reads_refused_at_once_do_not_overtake_waiting_ones)
{
    struct test_request *first = submit("GET a");
    turn();
    struct test_request *second = submit("GET a");
    fake.refused = true;
    turn();
    assert_reply(first, "-TRYAGAIN this node's data may have diverged");
    assert_reply(second, "-TRYAGAIN this node's data may have diverged");
    ck_assert_uint_lt(first->ended, second->ended);
    fake_confirm(REPLICA_OK); /* of nothing, by now */
}
END_TEST

/* Also those of the turn: teardown sees that all have ended. */
START_TEST(stopping_ends_reads_in_order)
{
    (void)submit("GET a");
    turn();
    (void)submit("GET a");
}
END_TEST

START_TEST(a_draining_node_refuses_the_new_and_finishes_the_old)
{
    struct test_request *first = submit("SET a 1");
    turn();
    executor_drain(ex);
    struct test_request *second = submit("SET a 2");
    turn();
    ck_assert_uint_eq(executor_outstanding(ex), 2);
    fake_commit(ex);
    turn();
    assert_reply(first, "+OK");
    assert_reply(second, "-TRYAGAIN this node is stopping");
    ck_assert_uint_eq(executor_outstanding(ex), 0);
}
END_TEST

/* --- Local reads --- */

START_TEST(a_key_that_is_on_its_way_is_waited_for)
{
    set_leader(2, 6);
    fake.local = true;
    receive_entry(1, "SET a 1");
    ck_assert(read_local("GET b"));
    ck_assert(!read_local("GET a"));
}
END_TEST

/* Without a question this node learns with the next heartbeat that the entry is committed. */
START_TEST(who_waits_for_changes_has_entries_asked_for)
{
    set_leader(2, 6);
    receive_entry(1, "SET a 1");
    turn();
    ck_assert_uint_eq(fake.pulled, 0);
    executor_await_changes(ex, true);
    turn();
    ck_assert_uint_eq(fake.pulled, 1);
    receive_entry(2, "SET a 1"); /* the next one may come soon, and tell the same */
    turn();
    ck_assert_uint_eq(fake.pulled, 1);
    mem_env_advance(mem, 1000);
    turn();
    ck_assert_uint_eq(fake.pulled, 2);
    fake.applied = 2;
    executor_await_changes(ex, false);
    receive_entry(3, "SET a 1");
    mem_env_advance(mem, 1000);
    turn();
    ck_assert_uint_eq(fake.pulled, 2);
}
END_TEST

START_TEST(entries_that_did_not_come_by_may_touch_anything)
{
    struct executor_stats stats;
    set_leader(2, 6);
    fake.local = true;
    fake.received = 40; /* of an earlier run, say */
    ck_assert(!read_local("GET b"));
    receive_entry(41, "SET a 1");
    ck_assert(!read_local("GET b"));
    struct test_request *t = submit("GET b");
    turn();
    ck_assert_uint_eq(t->ended, 0);
    fake.applied = 40;
    ck_assert(!read_local("GET a"));
    fake.applied = 41;
    turn();
    assert_reply(t, "$-1");
    ck_assert(read_local("GET a"));
    executor_stats(ex, &stats);
    ck_assert_uint_eq(stats.reads_waited, 1);
    ck_assert_uint_eq(stats.reads_local, 1);
}
END_TEST

/* An entry for their key is on its way, and nobody says that it is committed. `_i` 0: the leader has died. */
START_TEST(reads_that_have_waited_in_vain_go_to_the_leader_in_order)
{
    struct test_request *reads[4];
    set_leader(2, 6);
    fake.local = true;
    receive_entry(1, "SET a 1");
    for (unsigned i = 0; i < 3; i++) {
        reads[i] = submit("GET a");
    }
    reads[3] = submit("SET b 1");
    turn();
    if (_i == 0) {
        fake.local = false;
        set_leader(0, 6);
    }
    mem_env_advance(mem, TIMEOUT_MS * 500 + 1000);
    turn();
    if (_i == 0) {
        ck_assert_uint_eq(n_frames, 0);
        set_leader(3, 7);
        turn();
    }
    assert_sent(0, _i == 0 ? 3 : 2, "GET a | GET a | GET a | SET b 1");
    for (unsigned i = 0; i < 4; i++) {
        answer(0, i, "+1\r\n", 0);
        assert_reply(reads[i], "+1");
    }
}
END_TEST

START_TEST(content_in_doubt_is_not_read)
{
    struct test_request *first = submit("GET a"); /* waits to be confirmed */
    turn();
    fake.refused = true;
    fake_confirm(REPLICA_OK);
    struct test_request *second = submit("GET a");
    turn();
    assert_reply(first, "-TRYAGAIN this node's data may have diverged");
    assert_reply(second, "-TRYAGAIN this node's data may have diverged");
    session.mode = EXEC_STALE;
    session.stale_max_us = 0;
    set_leader(2, 7);
    (void)submit("GET b"); /* not from the copy here */
    turn();
    assert_sent(0, 2, "GET b");
}
END_TEST

START_TEST(a_session_reads_here_what_it_has_seen)
{
    struct executor_stats stats;
    set_leader(2, 6);
    session.mode = EXEC_SESSION;
    session.stale_max_us = 0;
    ck_assert(read_local("GET a"));
    exec_session_saw(&session, 1000); /* a token from elsewhere */
    ck_assert(!read_local("GET a"));
    struct test_request *t = submit("GET a");
    turn();
    assert_sent(0, 2, "GET a");
    answer(0, 0, "$1\r\nx\r\n", 0);
    assert_reply(t, "$1\r\nx");
    executor_stats(ex, &stats);
    ck_assert_uint_eq(stats.reads_session, 1);
}
END_TEST

START_TEST(a_session_sees_what_was_answered_elsewhere)
{
    set_leader(2, 6);
    (void)submit("SET a 1");
    turn();
    answer(0, 0, "+OK\r\n", 0);
    ck_assert_uint_eq(session.revision, 77);
}
END_TEST

START_TEST(a_confirmed_read_raises_the_revision)
{
    struct test_request *first = submit("SET a 1");
    turn();
    fake_commit(ex);
    turn();
    assert_reply(first, "+OK");
    struct exec_session other;
    exec_session_init(ex, &other);
    struct test_request *t = request_new();
    char get[] = "GET", a[] = "a";
    const struct iovec argv[] = {{get, 3}, {a, 1}};
    executor_submit(ex, &other, &t->request, store_command_find(get, 3), argv, 2);
    turn();
    fake_confirm(REPLICA_OK);
    assert_reply(t, "$1\r\n1");
    ck_assert_uint_eq(other.revision, store_revision(store));
    ck_assert_uint_gt(store_revision(store), 0);
}
END_TEST

START_TEST(a_stale_read_is_refused_beyond_its_bound_by_any_node)
{
    struct executor_stats stats;

    for (uint64_t leader = 0; leader < 3; leader++) {
        set_leader(leader, 6 + leader);
        session.mode = EXEC_STALE;
        session.stale_max_us = 50000;
        fake.fresh_us = mem_env_env(mem)->ops->now_us(mem_env_env(mem)) - 50000;
        ck_assert(read_local("GET a"));
        fake.fresh_us--;
        ck_assert(!read_local("GET a"));
        struct test_request *t = submit("GET a");
        turn();
        assert_reply(t, "-TRYAGAIN this node's copy is older");
        session.mode = EXEC_STALE;
        session.stale_max_us = 0;
        fake.fresh_us = 0;
        ck_assert(read_local("GET a"));
    }
    executor_stats(ex, &stats);
    ck_assert_uint_eq(stats.reads_too_stale, 3);
    ck_assert_uint_eq(stats.reads_stale, 6);
    ck_assert_uint_eq(n_frames, 0);
}
END_TEST

START_TEST(a_mode_is_that_of_its_request)
{
    fake_lose_leadership(ex, 0, 6);
    struct test_request *t = submit("GET a"); /* linearizable: waits for a leader */
    session.mode = EXEC_STALE;
    session.stale_max_us = 0;
    turn();
    ck_assert_uint_eq(t->ended, 0);
    set_leader(2, 7);
    turn();
    assert_sent(0, 2, "GET a");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("executor");
    TCase *tcase = tcase_create("all");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, unproposed_writes_go_to_the_next_leader);
    tcase_add_test(tcase, unproposed_transaction_keeps_its_watches);
    tcase_add_test(tcase, a_batch_sealed_for_a_busy_log_goes_too);
    tcase_add_test(tcase, unconfirmed_reads_go_to_the_next_leader);
    tcase_add_test(tcase, requests_wait_for_an_election_but_not_for_ever);
    tcase_add_loop_test(tcase, the_long_wait_for_an_election_is_thirty_timeouts, 0, 2);
    tcase_add_test(tcase, new_commands_wait_for_the_feature_level);
    tcase_add_test(tcase, a_command_waits_for_the_feature_level_for_one_election_timeout);
    tcase_add_test(tcase, a_write_that_arrives_just_after_a_lower_limit_is_bound_by_it);
    tcase_add_test(tcase, a_leader_takes_no_request_while_it_has_the_users_of_its_file);
    tcase_add_loop_test(tcase, requests_wait_while_a_change_of_users_or_options_is_in_flight, 0, 2);
    tcase_add_test(tcase, new_commands_are_refused_without_a_copy);
    tcase_add_test(tcase, a_database_does_not_hide_a_new_command);
    tcase_add_test(tcase, a_removed_node_passes_on_then_refuses_at_once);
    tcase_add_test(tcase, a_refused_batch_ends_after_what_is_in_flight);
    tcase_add_test(tcase, with_a_full_disk_commands_that_free_memory_go_on);
    tcase_add_test(tcase, a_closed_connection_ends_in_order_too);
    tcase_add_test(tcase, stopping_ends_the_queue_after_the_flight);
    tcase_add_test(tcase, reads_refused_at_once_do_not_overtake_waiting_ones);
    tcase_add_test(tcase, stopping_ends_reads_in_order);
    tcase_add_test(tcase, a_draining_node_refuses_the_new_and_finishes_the_old);
    tcase_add_test(tcase, a_key_that_is_on_its_way_is_waited_for);
    tcase_add_test(tcase, who_waits_for_changes_has_entries_asked_for);
    tcase_add_test(tcase, entries_that_did_not_come_by_may_touch_anything);
    tcase_add_loop_test(tcase, reads_that_have_waited_in_vain_go_to_the_leader_in_order, 0, 2);
    tcase_add_test(tcase, content_in_doubt_is_not_read);
    tcase_add_test(tcase, a_session_reads_here_what_it_has_seen);
    tcase_add_test(tcase, a_session_sees_what_was_answered_elsewhere);
    tcase_add_test(tcase, a_confirmed_read_raises_the_revision);
    tcase_add_test(tcase, a_stale_read_is_refused_beyond_its_bound_by_any_node);
    tcase_add_test(tcase, a_mode_is_that_of_its_request);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
