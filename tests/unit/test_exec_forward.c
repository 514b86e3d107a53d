/* Commands to and from other nodes, and their replies, in every order in which frames may come or be lost. */
#include <malloc.h>

#include "base/levels.h"
#include "cmd/lockstepd/util/channels.h"
#include "store/reply_record.h"
#include "tests/unit/executor_log.h"
#include "tests/unit/executor_remote.h"
#include "tests/unit/suite.h"

/* --- Requests ---------------------------------------------------------------------------------------------------- */

START_TEST(what_a_former_leader_declined_goes_to_the_next)
{
    set_leader(2, 6);
    struct test_request *first = submit("SET a 1");
    struct test_request *second = submit("SET a 2");
    turn();
    assert_sent(0, 2, "SET a 1 | SET a 2");
    answer(0, 0, "-TRY\r\n", 1);
    answer(0, 1, "-TRY\r\n", 1);
    struct test_request *third = submit("SET a 3");
    turn();
    ck_assert_uint_eq(n_frames, 1); /* not to that one again, in that term */
    set_leader(3, 7);
    turn();
    assert_sent(1, 3, "SET a 1 | SET a 2 | SET a 3");
    for (unsigned i = 0; i < 3; i++) {
        answer(1, i, "+OK\r\n", 0);
    }
    assert_reply(first, "+OK");
    assert_reply(second, "+OK");
    assert_reply(third, "+OK");
}
END_TEST

START_TEST(what_came_back_goes_before_what_was_held)
{
    set_leader(2, 6);
    (void)submit("SET a 1");
    (void)submit("SET a 2");
    turn();
    set_leader(3, 7);
    (void)submit("SET a 3"); /* held: the first two are with node 2 */
    turn();
    ck_assert_uint_eq(n_frames, 2); /* the second is a fence */
    answer(0, 0, "+OK\r\n", 0);
    answer(0, 1, "-TRY\r\n", 1);
    turn();
    assert_sent(2, 3, "SET a 2 | SET a 3");
}
END_TEST

static void added_cb(void *ctx, const struct executor *executor, const struct store_request *request)
{
    (void)executor;
    *(size_t *)ctx = request->argv[1].iov_len + (size_t)((const char *)request->argv[1].iov_base)[0];
}

/* The memory of the request goes back to the system at once, so that nothing can read it any more. */
START_TEST(who_hears_of_a_request_that_was_held_can_read_it)
{
    static char value[32768];
    const struct iovec argv[] = {{"SET", 3}, {"k", 1}, {value, sizeof value}};
    size_t heard = 0;

    (void)mallopt(M_MMAP_THRESHOLD, sizeof value); /* AddressSanitizer has no such option, and needs none */
    executor_on_added(ex, added_cb, &heard);
    set_leader(0, 6);
    executor_submit(ex, &session, &request_new()->request, store_command_find("SET", 3), argv, 3);
    turn();
    set_leader(1, 7);
    turn();
    ck_assert_uint_eq(heard, 1 + 'k');
}
END_TEST

/* assert_sent reads either form, and checks which one it has to be. */
START_TEST(requests_travel_in_a_form_that_every_node_reads)
{
    set_leader(2, 6);
    fake.feature_level = 1;
    (void)submit("SET a 1");
    turn();
    assert_sent(0, 2, "SET a 1");
    fake.feature_level = 2;
    (void)submit("SET a 2");
    turn();
    assert_sent(1, 2, "SET a 2");
}
END_TEST

/* The same node sends the frame, and gets it as the leader. */
static void forward_script(uint8_t frame[512])
{
    fake.feature_level = LEVEL_REQUEST_IDS - 1;
    set_leader(2, 6);
    session.user = (struct exec_user){.id = 7, .mark = 5, .is_restricted = true};
    (void)submit("EVAL return(redis.call('INCR',KEYS[1])) 1 n");
    turn();
    ck_assert_uint_eq(n_frames, 1);
    ck_assert_uint_eq(frames[0].bytes[16 + 21], WIRE_USER_RECORD);
    const size_t len = 16 + 24 + ((number_at(frames[0].bytes + 32, 4) + 7) & ~UINT64_C(7));
    ck_assert_uint_le(len, 512);
    memcpy(frame, frames[0].bytes, len);
    set_leader(1, 6);
    ck_assert(executor_receive(ex, 2, frame, len));
    turn();
}

