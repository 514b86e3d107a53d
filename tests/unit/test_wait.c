/* Commands that are answered later, with one made up for these tests. */
#include "tests/unit/fake_node.h"
#include "tests/unit/suite.h"

static struct client a;

static struct test_wait {
    struct wait wait; /* first */
    unsigned begun, is_not_yet_blocked, released;
    bool ready; /* there is an answer */
} test_wait;

static void begin_cb(struct wait *wait)
{
    ((struct test_wait *)wait)->begun++;
}

static bool answer_cb(struct wait *wait, bool late)
{
    struct test_wait *w = (struct test_wait *)wait;
    struct call call = wait_call(wait);

    w->is_not_yet_blocked++;
    if (w->ready || late) {
        call_bulk_text(&call, late ? "late" : "ready");
    }
    return w->ready || late;
}

static void release_cb(struct wait *wait)
{
    ((struct test_wait *)wait)->released++;
}

/* As if the client had sent the command. */
static void give(uint64_t deadline_ms)
{
    test_wait = (struct test_wait){
        .wait = {.begin = begin_cb, .answer = answer_cb, .release = release_cb, .deadline_ms = deadline_ms}};
    session_wait(a.session, &test_wait.wait);
}

static void setup(void)
{
    fake_setup();
    client_open(&a, 1);
}

static void teardown(void)
{
    if (a.session != NULL) {
        client_close(&a);
    }
    while (fake_first < fake_last) {
        fake_end();
    }
    fake_teardown();
}

/* printf 'BLPOP k 0' | nc -N */
START_TEST(a_client_that_ends_its_input_gets_what_is_taken_for_it)
{
    (void)client_send(&a, "BLPOP k 0");
    ck_assert(fake_callbacks.eof(a.session, &a.conn)); /* the first try is on its way */
    fake_finish_elements("+list");
    while (fake_first == fake_last) {
        ck_assert_int_ne(uv_run(&fake_loop, UV_RUN_ONCE), 0);
    }
    fake_assert_oldest("BLPOP k 0");
    ck_assert(!a.conn.closing);
    fake_finish_elements("*2 $k $v");
    ck_assert_str_eq(client_output(&a), "*2\r\n$1\r\nk\r\n$1\r\nv\r\n");
}
END_TEST

/* The client may have gone: the next element is for somebody else. */
START_TEST(a_client_that_ends_its_input_does_not_wait)
{
    (void)client_send(&a, "BLPOP k 0");
    (void)fake_callbacks.eof(a.session, &a.conn);
    fake_finish_elements("+none");
    ck_assert(a.conn.closing);
    ck_assert_str_eq(client_output(&a), "");
    client_close(&a);
    client_open(&a, 1);
    (void)client_send(&a, "BLPOP k 0");
    fake_finish_elements("+none");
    ck_assert(!a.conn.closing);
    (void)fake_callbacks.eof(a.session, &a.conn);
    ck_assert(a.conn.closing);
}
END_TEST

/* Its connection stays until it has read its earlier replies. Meanwhile it holds nobody up. */
START_TEST(a_client_that_has_ended_its_input_gives_its_turn_away)
{
    static const struct {
        const char *command, *nothing, *change, *try;
    } rows[] = {{"BLPOP k 0", "+none", "RPUSH k v", "TYPE k"},
                {"LOCK k PX 60000 BLOCK 0", "_", "DEL k", "EXISTS k"},
                {"GETFILL k PX 60000 BLOCK 0", "*2 _ :20", "DEL other", /* the lease ends */
                 "GETFILL k PX 60000 BLOCK 0"}};
    struct client b;

    client_open(&b, 2);
    fake_apply_line(_i == 0 ? "DEL k" : "SET k taken");
    (void)client_send(&a, rows[_i].command);
    (void)uv_run(&fake_loop, UV_RUN_NOWAIT);
    fake_finish_elements(rows[_i].nothing);
    (void)fake_callbacks.eof(a.session, &a.conn);
    ck_assert(a.conn.closing);
    (void)client_send(&b, rows[_i].command);
    (void)uv_run(&fake_loop, UV_RUN_NOWAIT);
    if (fake_first < fake_last) {
        fake_finish_elements(rows[_i].nothing);
    }
    fake_apply_line(rows[_i].change);
    while (fake_first == fake_last) {
        ck_assert_int_ne(uv_run(&fake_loop, UV_RUN_ONCE), 0);
    }
    const struct session *next = b.session;
    ck_assert_ptr_eq(fake_oldest()->session, &next->at->exec);
    fake_assert_oldest(rows[_i].try);
    client_close(&b);
}
END_TEST

