/* Long work of the store lets its owner pause, and nothing depends on where it did. */
#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "tests/unit/store_probe.h"
#include "tests/unit/suite.h"

static struct probe probe;
static unsigned n_asked, give_up_after; /* 0: never */
static uint64_t digest_before;

static bool ask_cb(void *ctx)
{
    (void)ctx;
    n_asked++;
    if (digest_before != 0) {
        ck_assert_uint_eq(store_digest(probe.store), digest_before);
    }
    return give_up_after == 0 || n_asked < give_up_after;
}

static void setup(void)
{
    const struct store_pause pause = {.ask = ask_cb};
    probe_init(&probe);
    store_set_pause(probe.store, &pause);
    n_asked = give_up_after = 0;
    digest_before = 0;
}

static void teardown(void)
{
    probe_fini(&probe);
}

static void fill(unsigned keys)
{
    char text[64];
    for (unsigned i = 0; i < keys; i++) {
        (void)snprintf(text, sizeof text, "SET key%u x", i);
        (void)probe_ask(&probe, text);
    }
}

/* All fields of a command are one change of the string. Each one that has changed takes a revision, as in older
 * versions. */
START_TEST(bitfield_reads_a_long_string_once)
{
    (void)probe_ask(&probe, "SETRANGE bits 20000000 x");
    const uint64_t revision = store_revision(probe.store);
    n_asked = 0;
    ck_assert_str_eq(probe_ask(&probe,
                               "BITFIELD bits INCRBY u8 0 1 SET u8 #1000000 7 SET u8 #1000000 7 INCRBY u8 #19 2 "
                               "INCRBY u8 0 1 GET u8 0 INCRBY u8 8 1 INCRBY u8 16 1 INCRBY u8 24 1"),
                     "*9 :1 :0 :7 :2 :2 :2 :1 :1 :1");
    ck_assert_uint_le(n_asked, 60);
    ck_assert_uint_eq(store_revision(probe.store), revision + 7);
    ck_assert_str_eq(probe_ask(&probe, "BITFIELD new SET u8 #9 1 GET u8 #9 SET u8 0 0"), "*3 :0 :1 :0");
    ck_assert_uint_eq(store_revision(probe.store), revision + 9);
}
END_TEST

/* The owner is asked at least once for each megabyte that is touched. */
START_TEST(writes_of_large_values_pause)
{
    static const char *const commands[] = {"SETRANGE key0 20000000 x", "COPY key0 key1", "RENAME key1 key2",
                                           "SETRANGE key2 30000000 z", "GETSET key2 1",  "DEL key0"};
    for (unsigned i = 0; i < sizeof commands / sizeof commands[0]; i++) {
        n_asked = 0;
        digest_before = store_digest(probe.store);
        (void)probe_ask(&probe, commands[i]);
        digest_before = 0;
        ck_assert_msg(n_asked >= 15, "%s: asked %u times", commands[i], n_asked);
    }
}
END_TEST

START_TEST(many_keys_pause)
{
    enum { KEYS = 15000 };
    static char names[KEYS][12];
    static struct iovec argv[KEYS + 1] = {{"EXISTS", 6}};
    for (unsigned i = 0; i < KEYS; i++) {
        argv[i + 1] = (struct iovec){names[i], (size_t)snprintf(names[i], sizeof names[i], "key%u", i)};
    }
    fill(KEYS);
    n_asked = 0;
    (void)probe_ask(&probe, "KEYS nosuch*");
    ck_assert_uint_ge(n_asked, 5);
    n_asked = 0;
    (void)probe_ask(&probe, "SCAN 0 COUNT 1000000");
    ck_assert_uint_ge(n_asked, 10);
    n_asked = 0;
    (void)probe_execute(&probe, argv, KEYS + 1);
    ck_assert_uint_ge(n_asked, 5);
    argv[0] = (struct iovec){"DEL", 3};
    n_asked = 0;
    digest_before = store_digest(probe.store);
    (void)probe_execute(&probe, argv, KEYS + 1);
    ck_assert_uint_ge(n_asked, 10);
    digest_before = 0;
    ck_assert_uint_eq(store_keys(probe.store), 0);
}
END_TEST

/* One name and one pattern can take longer than a million keys. */
START_TEST(a_costly_pattern_pauses)
{
    char command[20000] = "SET ", *at = command + 4;
    memset(at, 'a', 9000);
    memcpy(at + 9000, " 1", 3);
    (void)probe_ask(&probe, command);
    n_asked = 0;
    memcpy(command, "KEYS *", 6);
    memset(command + 6, 'a', 4500);
    memcpy(command + 4506, "b", 2);
    ck_assert_str_eq(probe_ask(&probe, command), "*0");
    ck_assert_uint_ge(n_asked, 100);
}
END_TEST

/* A set is compared in one go, with each byte of a name. */
START_TEST(a_pattern_with_a_long_set_pauses)
{
    static char command[100000] = "SET ", *at = command + 4;
    memset(at, 'a', 1000);
    memcpy(at + 1000, " 1", 3);
    (void)probe_ask(&probe, command);
    n_asked = 0;
    memset(command, 'b', sizeof command);
    memcpy(command, "KEYS *[", 7);
    memcpy(command + sizeof command - 2, "]", 2);
    ck_assert_str_eq(probe_ask(&probe, command), "*0");
    ck_assert_uint_ge(n_asked, 400);
}
END_TEST

START_TEST(a_read_can_be_given_up_and_done_again)
{
    const struct store_command *keys = store_command_find("KEYS", 4);
    const struct iovec argv[] = {{"KEYS", 4}, {"*", 1}};
    fill(20000);
    n_asked = 0;
    give_up_after = 2;
    store_read(probe.store, keys, argv, 2, NULL);
    ck_assert_uint_eq(n_asked, 2);
    store_read_aborted(probe.store);
    give_up_after = 0;
    store_read(probe.store, keys, argv, 2, NULL);
    ck_assert_uint_ge(n_asked, 10);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("store_pause");
    TCase *tc = tcase_create("all");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_test(tc, writes_of_large_values_pause);
    tcase_add_test(tc, bitfield_reads_a_long_string_once);
    tcase_add_test(tc, many_keys_pause);
    tcase_add_test(tc, a_costly_pattern_pauses);
    tcase_add_test(tc, a_pattern_with_a_long_set_pauses);
    tcase_add_test(tc, a_read_can_be_given_up_and_done_again);
    suite_add_tcase(suite, tc);
    return suite_run(suite);
}