/* The leader may get a change of the user later than the node that has the client. */
START_TEST(a_script_waits_for_the_rules_of_its_user)
{
    uint8_t frame[512];
    user_rules = EXECUTOR_RULES_UNSURE;
    forward_script(frame);
    ck_assert_uint_eq(asked_mark, 5);
    ck_assert_uint_eq(asked_user + fake.n, 0);
    user_rules = _i == 1 ? EXECUTOR_RULES_UNSURE : EXECUTOR_RULES_NEWER;
    mem_env_advance(mem, _i == 1 ? (TIMEOUT_MS + 1) * 1000 : 2000);
    turn();
    if (_i == 0) {
        ck_assert_uint_eq(asked_user, 7);
    } else {
        ck_assert_uint_eq(asked_user + fake.n, 0);
        ck_assert_uint_eq(reply_flags(1), 0);
        ck_assert_int_eq(memcmp(frames[1].bytes + 40, "-TRYAGAIN the leader does not have", 34), 0);
    }
}
END_TEST

START_TEST(a_forwarded_script_has_the_rights_of_its_user)
{
    uint8_t frame[512];
    forward_script(frame);
    ck_assert_uint_eq(asked_user, 7);
    frame[32] = 7; /* a record with a user has more bytes */
    ck_assert(!executor_receive(ex, 2, frame, 16 + 24 + 8));
}
END_TEST

START_TEST(a_former_leader_says_what_it_never_proposed)
{
    fake.propose = REPLICA_BUSY;
    forwarded(5, 100, "SET a 1");
    turn();
    ck_assert_uint_eq(n_frames, 0);
    fake_lose_leadership(ex, 3, 6);
    turn();
    ck_assert_uint_eq(n_frames, 1);
    ck_assert_uint_eq(frames[0].peer, 2);
    ck_assert_uint_eq(reply_flags(0), 1);
    forwarded(5, 101, "SET a 2"); /* sent before node 2 knew */
    turn();
    ck_assert_uint_eq(reply_flags(1), 1);
}
END_TEST

START_TEST(a_proposed_forward_is_never_declined)
{
    forwarded(5, 100, "SET a 1");
    turn();
    ck_assert_uint_eq(fake.n, 1);
    fake_lose_leadership(ex, 3, 6);
    turn();
    ck_assert_uint_eq(reply_flags(0), 0);
    ck_assert_ptr_nonnull(memmem(frames[0].bytes, frames[0].len, "-UNKNOWN", 8));
}
END_TEST

/* The other node may have sent it to an earlier leader before. */
START_TEST(a_forward_that_waited_for_long_is_not_executed)
{
    fake.propose = REPLICA_BUSY;
    forwarded(5, 100, "IDMP p 1 EX 10 INCR n");
    turn();
    mem_env_advance(mem, 6000000);
    fake.propose = REPLICA_OK;
    turn();
    fake_commit(ex);
    turn();
    ck_assert_uint_eq(store_keys(store), 0);
    ck_assert_ptr_nonnull(memmem(frames[n_frames - 1].bytes, frames[n_frames - 1].len, "-UNKNOWN", 8));
}
END_TEST

/* Replaced nodes come back under fresh ids, so one process sees more of them than a cluster may have. */
START_TEST(any_number_of_nodes_one_after_another_is_answered)
{
    for (uint64_t peer = 2; peer < 2 + 4 * (uint64_t)REPLICA_SERVERS_MAX; peer++) {
        fake.refused = true; /* a read that is answered at once */
        forwarded_by(peer, 5, 100, "GET a");
        turn();
        ck_assert_uint_eq(n_frames, 1);
        ck_assert_uint_eq(frames[0].peer, peer);
        n_frames = 0;
    }
}
END_TEST

/* Nobody is told that nothing was executed when it was. */
START_TEST(a_reply_too_large_to_relay_leaves_a_write_open)
{
    const struct iovec get[] = {{"GET", 3}, {"a", 1}}, del[] = {{"DEL", 3}, {"b", 1}};
    struct store_queued commands[11];

    fill_key_a(8u << 20);
    for (unsigned i = 0; i < 11; i++) {
        commands[i] = (struct store_queued){i == 0 ? del : get, 2, 0};
    }
    forwarded_request(2, 5, 100, &(struct store_request){.commands = commands, .n_commands = 11});
    turn();
    fake_commit(ex);
    turn();
    ck_assert_uint_eq(n_frames, 1);
    ck_assert_ptr_nonnull(memmem(frames[0].bytes, frames[0].len, "-UNKNOWN", 8));
}
END_TEST

