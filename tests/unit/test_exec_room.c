/* Clients and links that take no more: what waits, at which node, and until when. */
#include "cmd/lockstepd/executor/internal.h"
#include "cmd/lockstepd/util/account.h"
#include "cmd/lockstepd/util/channels.h"
#include "tests/unit/executor_remote.h"
#include "tests/unit/suite.h"

#define BIG_BYTES ((size_t)3 << 20)

/* Turns go on until nothing is sent any more: numbers of replies that came, and whether with a RESET. */
static unsigned replies_sent(bool *reset)
{
    unsigned replies = 0, before;

    *reset = false;
    do {
        before = n_frames;
        mem_env_advance(mem, 2000);
        turn();
        executor_flush(ex);
    } while (n_frames > before);
    for (unsigned i = 0; i < n_frames; i++) {
        ck_assert(frames[i].bytes[2] == 2 || frames[i].bytes[2] == 3);
        *reset = *reset || frames[i].bytes[2] == 3;
        replies += frames[i].bytes[2] == 2 ? (unsigned)number_at(frames[i].bytes + 4, 4) : 0;
    }
    return replies;
}

START_TEST(reads_wait_while_the_link_has_enough_to_do)
{
    bool reset;

    fill_key_a(BIG_BYTES);
    link_bytes = 4u << 20;
    for (unsigned i = 0; i < 10; i++) { /* 30 MiB: far more than may wait */
        forwarded(5, 100 + i, "GET a");
    }
    turn();
    fake_confirm(REPLICA_OK);
    ck_assert_uint_eq(replies_sent(&reset), 0);
    ck_assert_uint_eq(executor_outstanding(ex), 8); /* two were answered: more than enough for the link */
    link_bytes = 0;
    ck_assert_uint_eq(replies_sent(&reset), 10);
    ck_assert(!reset);
    ck_assert_uint_eq(executor_outstanding(ex), 0);
}
END_TEST

START_TEST(a_write_takes_the_waiting_reads_before_it_along)
{
    bool reset;

    fill_key_a(BIG_BYTES);
    link_bytes = 4u << 20;
    for (unsigned i = 0; i < 5; i++) {
        forwarded(5, 100 + i, "STRLEN a"); /* nothing waits for these */
        forwarded(5, 110 + i, "GET a");
    }
    turn();
    fake_confirm(REPLICA_OK);
    turn();
    ck_assert_uint_eq(executor_outstanding(ex), 6);
    forwarded(5, 120, "SET a short");
    link_bytes = 0;
    turn();
    fake_commit(ex);
    ck_assert_uint_eq(replies_sent(&reset), 11);
    ck_assert_uint_eq(executor_outstanding(ex), 0);
    ck_assert(!reset);
}
END_TEST

/* 33 MiB, of which 8 may wait: the peer gets what was complete, and is then told. */
START_TEST(replies_of_writes_beyond_the_bound_are_told_in_order)
{
    bool reset;

    fill_key_a(BIG_BYTES);
    link_bytes = 4u << 20;
    for (unsigned i = 0; i < 11; i++) {
        forwarded(5, 100 + i, "GETEX a PERSIST");
    }
    turn();
    fake_commit(ex);
    executor_flush(ex);
    ck_assert_uint_eq(n_frames, 0);
    link_bytes = 0;
    const unsigned replies = replies_sent(&reset);
    ck_assert(reset);
    ck_assert_uint_eq(replies, 2);
    ck_assert_uint_eq(frames[n_frames - 1].bytes[2], 3);
    forwarded(5, 111, "SET a 1");
    turn();
    fake_commit(ex);
    ck_assert_uint_eq(replies_sent(&reset), 3);
}
END_TEST

static uint64_t measure_cb(void *ctx)
{
    (void)ctx;
    return 64u << 20;
}

static void trim_cb(void *ctx)
{
    (void)ctx;
}

START_TEST(small_frames_of_replies_do_not_add_up_when_memory_is_short)
{
    struct account account = {.measure = measure_cb, .trim = trim_cb};
    bool reset;

    fill_key_a(4u << 20);
    account_tick(&account, 64u << 20, 0);
    link_bytes = 4u << 20;
    for (unsigned i = 0; i < 5; i++) {
        forwarded(5, 100 + i, i == 0 ? "GETEX a PERSIST" : "INCR count");
        turn();
        fake_commit(ex);
        executor_flush(ex);
        ex->config.account = &account;
    }
    ex->config.account = NULL;
    link_bytes = 0;
    ck_assert_uint_eq(replies_sent(&reset), 1);
    ck_assert(reset);
}
END_TEST

