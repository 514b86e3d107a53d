/* Requests in a cluster with several shards: on slots that are open, that move, or that another shard has. */
#include <inttypes.h>

#include "base/levels.h"
#include "cmd/lockstepd/util/channels.h"
#include "store/command.h"
#include "store/prepared.h"
#include "store/reply_record.h"
#include "store/settings.h"
#include "store/slots.h"
#include "tests/unit/executor_log.h"
#include "tests/unit/suite.h"

#define LATER "2000000" /* cluster time: the fake replica's stands at 1000000 */
/* The keys `a` and `b` have these slots. That of `a` is the one that moves. */
#define SLOT_A 15495u
#define SLOT_B 3300u
#define MOVED_A "-MOVED 15495 other:7"

static bool knows_owner;
static uint64_t epoch; /* of the move */

static bool find_shard_cb(struct exec_session *s, unsigned slot, char error[EXEC_MOVED_BYTES])
{
    (void)s;
    (void)snprintf(error, EXEC_MOVED_BYTES, "MOVED %u other:7", slot);
    return knows_owner;
}

static const struct exec_owner owner = {.find_shard = find_shard_cb};

/* `lockstep.slots STEP EPOCH REST`. Borrowed until the next call. */
static const char *step(const char *name, const char *rest)
{
    static char line[128];

    (void)snprintf(line, sizeof line, "lockstep.slots %s %" PRIu64 " %s", name, epoch, rest);
    return line;
}

static void called_cb(void *ctx, const struct reply_element *reply)
{
    (void)ctx;
    ck_assert_int_ne(reply->kind, REPLY_ERROR);
}

static void call(const char *command)
{
    struct iovec argv[8];
    char line[128];

    (void)snprintf(line, sizeof line, "%s", command);
    const unsigned argc = split(line, argv);
    ck_assert(executor_call(ex, argv, argc, called_cb, NULL));
}

static void pass_ms(uint64_t ms)
{
    mem_env_advance(mem, ms * 1000);
    turn();
}

static void freeze(void)
{
    apply(step("freeze", LATER));
    ck_assert_int_eq(store_slot_state(store, SLOT_A), STORE_SLOT_FROZEN);
}

static void give(void)
{
    apply(step("give", ""));
    ck_assert_int_eq(store_slot_state(store, SLOT_A), STORE_SLOT_AWAY);
}

static void begin_source(void)
{
    setup();
    session.owner = &owner;
    knows_owner = true;
    apply("lockstep.slots first");
    apply("lockstep.slots begin 1 15495");
    epoch = store_move(store)->epoch;
}

static char ready[64]; /* the command, with the source's checksum */

static void begin_target(void)
{
    begin_source();
    freeze();
    (void)snprintf(ready, sizeof ready, "lockstep.slots ready 0 9 0 %" PRIu64, store_move(store)->checksum);
    teardown();
    setup();
    session.owner = &owner;
    apply("lockstep.slots join 1");
    apply("lockstep.slots expect 0 9 15495 0 0");
    ck_assert_int_eq(store_slot_state(store, SLOT_A), STORE_SLOT_ARRIVING);
}

/* --- The source leads --------------------------------------------------------------------------------------------- */

START_TEST(a_shard_with_all_keys_answers_for_the_cluster)
{
    session.wants_all_shards = true;
    fake.local = true;
    ck_assert(!read_local("DBSIZE"));
    apply(step("abort", ""));
    apply(step("finish", ""));
    ck_assert(read_local("DBSIZE"));
}
END_TEST

START_TEST(keys_of_several_slots_are_refused)
{
    struct test_request *both = submit("MSET a 1 b 2"), *read = submit("MGET a b");
    struct test_request *tagged = submit("MSET {b}1 1 {b}2 2");

    turn();
    fake_commit(ex);
    assert_reply(both, "-CROSSSLOT Keys in request");
    assert_reply(read, "-CROSSSLOT Keys in request");
    assert_reply(tagged, "+OK");
    fake.local = true;
    ck_assert(!read_local("MGET a b"));
}
END_TEST

START_TEST(requests_wait_for_a_frozen_slot_through_two_elections)
{
    freeze();
    struct test_request *set = submit("SET a 1"), *behind = submit("SET b 1");
    turn();
    pass_ms(TIMEOUT_MS);
    pass_ms(2 * FORWARD_TIMEOUT_MS);
    ck_assert_uint_eq(set->ended + behind->ended + fake.n, 0);
    apply(step("abort", ""));
    turn();
    fake_commit(ex);
    assert_reply(set, "+OK");
    assert_reply(behind, "+OK");
}
END_TEST