/* The reply may wait behind the frame. */
START_TEST(a_large_frame_from_the_leader_keeps_requests_alive)
{
    fake.feature_level = LEVEL_REQUEST_IDS - 1;
    set_leader(2, 6);
    struct test_request *request = submit("SET a 1");
    turn();
    for (unsigned i = 0; i < 12; i++) {
        executor_frame_arriving(ex, 2);
        mem_env_advance(mem, FORWARD_TIMEOUT_MS * 250);
        turn();
    }
    ck_assert_uint_eq(request->ended, 0);
    mem_env_advance(mem, 2 * FORWARD_TIMEOUT_MS * 1000);
    turn();
    assert_reply(request, "-UNKNOWN");
}
END_TEST

START_TEST(the_leader_says_that_a_large_frame_is_on_its_way)
{
    executor_frame_arriving(ex, 2);
    ck_assert_uint_eq(n_frames, 1);
    ck_assert_uint_eq(frames[0].peer, 2);
    ck_assert_uint_eq(frames[0].bytes[2], WIRE_BUSY);
}
END_TEST

START_TEST(a_refusal_of_its_own_is_the_client_s)
{
    fake.propose = REPLICA_NO_SPACE;
    forwarded(5, 100, "SET a 1");
    turn();
    ck_assert_uint_eq(reply_flags(0), 0);
    ck_assert_ptr_nonnull(memmem(frames[0].bytes, frames[0].len, "-NOSPACE", 8));
}
END_TEST

START_TEST(a_link_with_too_much_to_send_ends_the_sent_before_the_unsent)
{
    fake.feature_level = LEVEL_REQUEST_IDS - 1;
    set_leader(2, 6);
    struct test_request *first = submit("SET a 1");
    turn();
    struct test_request *second = submit("SET a 2");
    link_up = false;
    executor_peer_state(ex, 2, false);
    turn();
    assert_reply(first, "-UNKNOWN");
    mem_env_advance(mem, TIMEOUT_MS * 1000);
    turn();
    turn();
    assert_reply(second, "-TRYAGAIN");
    ck_assert_uint_lt(first->ended, second->ended);
}
END_TEST

/* A link refuses frames as soon as it closes, and reports that later in the loop iteration. */
START_TEST(what_a_closing_link_did_not_take_waits_for_the_next_leader)
{
    set_leader(2, 6);
    struct test_request *set = submit("SET a 1");
    link_up = false;
    turn();
    fake.unlinked = true;
    executor_peer_state(ex, 2, false);
    turn();
    mem_env_advance(mem, 2 * TIMEOUT_MS * 1000);
    turn();
    ck_assert_uint_eq(set->ended, 0);
    link_up = true;
    fake.unlinked = false;
    set_leader(3, 7);
    turn();
    assert_sent(n_frames - 1, 3, "SET a 1");
}
END_TEST

/* The leader's process has ended. The replica still takes it for the leader, until the next election. */
START_TEST(what_a_lost_link_did_not_take_waits_for_the_next_leader)
{
    fake.feature_level = LEVEL_REQUEST_IDS - 1;
    set_leader(2, 6);
    struct test_request *first = submit("SET a 1");
    turn();
    struct test_request *second = submit("SET a 2");
    link_up = false;
    fake.unlinked = true;
    executor_peer_state(ex, 2, false);
    turn();
    assert_reply(first, "-UNKNOWN");
    struct test_request *third = submit("GET a");
    turn();
    mem_env_advance(mem, 2 * TIMEOUT_MS * 1000);
    turn();
    ck_assert_uint_eq(second->ended + third->ended, 0);
    link_up = true;
    fake.unlinked = false;
    set_leader(3, 7);
    turn();
    assert_sent(n_frames - 1, 3, "SET a 2 | GET a");
}
END_TEST

START_TEST(commands_go_on_when_the_link_to_the_leader_is_back)
{
    set_leader(2, 6);
    fake.unlinked = true;
    executor_peer_state(ex, 2, false);
    (void)submit("GET a");
    turn();
    ck_assert_uint_eq(n_frames, 0);
    fake.unlinked = false;
    executor_peer_state(ex, 2, true);
    turn();
    assert_sent(n_frames - 1, 2, "GET a");
}
END_TEST

