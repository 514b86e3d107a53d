/* Commands with very many arguments, which a node answers by itself: they must not keep its other clients waiting. */
#include "tests/unit/fake_node.h"
#include "tests/unit/suite.h"

#define WORDS 65535u

static struct client a;
static struct iovec words[WORDS + 1];
static char names[4096][8];

static struct iovec text(const char *word)
{
    return (struct iovec){(void *)(uintptr_t)word, strlen(word)};
}

static void setup(void)
{
    fake_setup();
    client_open(&a, 1);
}

static void teardown(void)
{
    client_close(&a);
    while (fake_first < fake_last) {
        fake_end();
    }
    fake_teardown();
}

/* The command, and behind it the last word again and again. */
static void send_repeated(const char *const *first, unsigned n, unsigned argc)
{
    for (unsigned i = 0; i < argc; i++) {
        words[i] = text(first[i < n ? i : n - 1]);
    }
    (void)fake_callbacks.request(a.session, &a.conn, words, argc);
}

START_TEST(there_is_a_bound)
{
    static const char *const watch[] = {"watch", "k"}, *const list[] = {"client", "list", "id", "1"};
    send_repeated(watch, 2, WORDS + 1);
    ck_assert_str_eq(client_output(&a), "-ERR 'watch' takes at most 65534 arguments\r\n");
    send_repeated(list, 4, WORDS + 1);
    ck_assert_str_eq(client_output(&a), "-ERR 'client' takes at most 65534 arguments\r\n");
}
END_TEST

START_TEST(a_client_is_listed_once)
{
    static const char *const list[] = {"client", "list", "id", "1"};
    send_repeated(list, 4, WORDS);
    const char *line = client_output(&a);
    ck_assert_int_eq(line[0], '$');
    ck_assert_ptr_null(strstr(strstr(line, "id=1 ") + 1, "id=1 "));
    send_repeated(list, 4, 4);
    ck_assert_ptr_nonnull(strstr(client_output(&a), "id=1 "));
}
END_TEST

/* Each word was compared with all watched keys. */
START_TEST(watched_keys_are_found_quickly)
{
    static const char *const again[] = {"watch", "4095"};
    words[0] = text("watch");
    for (unsigned i = 0; i < 4096; i++) {
        (void)snprintf(names[i], sizeof names[i], "%04u", i);
        words[1 + i] = text(names[i]);
    }
    (void)fake_callbacks.request(a.session, &a.conn, words, 4097);
    struct store_reply *reply = fake_begin();
    reply->ops->aggregate(reply, STORE_ARRAY, 4096);
    for (unsigned i = 0; i < 4096; i++) {
        reply->ops->integer(reply, 7);
    }
    fake_end();
    ck_assert_str_eq(client_output(&a), "+OK\r\n");
    for (unsigned i = 0; i < 40; i++) {
        send_repeated(again, 2, WORDS);
        ck_assert_str_eq(client_output(&a), "+OK\r\n");
    }
    client_assert(&a, "WATCH other", "-ERR Too many watched keys\r\n");
    client_assert(&a, "UNWATCH", "+OK\r\n");
    client_assert(&a, "WATCH other", "");
    fake_finish_elements("*1 :7");
}
END_TEST

START_TEST(commands_are_not_described_again_and_again)
{
    static const char *const docs[] = {"command", "docs", "client"}, *const info[] = {"command", "info", "client"};
    send_repeated(docs, 3, WORDS);
    ck_assert_str_eq(client_output(&a), "-ERR More commands are named than there are\r\n");
    send_repeated(info, 3, WORDS);
    ck_assert_str_eq(client_output(&a), "-ERR More commands are named than there are\r\n");
    send_repeated(docs, 3, 5);
    ck_assert_int_eq(client_output(&a)[0], '*');
}
END_TEST

static void queue(const char *command, unsigned n)
{
    client_assert(&a, "MULTI", "+OK\r\n");
    for (unsigned i = 0; i < n; i++) {
        client_assert(&a, command, "+QUEUED\r\n");
    }
}

START_TEST(replies_of_a_transaction_have_a_bound)
{
    queue("COMMAND DOCS", 10);
    fake_config.client_output_bytes = 1024 * 1024;
    (void)client_send(&a, "EXEC");
    while (!a.conn.out.failed) {
        (void)uv_run(&fake_loop, UV_RUN_NOWAIT);
    }
    ck_assert(a.conn.out.full); /* the connection closes */
}
END_TEST

START_TEST(a_long_transaction_leaves_turns_to_others)
{
    struct client b;
    client_open(&b, 2);
    fake_step_us = 100;
    for (unsigned with_stored = 0; with_stored < 2; with_stored++) {
        unsigned turns = 0;
        queue("COMMAND DOCS", 200);
        if (with_stored != 0) {
            client_assert(&a, "GET k", "+QUEUED\r\n");
        }
        ck_assert(!client_send(&a, "EXEC")); /* nothing more is taken until it has ended */
        if (with_stored != 0) {
            fake_finish_elements("*1 $last");
        }
        for (; a.conn.out.len == 0; turns++) {
            client_assert(&b, "ECHO hi", "$2\r\nhi\r\n");
            (void)uv_run(&fake_loop, UV_RUN_NOWAIT);
        }
        ck_assert_uint_ge(turns, 2);
        ck_assert_int_eq(memcmp(a.conn.out.data, with_stored != 0 ? "*201\r\n" : "*200\r\n", 6), 0);
        ck_assert(with_stored == 0 || memcmp(a.conn.out.data + a.conn.out.len - 6, "last\r\n", 6) == 0);
        resp_buffer_clear(&a.conn.out);
        client_assert(&a, "ECHO hi", "$2\r\nhi\r\n");
    }
    queue("COMMAND DOCS", 200);
    (void)client_send(&a, "EXEC"); /* and the connection closes in the middle */
    client_close(&b);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("many_words");
    TCase *tests = tcase_create("many_words");
#ifdef __SANITIZE_THREAD__
    tcase_set_timeout(tests, 20);
#endif
    tcase_add_checked_fixture(tests, setup, teardown);
    tcase_add_test(tests, there_is_a_bound);
    tcase_add_test(tests, a_client_is_listed_once);
    tcase_add_test(tests, watched_keys_are_found_quickly);
    tcase_add_test(tests, commands_are_not_described_again_and_again);
    tcase_add_test(tests, replies_of_a_transaction_have_a_bound);
    tcase_add_test(tests, a_long_transaction_leaves_turns_to_others);
    suite_add_tcase(suite, tests);
    return suite_run(suite);
}