static void stop_or_go(uint64_t peer, uint64_t id, unsigned type)
{
    uint8_t bytes[16] = {EXECUTOR_CHANNEL, 1, (uint8_t)type};

    memcpy(bytes + 8, &id, 8);
    ck_assert(executor_receive(ex, peer, bytes, sizeof bytes));
}

START_TEST(a_session_that_said_stop_waits_until_it_says_go)
{
    bool reset;

    forwarded(5, 100, "GET a");
    stop_or_go(2, 8, 4); /* another session, of which nothing is here */
    stop_or_go(2, 9, 4);
    turn();
    fake_confirm(REPLICA_OK);
    ck_assert_uint_eq(replies_sent(&reset), 0);
    stop_or_go(3, 9, 5); /* another node's */
    ck_assert_uint_eq(replies_sent(&reset), 0);
    stop_or_go(2, 9, 5);
    ck_assert_uint_eq(replies_sent(&reset), 1);
}
END_TEST

START_TEST(a_link_that_breaks_ends_a_stop)
{
    bool reset;

    forwarded(5, 100, "GET a");
    stop_or_go(2, 9, 4);
    turn();
    fake_confirm(REPLICA_OK);
    ck_assert_uint_eq(replies_sent(&reset), 0);
    stop_or_go(2, 0, 3); /* RESET: a new connection */
    ck_assert_uint_eq(replies_sent(&reset), 1);
}
END_TEST

/* Its node sends it to the next leader, and no GO for it. Later requests must not wait behind it. */
START_TEST(a_waiting_read_goes_back_when_leadership_is_lost)
{
    bool reset;

    forwarded(5, 100, "GET a");
    stop_or_go(2, 9, 4);
    turn();
    fake_confirm(REPLICA_OK);
    ck_assert_uint_eq(replies_sent(&reset), 0);
    fake_lose_leadership(ex, 3, 6);
    ck_assert_uint_eq(replies_sent(&reset), 1);
    ck_assert_uint_eq(reply_flags(0), 1);
    set_leader(1, 7);
    forwarded(7, 101, "SET a 1");
    turn();
    ck_assert_uint_eq(fake.n, 1);
    fake_commit(ex);
    ck_assert_uint_eq(replies_sent(&reset), 2);
}
END_TEST

/* A client of this node gets the reply: the read was confirmed when this node led. */
START_TEST(a_waiting_read_of_a_client_outlives_leadership)
{
    session_backlog = 20u << 20;
    struct test_request *read = submit("GET a");
    turn();
    fake_confirm(REPLICA_OK);
    fake_lose_leadership(ex, 3, 6);
    turn();
    ck_assert_uint_eq(read->ended, 0);
    session_backlog = 0;
    turn();
    assert_reply(read, "$-1");
    ck_assert_uint_eq(n_frames, 0);
}
END_TEST

/* Other clients wait for that write, so it must not wait for a client that reads nothing. */
START_TEST(unread_replies_hold_no_write_of_a_closed_connection)
{
    set_leader(2, 6);
    fake.local = true;
    receive_entry(1, "SET a 1");
    session_backlog = 20u << 20;
    struct test_request *read = submit("GET a");
    (void)submit("SET b 1");
    fake.applied = 1;
    turn();
    ck_assert_uint_eq(read->ended + n_frames, 0);
    exec_session_hang_up(ex, &session);
    turn();
    ck_assert_uint_eq(read->ended + n_frames, 0);
    static struct exec_session other;
    exec_session_init(ex, &other);
    (void)submit_of(&other, request_new(), "DEL b");
    turn();
    ck_assert_uint_eq(read->ended, 1);
    assert_sent(0, 2, "SET b 1");
}
END_TEST