/* --- Replies ----------------------------------------------------------------------------------------------------- */

START_TEST(a_reply_to_a_later_request_waits_for_the_earlier)
{
    fake.feature_level = LEVEL_REQUEST_IDS - 1;
    set_leader(2, 6);
    struct test_request *write = submit("SET a 1");
    struct test_request *read = submit("GET a");
    struct test_request *last = submit("SET a 2");
    turn();
    answer(0, 2, "+OK\r\n", 0);
    executor_peer_state(ex, 2, false);
    turn();
    assert_reply(write, "-UNKNOWN");
    assert_reply(read, "-TRYAGAIN");
    assert_reply(last, "+OK");
    ck_assert_uint_eq(write->ended, 1);
    ck_assert_uint_eq(read->ended, 2);
    answer(0, 0, "+OK\r\n", 0); /* too late */
    ck_assert_uint_eq(write->out.len,
                      strlen("-UNKNOWN the outcome is not known: the command may have been executed\r\n"));
}
END_TEST

START_TEST(what_was_declined_ends_before_what_is_lost)
{
    fake.feature_level = LEVEL_REQUEST_IDS - 1;
    set_leader(2, 6);
    struct test_request *first = submit("SET a 1");
    struct test_request *second = submit("SET a 2");
    turn();
    answer(0, 0, "-TRY\r\n", 1);
    executor_peer_state(ex, 2, false);
    turn();
    assert_reply(first, "-TRYAGAIN");
    assert_reply(second, "-UNKNOWN");
    ck_assert_uint_lt(first->ended, second->ended);
}
END_TEST

START_TEST(a_reply_to_what_was_not_sent_is_malformed)
{
    uint8_t bytes[16 + 24] = {EXECUTOR_CHANNEL, 1, 2, 0, 1};
    uint64_t numbers[REQUESTS_MAX] = {0};
    char text[64];
    set_leader(2, 6);
    struct test_request *first = submit("SET a 1");
    turn();
    struct test_request *second = submit("SET a 2");
    ck_assert_uint_eq(frame_commands(0, text, sizeof text, numbers), 1);
    numbers[0]++;
    memcpy(bytes + 16, numbers, 8);
    ck_assert(!executor_receive(ex, 2, bytes, sizeof bytes));
    answer(0, 0, "+OK\r\n", 0);
    assert_reply(first, "+OK");
    ck_assert_uint_eq(second->ended, 0);
}
END_TEST

/* --- Replies that the other side reads ---------------------------------------------------------------------------- */

#define NOT_RENDERED 2u /* flag of a reply: it is recorded */

static struct test_request *submit_to_read(const char *command)
{
    struct test_request *t = request_new();
    t->request.reads_reply = true;
    return submit_request(t, command);
}

START_TEST(a_recorded_reply_is_given_to_the_sink)
{
    set_leader(2, 6);
    struct test_request *first = submit_to_read("GET a");
    struct test_request *second = submit("GET a");
    turn();
    ck_assert_uint_eq(frames[0].bytes[40 + 22], 1); /* flags of the first request: asked for */
    answer(0, 0, "\x06", NOT_RENDERED);
    answer(0, 1, "+x\r\n", 0);
    assert_reply(first, "$-1\r\n");
    assert_reply(second, "+x\r\n");
}
END_TEST

/* A node of feature level 1 renders every reply. */
START_TEST(a_rendered_reply_is_read_too)
{
    set_leader(2, 6);
    struct test_request *read = submit_to_read("GET a");
    struct test_request *bad_read = submit_to_read("GET a");
    struct test_request *bad_write = submit_to_read("DEL a");
    turn();
    answer(0, 0, "$1\r\nx\r\n", 0);
    answer(0, 1, "$x\r\n", 0);
    answer(0, 2, ":1", 0);
    assert_reply(read, "$1\r\nx\r\n");
    assert_reply(bad_read, "-TRYAGAIN");
    assert_reply(bad_write, "-UNKNOWN");
}
END_TEST

static bool receive_recorded(unsigned frame, const char *reply)
{
    uint8_t bytes[16 + 24 + 8] = {EXECUTOR_CHANNEL, 1, 2, 0, 1};
    const uint32_t len = (uint32_t)strlen(reply), flags = NOT_RENDERED;
    memcpy(bytes + 16, frames[frame].bytes + 40, 8);
    memcpy(bytes + 32, &len, 4);
    memcpy(bytes + 36, &flags, 4);
    memcpy(bytes + 40, reply, len);
    return executor_receive(ex, frames[frame].peer, bytes, sizeof bytes);
}