START_TEST(it_begins_behind_earlier_requests)
{
    (void)client_send(&a, "SET k 1");
    (void)client_send(&a, "SET k 2");
    give(WAIT_NO_DEADLINE);
    test_wait.ready = true;
    fake_finish_status("OK");
    ck_assert_uint_eq(test_wait.begun, 0);
    fake_finish_status("OK");
    ck_assert_uint_eq(test_wait.begun, 1);
    ck_assert_uint_eq(test_wait.released, 1);
    ck_assert_str_eq(client_output(&a), "+OK\r\n+OK\r\n$5\r\nready\r\n");
    ck_assert_uint_eq(a.conn.resumed, 1);
}
END_TEST

START_TEST(no_request_is_taken_until_it_ends)
{
    give(WAIT_NO_DEADLINE);
    ck_assert_uint_eq(test_wait.is_not_yet_blocked, 1);
    ck_assert_uint_eq(a.conn.resumed, 0);
    ck_assert(fake_callbacks.eof(a.session, &a.conn)); /* the client may have gone, and requests be left */
    wait_end(&test_wait.wait);
    ck_assert_uint_eq(a.conn.resumed, 1);
    client_assert(&a, "PING", "+PONG\r\n");
}
END_TEST

START_TEST(the_deadline_asks_for_an_answer)
{
    give(uv_now(&fake_loop) + 5);
    while (test_wait.released == 0) {
        ck_assert_int_ne(uv_run(&fake_loop, UV_RUN_ONCE), 0);
    }
    ck_assert_uint_ge(uv_now(&fake_loop), test_wait.wait.deadline_ms);
    ck_assert_str_eq(client_output(&a), "$4\r\nlate\r\n");
}
END_TEST

START_TEST(a_deadline_that_has_passed_counts_at_once)
{
    give(uv_now(&fake_loop));
    ck_assert_str_eq(client_output(&a), "$4\r\nlate\r\n");
}
END_TEST

START_TEST(an_answer_is_looked_for_after_each_event)
{
    give(WAIT_NO_DEADLINE);
    (void)uv_run(&fake_loop, UV_RUN_NOWAIT);
    ck_assert_uint_eq(test_wait.is_not_yet_blocked, 2);
    test_wait.ready = true;
    (void)uv_run(&fake_loop, UV_RUN_NOWAIT);
    ck_assert_uint_eq(test_wait.released, 1);
    ck_assert_str_eq(client_output(&a), "$5\r\nready\r\n");
}
END_TEST

static unsigned n_checks;

static void check_cb(struct watcher *watcher)
{
    (void)watcher;
    n_checks++;
}

/* After a start, thousands of clients may wait for the same moment. */
START_TEST(many_waits_are_checked_over_several_turns_and_then_cost_nothing)
{
    struct watcher many[WATCHERS_PER_ITERATION + 1];
    struct sessions *owner = ((struct session *)a.session)->owner;

    for (unsigned i = 0; i <= WATCHERS_PER_ITERATION; i++) {
        many[i].check = check_cb;
        list_init(&many[i].link);
        watchers_add(&owner->watchers, &many[i]);
    }
    (void)uv_run(&fake_loop, UV_RUN_NOWAIT);
    ck_assert_uint_eq(n_checks, WATCHERS_PER_ITERATION);
    ck_assert(!list_empty(&owner->watchers.again.link));
    (void)uv_run(&fake_loop, UV_RUN_NOWAIT);
    ck_assert_uint_eq(n_checks, WATCHERS_PER_ITERATION + 1);
    ck_assert(list_empty(&owner->watchers.again.link));
    for (unsigned i = 0; i <= WATCHERS_PER_ITERATION; i++) {
        list_remove(&many[i].link);
    }
}
END_TEST

START_TEST(closing_the_connection_releases_it)
{
    (void)client_send(&a, "SET k 1");
    give(uv_now(&fake_loop) + 1);
    client_close(&a);
    ck_assert_uint_eq(test_wait.released, 1);
    fake_end();
    uv_sleep(2);
    (void)uv_run(&fake_loop, UV_RUN_NOWAIT);
    ck_assert_uint_eq(test_wait.begun, 0);
    ck_assert_uint_eq(test_wait.released, 1);
}
END_TEST