START_TEST(requests_wait_as_long_for_the_first_slots)
{
    teardown();
    setup();
    call("lockstep.slots first");
    struct test_request *set = submit("SET a 1");
    turn();
    pass_ms(TIMEOUT_MS);
    pass_ms(2 * FORWARD_TIMEOUT_MS);
    ck_assert_uint_eq(set->ended, 0);
    fake_commit(ex);
    turn();
    fake_commit(ex);
    assert_reply(set, "+OK");
}
END_TEST

/* Its node took the cluster for one shard, and would confirm the change without asking the others. */
START_TEST(a_change_for_all_shards_is_not_made_in_one)
{
    static const char *const lines[] = {STORE_USERS_COMMAND " ann 0 on",
                                        STORE_SETTINGS_COMMAND " always name text value", "FUNCTION FLUSH"};

    teardown();
    setup();
    call("lockstep.slots first");
    struct test_request *change = submit(lines[_i]);
    turn();
    fake_commit(ex);
    turn();
    assert_reply(change, "-TRYAGAIN");
}
END_TEST

START_TEST(requests_do_not_wait_for_ever)
{
    freeze();
    struct test_request *set = submit("SET a 1");
    turn();
    pass_ms(TIMEOUT_MS);
    pass_ms(3 * FORWARD_TIMEOUT_MS);
    assert_reply(set, "-TRYAGAIN the slot of the keys is being moved");
}
END_TEST

START_TEST(a_slot_that_was_given_is_redirected_once_its_owner_is_known)
{
    freeze();
    struct test_request *set = submit("SET a 1"), *behind = submit("SET b 1");
    knows_owner = false;
    give();
    turn();
    ck_assert_uint_eq(set->ended, 0);
    knows_owner = true;
    executor_follow_shards(ex, NULL);
    turn();
    fake_commit(ex);
    assert_reply(set, MOVED_A);
    assert_reply(behind, "+OK");
}
END_TEST

START_TEST(nothing_follows_a_declined_request_until_the_owner_says_so)
{
    session.declines_later = fake.local = true;
    freeze();
    give();
    struct test_request *before = submit("SET b 1"), *set = submit("SET a 1"), *behind = submit("SET b 2");
    turn();
    ck_assert(!session.has_declined); /* the first one might still come back */
    fake_commit(ex);
    turn();
    assert_reply(before, "+OK");
    assert_reply(set, "-TRYAGAIN the slot");
    assert_reply(behind, "-TRYAGAIN the slot");
    ck_assert_int_eq(behind->request.outcome, EXEC_OTHER_SHARD);
    ck_assert(!read_local("GET b"));
    knows_owner = false;
    struct test_request *keyless = submit("DBSIZE");
    turn();
    assert_reply(keyless, "-TRYAGAIN the slot");
    ck_assert_uint_eq(session.declined_slot, 15495);
    session.has_declined = false;
    ck_assert(read_local("GET b"));
}
END_TEST

START_TEST(only_changes_of_states_hold_clients)
{
    call("lockstep.slots drop 0 x");
    struct test_request *beside = submit("SET a 1");
    call(step("freeze", LATER));
    struct test_request *behind = submit("SET b 1");
    turn();
    ck_assert_uint_eq(fake.n, 1);
    fake_commit(ex);
    assert_reply(beside, "+OK");
    ck_assert_uint_eq(behind->ended, 0);
    pass_ms(2);
    fake_commit(ex);
    assert_reply(behind, "+OK");
}
END_TEST

START_TEST(a_write_that_finds_its_slot_closed_is_routed_again)
{
    struct test_request *before = submit("SET b 1"), *incr = submit("INCR a"), *read = submit("GET a");
    struct test_request *again = submit("INCR a");

    turn();
    freeze();
    fake_commit(ex);
    turn();
    assert_reply(before, "+OK");
    ck_assert_uint_eq(incr->ended + read->ended + again->ended, 0);
    apply(step("abort", ""));
    pass_ms(2);
    fake_commit(ex);
    assert_reply(incr, ":1");
    assert_reply(read, "$1\r\n1");
    assert_reply(again, ":2");
}
END_TEST

/* The write must not overtake the read, which could then only fail. */
START_TEST(a_read_whose_slot_closes_while_it_is_confirmed_is_redirected)
{
    struct test_request *get = submit("GET a");

    turn();
    freeze();
    give();
    struct test_request *set = submit("SET b 1");
    turn();
    ck_assert_uint_eq(fake.n, 0);
    fake_confirm(REPLICA_OK);
    turn();
    fake_commit(ex);
    assert_reply(get, MOVED_A);
    assert_reply(set, "+OK");
}
END_TEST