/* The text of the reply to a request, and its flags. */
static const char *find_reply(uint64_t number, uint32_t *flags)
{
    for (unsigned f = 0; f < n_frames; f++) {
        const uint8_t *at = frames[f].bytes + 16;
        const unsigned count = frames[f].bytes[2] == WIRE_REPLY ? (unsigned)number_at(frames[f].bytes + 4, 4) : 0;
        for (unsigned i = 0; i < count; i++) {
            if (number_at(at, 8) == number) {
                *flags = (uint32_t)number_at(at + 20, 4);
                return (const char *)at + 24;
            }
            at += 24 + ((number_at(at + 16, 4) + 7) & ~7u);
        }
    }
    return "";
}

/* A write waits behind an earlier one of its session, which takes long. Its node may have said meanwhile that the
 * outcome is unknown, and its client may have gone on. */
START_TEST(a_write_that_waited_for_long_is_not_executed)
{
    static const struct {
        uint64_t leader, term; /* when the write need not wait any longer */
        unsigned waited_ms;
        const char *reply;
        uint32_t flags;
    } rows[] = {
        {1, 7, 0, "+OK", 8}, {1, 7, 2500, "-TRYAGAIN", 0}, {3, 8, 0, "-TRYAGAIN", 1}, {1, 9, 0, "-TRYAGAIN", 1}};
    uint32_t flags = 0;

    mem_env_step(mem, 1000);
    forwarded(5, 100, "SETRANGE big 30000000 x");
    turn();
    fake_commit(ex);
    ck_assert(executor_uses_store(ex));
    fake_lose_leadership(ex, 3, 6);
    set_leader(1, 7);
    forwarded(7, 101, "SET k old");
    turn();
    if (rows[_i].term != 7) {
        fake_lose_leadership(ex, 3, 8);
        set_leader(rows[_i].leader, rows[_i].term);
    }
    mem_env_advance(mem, rows[_i].waited_ms * 1000);
    while (executor_uses_store(ex)) {
        turn();
    }
    turn();
    if (fake.first < fake.n) {
        fake_commit(ex);
    }
    turn();
    const char *reply = find_reply(101, &flags);
    ck_assert_msg(strncmp(reply, rows[_i].reply, strlen(rows[_i].reply)) == 0, "%.20s", reply);
    ck_assert_uint_eq(flags, rows[_i].flags); /* 1: its node routes it again; 8: it has written */
    ck_assert_uint_eq(store_keys(store), _i == 0 ? 2 : 1);
}
END_TEST

static void assert_flow(unsigned frame, unsigned type)
{
    ck_assert_uint_lt(frame, n_frames);
    ck_assert_uint_eq(frames[frame].bytes[2], type);
    ck_assert_uint_eq(number_at(frames[frame].bytes + 8, 8), session.id);
    ck_assert_uint_eq(frames[frame].len, 16);
}

/* Its client does not read: the leader is asked to wait, and nothing expires meanwhile. */
START_TEST(a_slow_client_stops_the_leader)
{
    set_leader(2, 6);
    (void)submit("GET a");
    (void)submit("GET a");
    struct test_request *last = submit("GET a");
    turn();
    session_backlog = 1u << 20;
    answer(0, 0, "+1\r\n", 0);
    ck_assert_uint_eq(n_frames, 1);
    session_backlog = 20u << 20;
    answer(0, 1, "+1\r\n", 0);
    assert_flow(1, 4);
    for (unsigned i = 0; i < 100; i++) { /* ten times as long as a request waits for its answer */
        mem_env_advance(mem, 200000);
        turn();
        executor_flush(ex);
    }
    ck_assert_uint_eq(n_frames, 2);
    ck_assert_uint_eq(last->ended, 0);
    session_backlog = 1u << 20;
    mem_env_advance(mem, 2000);
    turn();
    assert_flow(2, 5);
    answer(0, 2, "+1\r\n", 0);
    assert_reply(last, "+1");
}
END_TEST

START_TEST(a_slow_client_that_goes_lets_the_leader_go_on)
{
    set_leader(2, 6);
    (void)submit("GET a");
    (void)submit("GET a");
    turn();
    session_backlog = 20u << 20;
    answer(0, 0, "+1\r\n", 0);
    assert_flow(1, 4);
    exec_session_detach(ex, &session);
    assert_flow(2, 5);
    answer(0, 1, "+1\r\n", 0);
    ck_assert_uint_eq(executor_outstanding(ex), 0);
}
END_TEST