/* A client that closed its connection looks like one that only ended its input. */
START_TEST(an_endless_wait_ends_with_the_input)
{
    (void)client_send(&a, "SET k 1");
    ck_assert(!client_send(&a, "WAIT 2 0"));
    ck_assert(fake_callbacks.eof(a.session, &a.conn));
    ck_assert(!a.conn.closing);
    fake_finish_status("OK");
    ck_assert(a.conn.closing);
    ck_assert_str_eq(client_output(&a), "+OK\r\n");
}
END_TEST

START_TEST(other_waits_go_on)
{
    ck_assert(!client_send(&a, "WAIT 2 1"));
    ck_assert(fake_callbacks.eof(a.session, &a.conn));
    ck_assert(!a.conn.closing);
    while (a.conn.resumed == 0) {
        ck_assert_int_ne(uv_run(&fake_loop, UV_RUN_ONCE), 0);
    }
    ck_assert_str_eq(client_output(&a), ":1\r\n");
}
END_TEST

START_TEST(a_muted_answer_is_not_written)
{
    (void)client_send(&a, "CLIENT REPLY OFF");
    give(uv_now(&fake_loop));
    ck_assert_uint_eq(test_wait.released, 1);
    ck_assert_str_eq(client_output(&a), "");
    client_assert(&a, "CLIENT REPLY ON", "+OK\r\n");
}
END_TEST

START_TEST(a_waiting_client_counts_as_blocked)
{
    give(WAIT_NO_DEADLINE);
    struct client b;
    client_open(&b, 2);
    (void)client_send(&b, "CLIENT LIST");
    ck_assert_ptr_nonnull(strstr(client_output(&b), " flags=b "));
    (void)client_send(&b, "INFO clients");
    ck_assert_ptr_nonnull(strstr(client_output(&b), "\r\nblocked_clients:1\r\n"));
    client_close(&b);
}
END_TEST

static void refuse(void)
{
    static const char error[] = "TRYAGAIN no leader is ready";
    struct store_reply *reply = fake_begin();

    reply->ops->error(reply, error, strlen(error));
    fake_end();
}

static void assert_blocked(struct client *observer, bool blocked)
{
    (void)client_send(observer, "CLIENT LIST");
    ck_assert_int_eq(strstr(client_output(observer), " flags=b ") != NULL, blocked);
    (void)client_send(observer, "INFO clients");
    ck_assert_ptr_nonnull(
        strstr(client_output(observer), blocked ? "\r\nblocked_clients:1\r\n" : "\r\nblocked_clients:0\r\n"));
}

/* Whoever sees that the client is blocked may rely on it: what comes now comes behind its first look. */
START_TEST(a_client_is_blocked_when_it_has_found_nothing)
{
    static const struct {
        const char *command, *look, *nothing;
    } rows[] = {{"BLPOP k 0", "TYPE k", "+none"},
                {"GETFILL k PX 60000 BLOCK 0", "GETFILL k PX 60000 BLOCK 0", "*2 _ :60000"},
                {"BLMOVE k l LEFT LEFT 0", "BLMOVE k l LEFT LEFT 0", "_"},
                {"XREADGROUP GROUP g c BLOCK 0 STREAMS k >", "XREADGROUP GROUP g c BLOCK 0 STREAMS k >", "*_"}};
    struct client b;

    for (unsigned i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        client_open(&b, 2);
        (void)client_send(&a, rows[i].command);
        fake_assert_oldest(rows[i].look);
        assert_blocked(&b, false);
        refuse();
        assert_blocked(&b, false);
        while (fake_first == fake_last) {
            ck_assert_int_ne(uv_run(&fake_loop, UV_RUN_ONCE), 0);
        }
        fake_finish_elements(rows[i].nothing);
        assert_blocked(&b, true);
        client_close(&b);
        client_close(&a);
        client_open(&a, 1);
    }
}
END_TEST