static void apply_step(const struct store_batch_op *batch_step)
{
    struct store_batch batch;
    void *data;
    size_t len;

    store_batch_init(&batch, 4096);
    ck_assert_int_eq(store_batch_add_request(&batch, &batch_step->request), STORE_OK);
    ck_assert_int_eq(store_batch_seal(&batch, store_time_ms(store), LEVEL_PREPARED, &data, &len), STORE_OK);
    store_apply(store, data, len, NULL);
    free(data);
    store_batch_fini(&batch);
}

static void lock_a(void)
{
    struct store_prepared batch = {.id.number = 1};
    struct store_batch_op prepare;

    slot_set_add(&batch.locks, SLOT_A);
    make_entry("SET a new", store_time_ms(store), &batch.effects.iov_base, &batch.effects.iov_len);
    store_batch_op_prepare(&prepare, &batch);
    apply_step(&prepare);
    free(batch.effects.iov_base);
}

START_TEST(a_read_whose_slot_is_locked_while_it_is_confirmed_is_not_overtaken)
{
    struct test_request *get = submit("GET a");
    struct store_batch_op finish;

    turn();
    lock_a();
    struct test_request *set = submit("SET b 1");
    turn();
    fake_confirm(REPLICA_OK);
    turn();
    ck_assert_uint_eq(fake.n, 0);
    store_batch_op_finish(&finish, (struct store_batch_id){.number = 2}, (struct store_batch_id){.number = 1});
    apply_step(&finish);
    executor_follow_shards(ex, NULL); /* wakes them, as a participant would */
    turn();
    fake_commit(ex);
    assert_reply(get, "$3\r\nnew");
    assert_reply(set, "+OK");
}
END_TEST

START_TEST(a_full_cache_takes_writes_while_its_keys_are_locked)
{
    apply("SETRANGE a 10000 x");
    lock_a();
    executor_set_maxmemory(ex, store_memory(store), 1000, STORE_ALLKEYS_LRU);
    struct test_request *set = submit("SET b 1");
    turn();
    ck_assert_uint_eq(fake.n, 1);
    fake_commit(ex);
    assert_reply(set, "+OK");
    turn();
    ck_assert_uint_eq(fake.n, 1); /* the new key is not evicted in place of the old one */
}
END_TEST

START_TEST(a_flush_waits_for_a_frozen_move)
{
    freeze();
    struct test_request *flush = submit("FLUSHALL");
    turn();
    ck_assert_uint_eq(fake.n, 0);
    give();
    turn();
    fake_commit(ex);
    assert_reply(flush, "+OK");
}
END_TEST

START_TEST(writers_to_slowed_slots_wait_and_readers_do_not)
{
    struct slot_set slots = {{0}};

    slot_set_add(&slots, SLOT_A);
    executor_slow_slots(ex, &slots);
    fake.local = true;
    ck_assert(read_local("GET a"));
    struct test_request *other = submit("SET b 1"), *slowed = submit("SET a 1");
    turn();
    fake_commit(ex);
    pass_ms(2);
    assert_reply(other, "+OK");
    ck_assert_uint_eq(slowed->ended, 0);
    ck_assert_uint_eq(fake.n, 1);
    executor_slow_slots(ex, NULL);
    pass_ms(2);
    fake_commit(ex);
    assert_reply(slowed, "+OK");
}
END_TEST

START_TEST(writes_weigh_more_than_reads)
{
    static uint32_t load[KEY_SLOTS];

    executor_follow_shards(ex, load);
    fake.local = true;
    ck_assert(read_local("GET a"));
    (void)submit("SET b 1");
    ck_assert_uint_eq(load[SLOT_A], 1);
    ck_assert_uint_gt(load[SLOT_B], 1);
}
END_TEST

/* Node 2 sends "SET a 1" in a frame for term 5. */
static void forwarded(uint64_t digest)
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
    resp_buffer_append(&frame, &digest, sizeof digest);
    wire_request_append(&frame, &wire);
    ck_assert(executor_receive(ex, 2, frame.data, frame.len));
    resp_buffer_fini(&frame);
    free(record);
}

START_TEST(requests_that_were_judged_by_other_slots_are_declined)
{
    const uint64_t digest = store_slots_digest(store);

    forwarded(digest + 1);
    turn();
    ck_assert_uint_eq(number_at(frames[0].bytes + 36, 4), OTHER_PREFIXES);
    call(step("freeze", LATER));
    forwarded(digest);
    turn();
    fake_commit(ex);
    turn();
    ck_assert_uint_eq(n_frames, 2);
    ck_assert_uint_eq(number_at(frames[1].bytes + 36, 4), OTHER_PREFIXES);
    ck_assert_uint_eq(store_keys(store), 0);
}
END_TEST

/* --- The source follows ------------------------------------------------------------------------------------------- */

