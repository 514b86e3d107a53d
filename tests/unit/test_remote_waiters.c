/* Clients that wait at other nodes than the leader: what nodes tell each other, and what happens without an answer. */
#include "cmd/lockstepd/node/links/waiter_message.h"
#include "cmd/lockstepd/util/account.h"
#include "tests/unit/fake_node.h"
#include "tests/unit/suite.h"

#define SENT_MAX 64u

static struct client a, b;

/* What this node has told others. */
static struct sent {
    uint64_t peer;
    enum waiter_message_type type;
    uint64_t ticket;
    bool took;
} sent[SENT_MAX];
static unsigned n_sent, n_read;

static bool send_cb(uint64_t peer, struct iovec frame)
{
    struct waiter_message m;

    ck_assert(waiter_message_decode(frame.iov_base, frame.iov_len, &m));
    ck_assert_uint_lt(n_sent, SENT_MAX);
    sent[n_sent++] = (struct sent){peer, m.type, m.ticket, m.took};
    return true;
}

static void receive(uint64_t peer, const struct waiter_message *m)
{
    struct resp_buffer frame;

    resp_buffer_init(&frame);
    waiter_message_encode(m, &frame);
    ck_assert(fake_callbacks.frame(fake_callbacks.ctx, &fake_groups[0], peer, (struct iovec){frame.data, frame.len}));
    resp_buffer_fini(&frame);
    (void)uv_run(&fake_loop, UV_RUN_NOWAIT);
}

/* The oldest message that no test has looked at. */
static const struct sent *next_sent(enum waiter_message_type type, uint64_t peer)
{
    while (n_read == n_sent) {
        ck_assert_int_ne(uv_run(&fake_loop, UV_RUN_ONCE), 0);
    }
    ck_assert_int_eq(sent[n_read].type, type);
    ck_assert_uint_eq(sent[n_read].peer, peer);
    return &sent[n_read++];
}

static void assert_silence(void)
{
    (void)uv_run(&fake_loop, UV_RUN_NOWAIT);
    ck_assert_uint_eq(n_read, n_sent);
    ck_assert_uint_eq(fake_first, fake_last);
}

static void setup(void)
{
    fake_setup();
    fake_config.id = 1;
    fake_config.election_timeout_ms = 10;
    fake_send_waiter = send_cb;
    n_sent = n_read = 0;
    client_open(&a, 1);
    client_open(&b, 2);
}

static void teardown(void)
{
    client_close(&a);
    client_close(&b);
    while (fake_first < fake_last) {
        fake_end();
    }
    fake_teardown();
}

/* --- At a follower; node 2 leads ---------------------------------------------------------------------------------- */

/* The client waits, and the leader knows. */
static uint64_t wait_at_follower(void)
{
    fake_leader = 2;
    (void)client_send(&a, "BLPOP k 0");
    fake_finish_elements("+none");
    return next_sent(WAITER_BLOCKED, 2)->ticket;
}

START_TEST(a_client_tries_when_the_leader_calls)
{
    const uint64_t ticket = wait_at_follower();

    fake_apply_line("RPUSH k v");
    assert_silence();
    receive(2, &(struct waiter_message){.type = WAITER_WAKE, .term = fake_term, .ticket = ticket});
    fake_assert_oldest("BLPOP k 0");
    fake_finish_elements("*2 $k $v");
    const struct sent *left = next_sent(WAITER_LEAVES, 2);
    ck_assert_uint_eq(left->ticket, ticket);
    ck_assert(left->took);
}
END_TEST

/* The leader puts the clients of a node into the order of their tickets. */
START_TEST(tickets_tell_who_came_first)
{
    fake_leader = 2;
    fake_looks = true;
    (void)client_send(&a, "BLMOVE k to LEFT RIGHT 0");
    (void)client_send(&b, "BLPOP k 0");
    const uint64_t second = next_sent(WAITER_BLOCKED, 2)->ticket;
    fake_assert_oldest("BLMOVE k to LEFT RIGHT 0");
    fake_finish_elements("_");
    ck_assert_uint_lt(next_sent(WAITER_BLOCKED, 2)->ticket, second);
}
END_TEST

/* It may have lost its list. */
START_TEST(a_leader_that_does_not_call_is_told_again)
{
    const uint64_t ticket = wait_at_follower();

    fake_apply_line("RPUSH k v");
    ck_assert_uint_eq(next_sent(WAITER_BLOCKED, 2)->ticket, ticket);
    assert_silence();
}
END_TEST