/* Such a command has a mistake. The store tells the client, also if no leader is ready at first. */
START_TEST(a_command_that_names_no_key_is_tried_at_once)
{
    static const char *const commands[] = {"XREAD BLOCK 0 STREAMS s", "XREADGROUP GROUP g c BLOCK 0 STREAMS s",
                                           "BLMPOP 0 0 k LEFT", "BLMPOP 0 3 k LEFT", "BZMPOP 1 a z MIN"};

    for (unsigned i = 0; i < sizeof commands / sizeof commands[0]; i++) {
        (void)client_send(&a, commands[i]);
        fake_assert_oldest(commands[i]);
        refuse();
        while (fake_first == fake_last) {
            ck_assert_int_ne(uv_run(&fake_loop, UV_RUN_ONCE), 0);
        }
        fake_assert_oldest(commands[i]);
        fake_finish_elements("-ERR");
        ck_assert_str_eq(client_output(&a), "-ERR\r\n");
    }
}
END_TEST

/* Its last try is refused, since no leader is ready. */
START_TEST(a_turn_is_given_away_after_a_try)
{
    struct client b;

    client_open(&b, 2);
    (void)client_send(&a, "BLPOP k 0");
    fake_finish_elements("+none");
    (void)client_send(&b, "BLPOP k 0");
    (void)uv_run(&fake_loop, UV_RUN_NOWAIT);
    fake_finish_elements("+none");
    fake_apply_line("RPUSH k v");
    (void)uv_run(&fake_loop, UV_RUN_NOWAIT);
    ck_assert_uint_eq(fake_last - fake_first, 1);
    (void)fake_callbacks.eof(a.session, &a.conn);
    ck_assert(!a.conn.closing);
    refuse();
    ck_assert(a.conn.closing);
    while (fake_first == fake_last) {
        ck_assert_int_ne(uv_run(&fake_loop, UV_RUN_ONCE), 0);
    }
    const struct session *next = b.session;
    ck_assert_ptr_eq(fake_oldest()->session, &next->at->exec);
    client_close(&b);
}
END_TEST

/* `_i` 0: the reason passes, and the client waits on. 1: it is final. Each has the other's kind of text. */
START_TEST(the_outcome_decides_whether_a_refused_client_waits)
{
    (void)client_send(&a, "BLPOP k 0");
    fake_oldest()->request->outcome = _i == 0 ? EXEC_NO_LEADER : EXEC_LEVEL_TOO_LOW;
    const char *error = _i == 0 ? "ERR x" : "TRYAGAIN x";
    struct store_reply *reply = fake_begin();
    reply->ops->error(reply, error, strlen(error));
    fake_end();
    ck_assert_str_eq(client_output(&a), _i == 0 ? "" : "-TRYAGAIN x\r\n");
}
END_TEST

/* Null says that there was nothing at some moment. `_i`: the first try finds that; the others find no leader. */
START_TEST(a_client_that_no_leader_answers_gets_an_error)
{
    static const char *const commands[] = {"BLPOP k 0.01", "BLMOVE k l LEFT LEFT 0.01", "XREAD BLOCK 10 STREAMS k 0",
                                           "XREAD BLOCK 10 STREAMS k $"};
    const char *reply;

    for (unsigned i = 0; i < sizeof commands / sizeof commands[0]; i++) {
        (void)client_send(&a, commands[i]);
        if (_i == 1) {
            fake_finish_elements(i == 0 ? "+none" : i == 3 ? "-ERR no such key" : "*_");
        }
        while (*(reply = client_output(&a)) == '\0') {
            if (fake_first < fake_last) {
                refuse();
            } else {
                (void)uv_run(&fake_loop, UV_RUN_ONCE);
            }
        }
        ck_assert_ptr_eq(strstr(reply, _i == 0 ? "-TRYAGAIN " : "*-1\r\n"), reply);
    }
}
END_TEST

/* The same for CLIENT UNBLOCK, before anybody has looked. `_i` 1: with ERROR. */
START_TEST(a_client_that_is_unblocked_hears_nothing_untrue)
{
    struct client b;

    (void)client_send(&a, "BLPOP k 0");
    refuse();
    client_open(&b, 2);
    client_assert(&b, _i == 0 ? "CLIENT UNBLOCK 1" : "CLIENT UNBLOCK 1 ERROR", ":1\r\n");
    (void)uv_run(&fake_loop, UV_RUN_NOWAIT);
    if (_i == 0) {
        refuse();
    }
    ck_assert_ptr_nonnull(strstr(client_output(&a), _i == 0 ? "-TRYAGAIN " : "-UNBLOCKED "));
    client_assert(&b, "CLIENT UNBLOCK 1", ":0\r\n");
    client_close(&b);
}
END_TEST