START_TEST(a_bad_recorded_reply_is_malformed)
{
    set_leader(2, 6);
    struct test_request *t = submit_to_read("GET a");
    turn();
    ck_assert(!receive_recorded(0, "\x06\x06"));
    ck_assert_uint_eq(t->ended, 0);
    ck_assert(receive_recorded(0, "\x06"));
    struct test_request *rendered = submit("GET a");
    turn();
    ck_assert(!receive_recorded(1, "\x06")); /* not asked for */
    ck_assert_uint_eq(rendered->ended, 0);
}
END_TEST

START_TEST(the_leader_records_if_asked)
{
    fake.refused = true; /* reads are answered at once */
    ask_for_record = true;
    forwarded(5, 100, "GET a");
    ask_for_record = false;
    turn();
    ck_assert_uint_eq(reply_flags(0), NOT_RENDERED);
    const uint32_t len = (uint32_t)number_at(frames[0].bytes + 32, 4);
    ck_assert(reply_check(frames[0].bytes + 40, len));
    ck_assert_uint_eq(frames[0].bytes[40], REPLY_ERROR);
}
END_TEST

static void store_large_value(const char *offset)
{
    const struct iovec argv[] = {{"SETRANGE", 8}, {"big", 3}, {(void *)(uintptr_t)offset, strlen(offset)}, {"x", 1}};
    struct store_batch batch;
    void *data;
    size_t len;

    store_batch_init(&batch, 4096);
    ck_assert_int_eq(store_batch_add(&batch, argv, 4), STORE_OK);
    ck_assert_int_eq(store_batch_seal(&batch, 1, STORE_LEVEL_MAX, &data, &len), STORE_OK);
    store_apply(store, data, len, NULL);
    free(data);
    mem_env_step(mem, 1000);
}

/* Reading a large value takes several turns. Replies to other sessions don't wait for it. */
START_TEST(a_long_reply_lets_others_pass)
{
    store_large_value("30000000");
    forwarded(5, 100, "GET big");
    turn();
    fake_confirm(REPLICA_OK);
    ck_assert(executor_uses_store(ex));
    executor_drain(ex);
    remote_session = 10;
    forwarded(5, 101, "GET a"); /* refused at once */
    remote_session = 9;
    turn();
    ck_assert_uint_eq(reply_number(0), 101);
    for (unsigned i = 0; i < 100; i++) {
        turn();
    }
    ck_assert_uint_eq(n_frames, 2);
    ck_assert_uint_eq(reply_number(1), 100);
    ck_assert_uint_eq(number_at(frames[1].bytes + 32, 4), sizeof "$30000001\r\n\r\n" - 1 + 30000001);
    ck_assert_int_eq(memcmp(frames[1].bytes + 40, "$30000001\r\n", 11), 0);
}
END_TEST

/* With 100,000 members. */
static void store_large_set(void)
{
    static char members[20000][8];
    static struct iovec argv[20002] = {{"SADD", 4}, {"s", 1}};

    for (unsigned round = 0; round < 5; round++) {
        struct store_batch batch;
        void *data;
        size_t len;
        for (unsigned i = 0; i < 20000; i++) {
            const int n = snprintf(members[i], sizeof members[i], "%u", 20000 * round + i);
            argv[2 + i] = (struct iovec){members[i], (size_t)n};
        }
        store_batch_init(&batch, 1 << 20);
        ck_assert_int_eq(store_batch_add(&batch, argv, 20002), STORE_OK);
        ck_assert_int_eq(store_batch_seal(&batch, 1, STORE_LEVEL_MAX, &data, &len), STORE_OK);
        store_batch_fini(&batch);
        store_apply(store, data, len, NULL);
        free(data);
    }
    mem_env_step(mem, 1000);
}

/* The number of elements is written at the end, before them. */
START_TEST(a_long_array_keeps_its_head_behind_other_replies)
{
    store_large_set();
    forwarded(5, 100, "EXISTS s");
    forwarded(5, 101, "SDIFF s t");
    turn();
    fake_confirm(REPLICA_OK);
    ck_assert(executor_uses_store(ex));
    while (executor_uses_store(ex)) {
        turn();
    }
    turn();
    ck_assert_uint_eq(n_frames, 2);
    ck_assert_uint_eq(reply_number(1), 101);
    ck_assert_int_eq(memcmp(frames[1].bytes + 40, "*100000\r\n$", 10), 0);
}
END_TEST

