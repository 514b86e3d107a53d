/* Scripts in the executor: when they run, and what becomes of their batch. */
#include "cmd/lockstepd/executor/internal.h"
#include "tests/unit/executor_fixture.h"
#include "tests/unit/suite.h"

/* Words are separated by blanks here, so scripts do without. */
#define INCR "EVAL return(redis.call('INCR',KEYS[1])) 1 n"
#define ENDLESS "EVAL redis.call('SET','n',100)while(true)do--[[]]end 0"

static struct exec_session other;

static void setup_scripts(void)
{
    setup();
    exec_session_init(ex, &other);
    fake.local = true;
    mem_env_step(mem, 1000);
}

static void commit_next(void)
{
    turn();
    ck_assert_uint_lt(fake.first, fake.n);
    fake_commit(ex);
}

START_TEST(a_script_sees_what_is_before_it)
{
    (void)submit("SET n 5");
    turn();
    ck_assert_uint_eq(fake.n, 1);
    struct test_request *script = submit(INCR);
    mem_env_advance(mem, 10000);
    turn();
    ck_assert_uint_eq(fake.n, 1); /* the entry before is not applied yet */
    fake_commit(ex);
    commit_next();
    assert_reply(script, ":6");
}
END_TEST

START_TEST(the_log_gets_the_effects)
{
    struct store_entry_reader reader;
    char text[256];
    (void)submit(INCR);
    turn();
    store_entry_reader_init(&reader, fake.log[0].data, fake.log[0].len);
    ck_assert(store_entry_next(&reader));
    (void)print_request(text, sizeof text, &reader.request);
    ck_assert_str_eq(text, "EXEC lockstep.script eval return(redis.call('INCR',KEYS[1])) incr n");
    store_entry_reader_fini(&reader);
    ck_assert_uint_eq(store_keys(store), 0); /* nothing is applied yet */
}
END_TEST

/* The key changes between the trial and its entry, as only a bug could make it. _i: the feature level. */
START_TEST(a_mismatch_gives_unknown)
{
    fake.feature_level = (uint32_t)_i;
    struct test_request *before = submit("EVAL return(redis.call('INCR','m')) 0"), *script = submit(INCR);
    struct test_request *reader = submit("EVAL return(redis.call('GET','n')) 0"), *plain = submit("INCR n");
    turn();
    apply("SET n 10");
    fake_commit(ex);
    assert_reply(before, ":1");
    assert_reply(script, "-UNKNOWN internal error");
    assert_reply(reader, "-UNKNOWN internal error");
    assert_reply(plain, ":12");
    ck_assert_uint_eq(store_mismatches(store), 1);
}
END_TEST

START_TEST(a_script_has_the_rights_of_its_user)
{
    session.user = (struct exec_user){.id = 7, .is_restricted = true};
    struct test_request *refused = submit(INCR);
    session.user = (struct exec_user){.id = 7};
    struct test_request *allowed = submit(INCR);
    turn();
    fake_commit(ex);
    assert_reply(refused, "-ERR no right");
    assert_reply(allowed, ":1");
    ck_assert_uint_eq(asked_user, 7);
}
END_TEST

/* It is ended after its time, and the scripts behind it run again without what it did. */
START_TEST(an_endless_script_is_cut_out)
{
    struct test_request *first = submit(INCR), *endless = submit(ENDLESS);
    struct test_request *set = submit("SET m 1"), *second = submit(INCR);
    unsigned turns = 0;
    turn();
    ck_assert(executor_uses_store(ex));
    const struct iovec get[] = {{"GET", 3}, {"n", 1}};
    ck_assert(executor_read_local(ex, &other, store_command_find("GET", 3), get, 2, NULL)); /* reads go on */
    while (fake.n == 0) {
        turn();
        ck_assert_uint_lt(++turns, 100000);
    }
    fake_commit(ex);
    assert_reply(first, ":1");
    assert_reply(endless, "-ERR the script took longer");
    ck_assert_uint_eq(set->ended, 0);
    commit_next();
    assert_reply(set, "+OK");
    ck_assert_uint_eq(second->ended, 0);
    commit_next();
    assert_reply(second, ":2");
}
END_TEST

/* What is cut out of a batch is older than what the session has written since. */
START_TEST(a_read_stays_behind_the_newest_write)
{
    (void)submit(ENDLESS);
    (void)submit(INCR);
    turn();
    struct test_request *set = submit("SET n 9");
    while (fake.n == 0) {
        turn();
    }
    struct test_request *get = submit("GET n");
    fake_commit(ex);
    turn();
    fake_confirm(REPLICA_OK);
    ck_assert_uint_eq(get->ended, 0);
    while (set->ended == 0) {
        commit_next();
    }
    turn();
    assert_reply(set, "+OK");
    assert_reply(get, "$1\r\n9");
    ck_assert_uint_lt(set->ended, get->ended);
}
END_TEST

/* In each loop iteration an entry is applied, whose replies go out before the next turns. */
START_TEST(a_stream_of_cheap_writes_does_not_stop_the_turns)
{
    struct test_request *last = NULL;
    other.user = (struct exec_user){.id = 3, .mark = 1};
    (void)submit_of(&other, request_new(), "SET m 1");
    for (unsigned i = 0; i < 4; i++) {
        last = submit(INCR);
    }
    turn();
    for (unsigned i = 0; i < 11; i++) {
        while (fake.first < fake.n) {
            fake_commit(ex);
        }
        (void)submit_of(&other, request_new(), "SET m 1");
        turn();
    }
    assert_reply(last, ":4");
}
END_TEST