/* The leader has added a command to the open batch. */
static void add(const char *line)
{
    const struct session *s = a.session;
    struct fake_words words;
    fake_split(&words, line);
    const struct store_request request = {.command = store_command_find(words.argv[0].iov_base, words.argv[0].iov_len),
                                          .argv = words.argv,
                                          .argc = words.argc};

    fake_added(fake_added_ctx, s->at->executor, &request);
    (void)uv_run(&fake_loop, UV_RUN_NOWAIT);
}

/* Its command comes into the same entry of the log, and nobody looks before. */
START_TEST(a_client_comes_right_behind_what_it_waits_for)
{
    ck_assert(fake_added == NULL);
    (void)client_send(&a, "BLPOP k l 0");
    fake_finish_elements(":0");
    add("RPUSH other 1");
    add("ZADD k 1 m");
    add("LPOP k");
    add("SET k 1");
    ck_assert_uint_eq(fake_first, fake_last);
    add("RPUSH l 1");
    fake_assert_oldest("BLPOP k l 0");
    add("RPUSH l 1"); /* nobody else waits */
    ck_assert_uint_eq(fake_last - fake_first, 1);
    fake_finish_elements("*_");
    add("RPUSH k 1");
    fake_assert_oldest("BLPOP k l 0");
    fake_finish_elements("*2 $k $v");
    ck_assert_str_eq(client_output(&a), "*2\r\n$1\r\nk\r\n$1\r\nv\r\n");
    ck_assert(fake_added == NULL);
}
END_TEST

/* Programs send such guards, and so do followers of 0.2.0 with `repeat-writes yes`. */
START_TEST(a_client_comes_behind_an_element_with_a_guard)
{
    static const char *const commands[] = {"IDMP p 1 RPUSH k 1", "CHECK NX other RPUSH k 1",
                                           "IDMP p 1 CHECK NX other RPUSH k 1"};

    (void)client_send(&a, "BLPOP k 0");
    fake_finish_elements("+none");
    add(commands[_i]);
    fake_assert_oldest("BLPOP k 0");
}
END_TEST

/* Another key of the client has changed, so it is about to look. */
START_TEST(a_client_that_is_about_to_look_keeps_its_turn)
{
    struct client b;

    (void)client_send(&a, "BLPOP k l 0");
    fake_finish_elements(":0");
    client_open(&b, 2);
    (void)client_send(&b, "BLPOP k 0");
    (void)uv_run(&fake_loop, UV_RUN_NOWAIT); /* another client waits for the key: so this one tries a turn later */
    fake_finish_elements("+none");
    fake_apply_line("RPUSH l v");
    add("RPUSH k 1");
    fake_assert_oldest("BLPOP k l 0");
    ck_assert_uint_eq(fake_last - fake_first, 1);
    fake_finish_elements("*2 $k $v");
    ck_assert_str_eq(client_output(&a), "*2\r\n$1\r\nk\r\n$1\r\nv\r\n");
    client_close(&b);
}
END_TEST

/* The element was refused, because the key is a string. That is no error of the client that waits. */
START_TEST(a_client_that_came_for_nothing_waits_on)
{
    static const char error[] = "WRONGTYPE Operation against a key holding the wrong kind of value";

    (void)client_send(&a, "BRPOPLPUSH k l 0");
    fake_finish_elements("+none");
    add("RPUSH k 1");
    fake_assert_oldest("BRPOPLPUSH k l 0");
    struct store_reply *reply = fake_begin();
    reply->ops->error(reply, error, strlen(error));
    fake_end();
    (void)uv_run(&fake_loop, UV_RUN_NOWAIT);
    fake_assert_oldest("TYPE k");
    fake_finish_elements("+string");
    ck_assert_str_eq(client_output(&a), "");
    ck_assert_uint_eq(fake_first, fake_last);
}
END_TEST

#define GROUPS 20u