START_TEST(without_a_link_to_the_leader_clients_try_by_themselves)
{
    (void)wait_at_follower();
    fake_apply_line("RPUSH k v");
    fake_send_waiter = NULL;
    while (fake_first == fake_last) {
        ck_assert_int_ne(uv_run(&fake_loop, UV_RUN_ONCE), 0);
    }
    fake_assert_oldest("TYPE k");
}
END_TEST

START_TEST(a_client_without_a_place_competes)
{
    const uint64_t ticket = wait_at_follower();

    receive(2, &(struct waiter_message){.type = WAITER_REFUSED, .term = fake_term, .ticket = ticket});
    for (unsigned i = 0; i < 2; i++) { /* its key may have changed meanwhile; then it changes */
        fake_assert_oldest("TYPE k");
        fake_finish_elements("+none");
        assert_silence();
        fake_apply_line("RPUSH k v");
        (void)uv_run(&fake_loop, UV_RUN_NOWAIT);
    }
}
END_TEST

/* The leader's list would grow large. */
START_TEST(a_client_with_many_keys_competes)
{
    char keys[WAITER_KEYS_MAX + 1][4];
    struct iovec argv[WAITER_KEYS_MAX + 3] = {{"BLPOP", 5}};

    for (unsigned i = 0; i <= WAITER_KEYS_MAX; i++) {
        (void)snprintf(keys[i], sizeof keys[i], "k%u", i);
        argv[i + 1] = (struct iovec){keys[i], strlen(keys[i])};
    }
    argv[WAITER_KEYS_MAX + 2] = (struct iovec){"0", 1};
    fake_leader = 2;
    (void)fake_callbacks.request(a.session, &a.conn, argv, WAITER_KEYS_MAX + 3);
    fake_finish_elements(":0");
    assert_silence();
    fake_apply_line("RPUSH k7 v");
    (void)uv_run(&fake_loop, UV_RUN_NOWAIT);
    ck_assert_int_eq(strncmp(fake_oldest()->text, "EXISTS k0 k1 ", 13), 0);
}
END_TEST

START_TEST(a_new_leader_is_told_who_waits)
{
    const uint64_t ticket = wait_at_follower();

    fake_leader = 3;
    fake_callbacks.leaders_changed(fake_callbacks.ctx);
    ck_assert_uint_eq(next_sent(WAITER_BLOCKED, 3)->ticket, ticket);
}
END_TEST

/* The last leader has fallen silent, and has called nobody. `_i` 1: the first client has left meanwhile. */
START_TEST(a_new_leader_calls_its_own_clients)
{
    (void)wait_at_follower();
    (void)client_send(&b, "BLPOP k 0");
    (void)uv_run(&fake_loop, UV_RUN_NOWAIT);
    fake_finish_elements("+none");
    (void)next_sent(WAITER_BLOCKED, 2);
    fake_apply_line("RPUSH k v");
    if (_i == 0) {
        (void)next_sent(WAITER_BLOCKED, 2);
    } else {
        client_close(&a);
        (void)next_sent(WAITER_LEAVES, 2);
        client_open(&a, 3);
    }
    assert_silence();
    fake_leader = 1;
    fake_callbacks.leaders_changed(fake_callbacks.ctx);
    (void)uv_run(&fake_loop, UV_RUN_NOWAIT);
    ck_assert_uint_eq(fake_last - fake_first, 1);
    fake_assert_oldest("TYPE k");
}
END_TEST

/* --- At the leader ------------------------------------------------------------------------------------------------ */

/* A client of another node has found nothing. */
static void stand(uint64_t peer, uint64_t ticket)
{
    receive(peer, &(struct waiter_message){.type = WAITER_BLOCKED,
                                           .term = fake_term,
                                           .ticket = ticket,
                                           .kind = 0, /* a list */
                                           .names = {{"k", 1}},
                                           .n_names = 1});
}

START_TEST(clients_are_called_in_their_order)
{
    stand(2, 7);
    stand(3, 7);
    fake_apply_line("RPUSH k v");
    ck_assert_uint_eq(next_sent(WAITER_WAKE, 2)->ticket, 7);
    assert_silence();
    fake_apply_line("RPUSH k w");
    ck_assert_uint_eq(next_sent(WAITER_WAKE, 3)->ticket, 7);
    assert_silence();
}
END_TEST