/* It is cut off while it is given, and gives way to an error. */
START_TEST(a_reply_that_no_frame_holds_is_an_error)
{
    store_large_value("100000000");
    for (unsigned i = 0; i < 2; i++) {
        ask_for_record = i == 1;
        forwarded(5, 100 + i, "GET big");
        turn();
        fake_confirm(REPLICA_OK);
        ck_assert(executor_uses_store(ex));
        for (unsigned k = 0; k < 100; k++) {
            turn();
        }
        ck_assert_uint_eq(n_frames, i + 1);
        ck_assert_uint_lt(frames[i].len, 200);
        const char *text = (const char *)frames[i].bytes + 40 + (i == 1 ? 5 : 1);
        ck_assert_int_eq(memcmp(text, "ERR the reply is too large", 26), 0);
    }
    ask_for_record = false;
}
END_TEST

/* The link is up and its queue is full: what could not be sent is made known once there is room. */
START_TEST(dropped_replies_are_told)
{
    fake.refused = true; /* reads are answered at once */
    forwarded(5, 100, "GET a");
    link_up = false;
    turn();
    forwarded(5, 101, "GET a");
    link_up = true;
    turn();
    ck_assert_uint_eq(n_frames, 2);
    ck_assert_uint_eq(frames[0].bytes[2], 3);
    ck_assert_uint_eq(frames[1].bytes[2], 2);
    turn();
    ck_assert_uint_eq(n_frames, 2);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("exec_forward");
    TCase *tcase = tcase_create("all");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, what_a_former_leader_declined_goes_to_the_next);
    tcase_add_test(tcase, what_came_back_goes_before_what_was_held);
    tcase_add_test(tcase, who_hears_of_a_request_that_was_held_can_read_it);
    tcase_add_test(tcase, requests_travel_in_a_form_that_every_node_reads);
    tcase_add_loop_test(tcase, a_script_waits_for_the_rules_of_its_user, 0, 2);
    tcase_add_test(tcase, a_forwarded_script_has_the_rights_of_its_user);
    tcase_add_test(tcase, a_former_leader_says_what_it_never_proposed);
    tcase_add_test(tcase, a_proposed_forward_is_never_declined);
    tcase_add_test(tcase, a_forward_that_waited_for_long_is_not_executed);
    tcase_add_test(tcase, any_number_of_nodes_one_after_another_is_answered);
    tcase_add_test(tcase, a_reply_too_large_to_relay_leaves_a_write_open);
    tcase_add_test(tcase, a_large_frame_from_the_leader_keeps_requests_alive);
    tcase_add_test(tcase, the_leader_says_that_a_large_frame_is_on_its_way);
    tcase_add_test(tcase, a_refusal_of_its_own_is_the_client_s);
    tcase_add_test(tcase, a_link_with_too_much_to_send_ends_the_sent_before_the_unsent);
    tcase_add_test(tcase, what_a_lost_link_did_not_take_waits_for_the_next_leader);
    tcase_add_test(tcase, what_a_closing_link_did_not_take_waits_for_the_next_leader);
    tcase_add_test(tcase, commands_go_on_when_the_link_to_the_leader_is_back);
    tcase_add_test(tcase, a_reply_to_a_later_request_waits_for_the_earlier);
    tcase_add_test(tcase, what_was_declined_ends_before_what_is_lost);
    tcase_add_test(tcase, a_reply_to_what_was_not_sent_is_malformed);
    tcase_add_test(tcase, a_recorded_reply_is_given_to_the_sink);
    tcase_add_test(tcase, a_rendered_reply_is_read_too);
    tcase_add_test(tcase, a_bad_recorded_reply_is_malformed);
    tcase_add_test(tcase, the_leader_records_if_asked);
    tcase_add_test(tcase, a_long_reply_lets_others_pass);
    tcase_add_test(tcase, a_long_array_keeps_its_head_behind_other_replies);
    tcase_add_test(tcase, a_reply_that_no_frame_holds_is_an_error);
    tcase_add_test(tcase, dropped_replies_are_told);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