/* Lua ends the recursion, not the end of the stack. */
START_TEST(nested_calls_have_room)
{
    struct test_request *nested = submit("EVAL local--[[]]function--[[]]f(s)return(s:gsub('x',f))end--[[]]"
                                         "return(pcall(f,'x')) 0");
    commit_next();
    assert_reply(nested, "$-1");
}
END_TEST

START_TEST(a_script_can_be_killed)
{
    struct test_request *endless = submit(ENDLESS);
    turn();
    struct test_request *kill = submit_of(&other, request_new(), "SCRIPT KILL");
    turn();
    assert_reply(kill, "+OK");
    while (fake.n == 0) {
        turn();
    }
    fake_commit(ex);
    assert_reply(endless, "-ERR Script killed by user");
    struct test_request *again = submit_of(&other, request_new(), "SCRIPT KILL");
    turn();
    assert_reply(again, "-NOTBUSY");
}
END_TEST

/* Nothing was proposed: the next leader executes everything. */
START_TEST(the_next_leader_runs_the_scripts)
{
    (void)submit(INCR);
    (void)submit(ENDLESS);
    (void)submit("SET m 1");
    turn();
    ck_assert(executor_uses_store(ex));
    set_leader(2, 6);
    ck_assert(!executor_uses_store(ex));
    turn();
    ck_assert_uint_eq(fake.n, 0);
    assert_sent(0, 2, INCR " | " ENDLESS " | SET m 1");
}
END_TEST

START_TEST(an_entry_that_was_not_taken_is_proposed_again)
{
    struct test_request *script = submit(INCR);
    fake.propose = REPLICA_BUSY;
    turn();
    turn();
    fake.propose = REPLICA_OK;
    commit_next();
    assert_reply(script, ":1");
}
END_TEST

/* Its effects take three entries. */
#define LARGE "EVAL redis.call('SET','a',('x'):rep(150000))return(redis.call('INCR','n')) 0"

START_TEST(large_effects_span_entries_and_apply_at_once)
{
    struct test_request *script = submit(LARGE), *next = submit(INCR);
    turn();
    ck_assert_uint_eq(fake.n, 3);
    for (unsigned i = 0; i < 3; i++) {
        ck_assert_uint_le(fake.log[i].len, 65536);
        ck_assert_uint_eq(store_revision(store), 0);
        ck_assert_uint_eq(script->ended, 0);
        fake_commit(ex);
    }
    assert_reply(script, ":1");
    ck_assert_uint_eq(store_keys(store), 2);
    commit_next();
    assert_reply(next, ":2");
}
END_TEST

/* None of them has forwarded anything. Below level 8 some may not know the frame. */
START_TEST(all_members_learn_of_a_long_script)
{
    fake.n_servers = 3;
    fake.feature_level = (uint32_t)_i;
    (void)submit(ENDLESS);
    turn();
    turn();
    ck_assert_uint_eq(n_frames, _i < 8 ? 0 : 2);
    for (unsigned i = 0; i < n_frames; i++) {
        ck_assert_uint_eq(frames[i].peer, i + 2);
        struct wire_reader reader;
        ck_assert(wire_reader_init(&reader, frames[i].bytes, frames[i].len));
        ck_assert_int_eq(reader.type, WIRE_SCRIPT);
    }
    fake.n_servers = 0;
    while (fake.n == 0) {
        turn();
    }
    fake_commit(ex);
}
END_TEST

START_TEST(below_level_8_large_effects_are_refused)
{
    fake.feature_level = 7;
    struct test_request *script = submit(LARGE);
    commit_next();
    assert_reply(script, "-ERR the effects of the script are larger than max-entry-size");
    ck_assert_uint_eq(store_keys(store), 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("exec_scripts");
    TCase *tcase = tcase_create("all");

    tcase_add_checked_fixture(tcase, setup_scripts, teardown);
    tcase_add_test(tcase, a_script_sees_what_is_before_it);
    tcase_add_test(tcase, the_log_gets_the_effects);
    tcase_add_loop_test(tcase, a_mismatch_gives_unknown, 9, 11);
    tcase_add_test(tcase, a_script_has_the_rights_of_its_user);
    tcase_add_test(tcase, an_endless_script_is_cut_out);
    tcase_add_test(tcase, a_read_stays_behind_the_newest_write);
    tcase_add_test(tcase, a_stream_of_cheap_writes_does_not_stop_the_turns);
    tcase_add_test(tcase, nested_calls_have_room);
    tcase_add_test(tcase, a_script_can_be_killed);
    tcase_add_test(tcase, the_next_leader_runs_the_scripts);
    tcase_add_test(tcase, an_entry_that_was_not_taken_is_proposed_again);
    tcase_add_test(tcase, large_effects_span_entries_and_apply_at_once);
    tcase_add_loop_test(tcase, all_members_learn_of_a_long_script, 7, 9);
    tcase_add_test(tcase, below_level_8_large_effects_are_refused);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