/* Of each group one. The others come when that one has read, or has gone. */
START_TEST(a_new_entry_is_for_one_consumer_of_each_group)
{
    static struct client consumers[3 * GROUPS];
    char line[64];

    for (unsigned i = 0; i < 3 * GROUPS; i++) {
        client_open(&consumers[i], i + 2);
        (void)snprintf(line, sizeof line, "XREADGROUP GROUP g%u c%u BLOCK 0 STREAMS s s > >", i % GROUPS, i / GROUPS);
        (void)client_send(&consumers[i], line);
        fake_finish_elements("*_");
    }
    client_close(&consumers[0]);
    for (unsigned round = 0; round < 2; round++) {
        fake_apply_line("XADD s * f v");
        (void)uv_run(&fake_loop, UV_RUN_NOWAIT);
        ck_assert_uint_eq(fake_last - fake_first, GROUPS);
        for (unsigned i = 0; i < GROUPS; i++) {
            const char *command = fake_oldest()->text;
            const bool is_first = strncmp(command, "XREADGROUP GROUP g0 ", 20) == 0;
            ck_assert_ptr_nonnull(strstr(command, round + is_first == 0   ? " c0 "
                                                  : round + is_first == 1 ? " c1 "
                                                                          : " c2 "));
            fake_finish_elements("*1 *2 $s *0");
        }
    }
    for (unsigned i = 1; i < 3 * GROUPS; i++) {
        client_close(&consumers[i]);
    }
}
END_TEST

#define CROWD 300u /* more than are called at once */

/* One command brings an element for each. */
START_TEST(in_a_crowd_everybody_is_called)
{
    static struct client crowd[CROWD];
    struct iovec argv[CROWD + 2] = {{"RPUSH", 5}, {"k", 1}};
    const struct session *s = a.session;
    const struct store_request request = {
        .command = store_command_find("RPUSH", 5), .argv = argv, .argc = sizeof argv / sizeof argv[0]};
    unsigned served = 0;

    for (unsigned i = 0; i < CROWD; i++) {
        argv[i + 2] = (struct iovec){"v", 1};
        client_open(&crowd[i], i + 2);
        (void)client_send(&crowd[i], "BLPOP k 0");
        (void)uv_run(&fake_loop, UV_RUN_NOWAIT);
        fake_finish_elements("+none");
    }
    fake_added(fake_added_ctx, s->at->executor, &request);
    (void)uv_run(&fake_loop, UV_RUN_NOWAIT);
    ck_assert_uint_lt(fake_last - fake_first, CROWD);
    while (fake_first < fake_last) {
        const bool is_not_yet_blocked = strcmp(fake_oldest()->text, "TYPE k") == 0;
        served += !is_not_yet_blocked;
        fake_finish_elements(is_not_yet_blocked ? "+list" : "*2 $k $v");
        (void)uv_run(&fake_loop, UV_RUN_NOWAIT);
    }
    ck_assert_uint_eq(served, CROWD);
    for (unsigned i = 0; i < CROWD; i++) {
        client_close(&crowd[i]);
    }
}
END_TEST

/* The same for consumers of a group. Those who are not called at first are called as soon as others leave. */
START_TEST(in_a_crowd_each_consumer_gets_an_entry)
{
    static struct client crowd[CROWD];
    unsigned served = 0;

    fake_apply_line("XGROUP CREATE s g $ MKSTREAM");
    for (unsigned i = 0; i < CROWD; i++) {
        client_open(&crowd[i], i + 2);
        (void)client_send(&crowd[i], "XREADGROUP GROUP g c COUNT 1 BLOCK 0 STREAMS s >");
        fake_finish_elements("*_");
    }
    for (unsigned i = 0; i < CROWD; i++) {
        fake_apply_line("XADD s * f v");
    }
    (void)uv_run(&fake_loop, UV_RUN_NOWAIT);
    ck_assert_uint_lt(fake_last - fake_first, CROWD);
    for (unsigned round = 0; fake_first < fake_last; round++) { /* one entry of the log for each round */
        ck_assert_uint_lt(round, 2);
        const unsigned n = fake_last - fake_first;
        for (unsigned i = 0; i < n; i++) {
            fake_apply_line("XREADGROUP GROUP g c COUNT 1 STREAMS s >");
        }
        for (unsigned i = 0; i < n; i++) {
            fake_finish_elements("*1 *2 $s *0");
        }
        served += n;
        (void)uv_run(&fake_loop, UV_RUN_NOWAIT);
    }
    ck_assert_uint_eq(served, CROWD);
    for (unsigned i = 0; i < CROWD; i++) {
        client_close(&crowd[i]);
    }
}
END_TEST