/* Node 2 tells of its first client last. That client names its key twice. `_i` 1: all are consumers of a stream. */
START_TEST(clients_of_a_node_are_called_in_the_order_in_which_they_came)
{
    static const struct {
        uint64_t peer, ticket;
    } told[] = {{2, 6}, {3, 1}, {2, 7}, {2, 5}}, called[] = {{2, 5}, {2, 6}, {3, 1}, {2, 7}};
    struct waiter_message m = {.type = WAITER_BLOCKED, .term = fake_term, .names = {{"k", 1}, {"k", 1}}};

    if (_i == 1) {
        fake_apply_line("XGROUP CREATE k g $ MKSTREAM");
        m.kind = 2;
        m.consumers = (struct iovec){"g", 1};
    }
    for (unsigned i = 0; i < 4; i++) {
        m.ticket = told[i].ticket;
        m.n_names = i == 3 ? 2 : 1;
        receive(told[i].peer, &m);
    }
    fake_apply_line(_i == 1 ? "XADD k * f v" : "RPUSH k v");
    for (unsigned i = 0; i < 4; i++) { /* each one leaves without the element */
        ck_assert_uint_eq(next_sent(WAITER_WAKE, called[i].peer)->ticket, called[i].ticket);
        assert_silence();
        receive(called[i].peer,
                &(struct waiter_message){.type = WAITER_LEAVES, .term = fake_term, .ticket = called[i].ticket});
    }
}
END_TEST

/* The leader hears of the first client last. `_i` 0: behind 256 others; 1: behind 257. */
START_TEST(a_late_client_passes_a_bounded_number_of_others)
{
    for (unsigned i = 0; i < 256 + (unsigned)_i; i++) {
        stand(2, 2 + i);
    }
    stand(2, 1);
    fake_apply_line("RPUSH k v");
    ck_assert_uint_eq(next_sent(WAITER_WAKE, 2)->ticket, _i == 0 ? 1 : 2);
}
END_TEST

/* The first try of a client of the leader is under way. Nobody has been called. */
START_TEST(a_first_try_at_the_leader_does_not_keep_the_wrong_order)
{
    fake_leader = 1;
    stand(2, 2);
    (void)client_send(&a, "BLMOVE k to LEFT RIGHT 0");
    (void)uv_run(&fake_loop, UV_RUN_NOWAIT);
    fake_assert_oldest("BLMOVE k to LEFT RIGHT 0");
    stand(2, 1);
    fake_finish_elements("_");
    fake_apply_line("RPUSH k v");
    ck_assert_uint_eq(next_sent(WAITER_WAKE, 2)->ticket, 1);
}
END_TEST

/* The client that came first is told of when the other one has been called for the first element. */
START_TEST(a_client_that_is_being_called_keeps_its_turn)
{
    stand(2, 2);
    fake_apply_line("RPUSH k v");
    ck_assert_uint_eq(next_sent(WAITER_WAKE, 2)->ticket, 2);
    stand(2, 1);
    assert_silence();
    fake_apply_line("RPUSH k w");
    ck_assert_uint_eq(next_sent(WAITER_WAKE, 2)->ticket, 1);
}
END_TEST

/* The follower has just told the leader again that the client waits. An element is coming, and the leader is about to
 * call the client: it does not lose its turn. */
START_TEST(a_repeated_message_takes_no_turn_away)
{
    const struct session *s = a.session;
    const struct iovec argv[] = {{"RPUSH", 5}, {"k", 1}, {"v", 1}};
    const struct store_request request = {.command = store_command_find("RPUSH", 5), .argv = argv, .argc = 3};

    stand(2, 1);
    fake_added(fake_added_ctx, s->at->executor, &request);
    stand(2, 1);
    ck_assert_uint_eq(n_sent, 1);
    ck_assert_uint_eq(next_sent(WAITER_WAKE, 2)->ticket, 1);
}
END_TEST

/* Its node has stopped. The others of that node are not called one after the other. */
START_TEST(who_does_not_answer_loses_its_place)
{
    stand(2, 1);
    stand(2, 2);
    stand(3, 1);
    fake_apply_line("RPUSH k v");
    (void)next_sent(WAITER_WAKE, 2);
    (void)next_sent(WAITER_REPEAT, 2);
    (void)next_sent(WAITER_WAKE, 3);
    assert_silence();
}
END_TEST