START_TEST(a_freeze_that_is_on_its_way_stops_reads_under_a_grant)
{
    set_leader(2, 6);
    fake.local = true;
    receive_entry(fake.applied + 1, "lockstep.slots drop 0 x");
    ck_assert(read_local("GET a"));
    receive_entry(fake.applied + 2, step("freeze", LATER));
    ck_assert(!read_local("GET a"));
    struct test_request *get = submit("GET a");
    apply("lockstep.slots drop 0 x");
    freeze();
    turn();
    ck_assert_uint_eq(get->ended, 0);
    give();
    turn();
    assert_reply(get, MOVED_A);
}
END_TEST

START_TEST(session_reads_are_linearizable)
{
    set_leader(2, 6);
    session.mode = EXEC_SESSION;
    ck_assert(!read_local("GET a"));
    session.mode = EXEC_STALE;
    ck_assert(read_local("GET a"));
    freeze();
    ck_assert(!read_local("GET a"));
}
END_TEST

START_TEST(a_write_in_doubt_is_found_in_the_log_before_its_slot_is_judged)
{
    set_leader(2, 6);
    struct test_request *done = submit("INCR a"), *lost = submit("INCR a");
    turn();
    replace_leader(3);
    commit_sent(0, 0);
    freeze();
    give();
    turn();
    assert_reply(done, ":1");
    ck_assert_uint_eq(lost->ended, 0);
    commit_fence(3);
    turn();
    assert_reply(lost, MOVED_A);
}
END_TEST

START_TEST(a_declined_request_waits_for_this_copy_longer_than_an_election_timeout)
{
    set_leader(2, 6);
    struct test_request *set = submit("SET a 1");
    turn();
    answer(0, 0, "-TRY\r\n", OTHER_PREFIXES);
    turn();
    pass_ms(TIMEOUT_MS);
    answer(1, 0, "-TRY\r\n", OTHER_PREFIXES);
    freeze();
    give();
    turn();
    assert_reply(set, MOVED_A);
}
END_TEST

/* --- The target --------------------------------------------------------------------------------------------------- */

START_TEST(a_target_redirects_until_it_is_ready_and_then_holds)
{
    struct test_request *early = submit("SET a 1");

    turn();
    assert_reply(early, MOVED_A);
    apply(ready);
    ck_assert_int_eq(store_slot_state(store, SLOT_A), STORE_SLOT_READY);
    struct test_request *held = submit("SET a 1");
    turn();
    ck_assert_uint_eq(held->ended + fake.n, 0);
    apply("lockstep.slots open 0 9 1 1 1");
    turn();
    fake_commit(ex);
    assert_reply(held, "+OK");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("exec_sharding");
    TCase *source = tcase_create("source"), *target = tcase_create("target");

    tcase_add_checked_fixture(source, begin_source, teardown);
    tcase_add_test(source, a_shard_with_all_keys_answers_for_the_cluster);
    tcase_add_test(source, keys_of_several_slots_are_refused);
    tcase_add_test(source, requests_wait_for_a_frozen_slot_through_two_elections);
    tcase_add_test(source, requests_wait_as_long_for_the_first_slots);
    tcase_add_loop_test(source, a_change_for_all_shards_is_not_made_in_one, 0, 3);
    tcase_add_test(source, requests_do_not_wait_for_ever);
    tcase_add_test(source, a_slot_that_was_given_is_redirected_once_its_owner_is_known);
    tcase_add_test(source, nothing_follows_a_declined_request_until_the_owner_says_so);
    tcase_add_test(source, only_changes_of_states_hold_clients);
    tcase_add_test(source, a_write_that_finds_its_slot_closed_is_routed_again);
    tcase_add_test(source, a_read_whose_slot_closes_while_it_is_confirmed_is_redirected);
    tcase_add_test(source, a_read_whose_slot_is_locked_while_it_is_confirmed_is_not_overtaken);
    tcase_add_test(source, a_full_cache_takes_writes_while_its_keys_are_locked);
    tcase_add_test(source, a_flush_waits_for_a_frozen_move);
    tcase_add_test(source, writers_to_slowed_slots_wait_and_readers_do_not);
    tcase_add_test(source, writes_weigh_more_than_reads);
    tcase_add_test(source, requests_that_were_judged_by_other_slots_are_declined);
    tcase_add_test(source, a_freeze_that_is_on_its_way_stops_reads_under_a_grant);
    tcase_add_test(source, session_reads_are_linearizable);
    tcase_add_test(source, a_write_in_doubt_is_found_in_the_log_before_its_slot_is_judged);
    tcase_add_test(source, a_declined_request_waits_for_this_copy_longer_than_an_election_timeout);
    suite_add_tcase(suite, source);
    tcase_add_checked_fixture(target, begin_target, teardown);
    tcase_add_test(target, a_target_redirects_until_it_is_ready_and_then_holds);
    suite_add_tcase(suite, target);
    return suite_run(suite);
}