/* Both clients wait for `l`. The first one is woken for it, but gets nothing from it. `_i`: it takes an element of `k`;
 * it is refused until its time is over. */
START_TEST(who_leaves_a_key_untouched_wakes_the_next_client)
{
    struct client b;

    client_open(&b, 2);
    (void)client_send(&a, _i == 0 ? "BLPOP k l 0" : "BLPOP l 1000");
    fake_finish_elements(_i == 0 ? ":0" : "+none");
    (void)client_send(&b, "BLPOP l 0");
    (void)uv_run(&fake_loop, UV_RUN_NOWAIT); /* another client waits for the key: so this one tries a turn later */
    fake_finish_elements("+none");
    add("RPUSH l 1");
    fake_assert_oldest(_i == 0 ? "BLPOP k l 0" : "BLPOP l 1000");
    if (_i == 0) {
        fake_finish_elements("*2 $k $v");
        ck_assert_str_eq(client_output(&a), "*2\r\n$1\r\nk\r\n$1\r\nv\r\n");
    } else {
        refuse();
        ck_assert(session_unblock(a.session, false)); /* its time is over now, however slow this machine is */
    }
    while (_i == 1 && *client_output(&a) == '\0') {
        if (fake_first < fake_last) {
            refuse();
        } else {
            (void)uv_run(&fake_loop, UV_RUN_ONCE);
        }
    }
    (void)uv_run(&fake_loop, UV_RUN_NOWAIT);
    fake_assert_oldest("TYPE l");
    fake_finish_elements("+list");
    (void)uv_run(&fake_loop, UV_RUN_NOWAIT);
    fake_assert_oldest("BLPOP l 0");
    fake_finish_elements("*2 $l $v");
    ck_assert_str_eq(client_output(&b), "*2\r\n$1\r\nl\r\n$1\r\nv\r\n");
    client_close(&b);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("wait");
    TCase *tcase = tcase_create("all");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, it_begins_behind_earlier_requests);
    tcase_add_test(tcase, a_client_that_ends_its_input_gets_what_is_taken_for_it);
    tcase_add_test(tcase, a_client_that_ends_its_input_does_not_wait);
    tcase_add_loop_test(tcase, a_client_that_has_ended_its_input_gives_its_turn_away, 0, 3);
    tcase_add_test(tcase, no_request_is_taken_until_it_ends);
    tcase_add_test(tcase, the_deadline_asks_for_an_answer);
    tcase_add_test(tcase, a_deadline_that_has_passed_counts_at_once);
    tcase_add_test(tcase, an_answer_is_looked_for_after_each_event);
    tcase_add_test(tcase, many_waits_are_checked_over_several_turns_and_then_cost_nothing);
    tcase_add_test(tcase, closing_the_connection_releases_it);
    tcase_add_test(tcase, an_endless_wait_ends_with_the_input);
    tcase_add_test(tcase, other_waits_go_on);
    tcase_add_test(tcase, a_muted_answer_is_not_written);
    tcase_add_test(tcase, a_waiting_client_counts_as_blocked);
    tcase_add_test(tcase, a_client_is_blocked_when_it_has_found_nothing);
    tcase_add_test(tcase, a_turn_is_given_away_after_a_try);
    tcase_add_test(tcase, a_command_that_names_no_key_is_tried_at_once);
    tcase_add_loop_test(tcase, a_client_that_no_leader_answers_gets_an_error, 0, 2);
    tcase_add_loop_test(tcase, a_client_that_is_unblocked_hears_nothing_untrue, 0, 2);
    tcase_add_test(tcase, a_client_comes_right_behind_what_it_waits_for);
    tcase_add_loop_test(tcase, a_client_comes_behind_an_element_with_a_guard, 0, 3);
    tcase_add_test(tcase, a_client_that_is_about_to_look_keeps_its_turn);
    tcase_add_test(tcase, a_client_that_came_for_nothing_waits_on);
    tcase_add_test(tcase, a_new_entry_is_for_one_consumer_of_each_group);
    tcase_add_test(tcase, in_a_crowd_everybody_is_called);
    tcase_add_test(tcase, in_a_crowd_each_consumer_gets_an_entry);
    tcase_add_loop_test(tcase, who_leaves_a_key_untouched_wakes_the_next_client, 0, 2);
    tcase_add_loop_test(tcase, the_outcome_decides_whether_a_refused_client_waits, 0, 2);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