/* Whoever asks for the sake of a client that waits does not use the key. */
START_TEST(a_look_at_the_leader_is_no_read)
{
    struct store_stats before, after;

    store_stats(fake_store, &before);
    stand(2, 1);
    fake_apply_line("RPUSH k v");
    (void)next_sent(WAITER_WAKE, 2);
    store_stats(fake_store, &after);
    ck_assert_uint_eq(after.hits, before.hits);
    ck_assert_uint_eq(after.misses, before.misses);
}
END_TEST

/* While a client of another node is being called, a new one comes. It waits only for what it would take from others. */
START_TEST(a_new_client_gets_what_is_left_for_it)
{
    static const struct {
        const char *change;
        bool waits;
    } rows[] = {{"RPUSH k w x", true}, {"RPUSH k w x y", false}, {"SET k string", false}};

    fake_leader = 1;
    fake_looks = true;
    for (unsigned i = 1; i <= 3; i++) { /* the third one has not been called yet */
        stand(2, i);
    }
    fake_apply_line("RPUSH k v");
    (void)next_sent(WAITER_WAKE, 2);
    fake_apply_line(rows[_i].change);
    (void)client_send(&a, "BLPOP k 0");
    (void)uv_run(&fake_loop, UV_RUN_NOWAIT);
    ck_assert_uint_eq(fake_last - fake_first, rows[_i].waits ? 0 : 1);
    if (!rows[_i].waits) {
        fake_assert_oldest("BLPOP k 0");
    }
}
END_TEST

static uint64_t measure_cb(void *ctx)
{
    (void)ctx;
    return 0;
}

static void trim_cb(void *ctx)
{
    (void)ctx;
}

START_TEST(the_line_has_a_bound)
{
    struct account account = {.measure = measure_cb, .trim = trim_cb};
    static char name[WAITER_BYTES_MAX];
    struct waiter_message m = {.type = WAITER_BLOCKED, .term = fake_term, .n_names = 1};

    account_tick(&account, 64u << 20, 0);
    fake_config.account = &account;
    m.names[0] = (struct iovec){name, sizeof name};
    for (; n_sent == 0; m.ticket++) {
        ck_assert_uint_lt(m.ticket, 2000);
        receive(2, &m);
    }
    ck_assert_uint_eq(next_sent(WAITER_REFUSED, 2)->ticket, m.ticket - 1);
    fake_callbacks.linked(fake_callbacks.ctx, &fake_groups[0], 2, false); /* forgets them */
    receive(3, &m);
    assert_silence();
    fake_config.account = NULL;
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("remote_waiters");
    TCase *tcase = tcase_create("all");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, a_client_tries_when_the_leader_calls);
    tcase_add_test(tcase, tickets_tell_who_came_first);
    tcase_add_test(tcase, a_leader_that_does_not_call_is_told_again);
    tcase_add_test(tcase, without_a_link_to_the_leader_clients_try_by_themselves);
    tcase_add_test(tcase, a_client_without_a_place_competes);
    tcase_add_test(tcase, a_client_with_many_keys_competes);
    tcase_add_test(tcase, a_new_leader_is_told_who_waits);
    tcase_add_loop_test(tcase, a_new_leader_calls_its_own_clients, 0, 2);
    tcase_add_test(tcase, clients_are_called_in_their_order);
    tcase_add_loop_test(tcase, clients_of_a_node_are_called_in_the_order_in_which_they_came, 0, 2);
    tcase_add_loop_test(tcase, a_late_client_passes_a_bounded_number_of_others, 0, 2);
    tcase_add_test(tcase, a_first_try_at_the_leader_does_not_keep_the_wrong_order);
    tcase_add_test(tcase, a_client_that_is_being_called_keeps_its_turn);
    tcase_add_test(tcase, a_repeated_message_takes_no_turn_away);
    tcase_add_test(tcase, who_does_not_answer_loses_its_place);
    tcase_add_test(tcase, a_look_at_the_leader_is_no_read);
    tcase_add_loop_test(tcase, a_new_client_gets_what_is_left_for_it, 0, 3);
    tcase_add_test(tcase, the_line_has_a_bound);
    tcase_set_timeout(tcase, 60);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