/* The link has no room when the client goes. */
START_TEST(a_leader_is_told_to_go_on_when_the_link_has_room)
{
    set_leader(2, 6);
    (void)submit("GET a");
    (void)submit("GET a");
    turn();
    session_backlog = 20u << 20;
    answer(0, 0, "+1\r\n", 0);
    assert_flow(1, 4);
    link_up = false;
    exec_session_detach(ex, &session);
    answer(0, 1, "+1\r\n", 0);
    turn();
    ck_assert_uint_eq(n_frames, 2);
    link_up = true;
    turn();
    assert_flow(2, 5);
}
END_TEST

START_TEST(each_leader_is_told_to_stop_and_to_go_on)
{
    set_leader(2, 6);
    for (unsigned i = 0; i < 4; i++) {
        (void)submit("GET a");
    }
    turn();
    session_backlog = 20u << 20;
    answer(0, 0, "+1\r\n", 0);
    assert_flow(1, 4);
    set_leader(3, 7);
    for (unsigned i = 1; i < 4; i++) {
        answer(0, i, "-TRY\r\n", 1);
    }
    turn();
    assert_sent(2, 3, "GET a | GET a | GET a");
    assert_flow(3, 5);
    ck_assert_uint_eq(frames[3].peer, 2);
    answer(2, 0, "+1\r\n", 0);
    assert_flow(4, 4);
    ck_assert_uint_eq(frames[4].peer, 3);
    answer(2, 1, "+1\r\n", 0);
    answer(2, 2, "+1\r\n", 0);
    turn();
    assert_flow(5, 5); /* although its client takes nothing: the leader may still have what was given up */
    ck_assert_uint_eq(frames[5].peer, 3);
}
END_TEST

START_TEST(what_is_forwarded_and_not_answered_congests)
{
    static char big[16 * 1024];

    set_leader(2, 6);
    ck_assert(!exec_session_must_pause(&session, false));
    for (unsigned i = 0; i < 12; i++) {
        char text[16];
        const struct iovec set[] = {
            {"SET", 3}, {text, (size_t)snprintf(text, sizeof text, "k%u", i)}, {big, sizeof big}};
        executor_submit(ex, &session, &request_new()->request, store_command_find("SET", 3), set, 3);
    }
    ck_assert(exec_session_must_pause(&session, false));
    turn();
    executor_peer_state(ex, 2, false);
    ck_assert(exec_session_must_pause(&session, false)); /* they may have to be sent again */
    mem_env_advance(mem, 60000000);
    executor_flush(ex);
    turn();
    ck_assert_uint_eq(executor_outstanding(ex), 4); /* those above the budget are forwarded only now */
    executor_peer_state(ex, 2, false);
    mem_env_advance(mem, 60000000);
    executor_flush(ex);
    turn();
    ck_assert(!exec_session_must_pause(&session, true));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("exec_room");
    TCase *tcase = tcase_create("all");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, reads_wait_while_the_link_has_enough_to_do);
    tcase_add_test(tcase, a_write_takes_the_waiting_reads_before_it_along);
    tcase_add_test(tcase, replies_of_writes_beyond_the_bound_are_told_in_order);
    tcase_add_test(tcase, small_frames_of_replies_do_not_add_up_when_memory_is_short);
    tcase_add_test(tcase, a_session_that_said_stop_waits_until_it_says_go);
    tcase_add_test(tcase, a_link_that_breaks_ends_a_stop);
    tcase_add_test(tcase, a_waiting_read_goes_back_when_leadership_is_lost);
    tcase_add_test(tcase, a_waiting_read_of_a_client_outlives_leadership);
    tcase_add_loop_test(tcase, a_write_that_waited_for_long_is_not_executed, 0, 4);
    tcase_add_test(tcase, a_leader_is_told_to_go_on_when_the_link_has_room);
    tcase_add_test(tcase, each_leader_is_told_to_stop_and_to_go_on);
    tcase_add_test(tcase, a_slow_client_stops_the_leader);
    tcase_add_test(tcase, a_slow_client_that_goes_lets_the_leader_go_on);
    tcase_add_test(tcase, unread_replies_hold_no_write_of_a_closed_connection);
    tcase_add_test(tcase, what_is_forwarded_and_not_answered_congests);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
