/* DUMP and RESTORE of hostile payloads: a node must go on with other things, whatever they say. */
#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "store/rdb.h"
#include "tests/unit/admitted.h"
#include "tests/unit/store_probe.h"
#include "tests/unit/suite.h"

static struct probe probe;
static unsigned n_asked;

static bool ask_cb(void *ctx)
{
    (void)ctx;
    n_asked++;
    return true;
}

static void setup(void)
{
    const struct store_pause pause = {.ask = ask_cb};
    probe_init(&probe);
    store_set_pause(probe.store, &pause);
}

static void teardown(void)
{
    probe_fini(&probe);
}

/* --- Payloads ----------------------------------------------------------------------------------------------------- */

static uint8_t *payload;
static size_t payload_len;

static void put(const void *bytes, size_t len)
{
    memcpy(payload + payload_len, bytes, len);
    payload_len += len;
}

static void put_length(uint64_t length)
{
    payload_len += rdb_put_length(payload + payload_len, length);
}

/* `bytes` as they are, then a copy of the last `period` ones, `n` times: 3 bytes stand for 264. */
static size_t compress(uint8_t *to, const void *bytes, uint8_t len, uint8_t period, size_t n)
{
    uint8_t *at = to;
    *at++ = (uint8_t)(len - 1);
    memcpy(at, bytes, len);
    at += len;
    for (size_t left = n * period; left > 0;) {
        const size_t run = left > 264 + 9 ? 264 : left > 264 ? left - 9 : left;
        ck_assert_uint_ge(run, 9);
        *at++ = 0xe0;
        *at++ = (uint8_t)(run - 9);
        *at++ = (uint8_t)(period - 1);
        left -= run;
    }
    memcpy(at, "\0\xff", 2); /* the end of the listpack */
    return (size_t)(at + 2 - to);
}

/* A node of a stream with this id: a listpack of `head` and copies of its last bytes. */
static void put_node(uint8_t id, const char *head, uint8_t head_len, uint8_t period, size_t n)
{
    static uint8_t packed[65536];
    uint8_t bytes[32];
    const uint32_t whole = 6 + head_len + (uint32_t)n * period + 1;
    for (unsigned i = 0; i < 4; i++) {
        bytes[i] = (uint8_t)(whole >> 8 * i);
    }
    memset(bytes + 4, 0xff, 2);
    memcpy(bytes + 6, head, head_len);
    const size_t len = compress(packed, bytes, (uint8_t)(6 + head_len), period, n);
    put_length(16);
    put((uint8_t[16]){[15] = id}, 16);
    put("\xc3", 1);
    put_length(len);
    put_length(whole);
    put(packed, len);
}

static void payload_begin(unsigned nodes)
{
    payload = malloc(65536 + nodes * 64);
    payload_len = 0;
    put("\x0f", 1);
    put_length(nodes);
}

/* Length, last id and groups of the stream; version and checksum. */
static struct iovec payload_end(void)
{
    put("\0\0\0\0", 4);
    rdb_footer(payload + payload_len, RDB_VERSION, rdb_crc64(0, payload, payload_len));
    return (struct iovec){payload, payload_len + RDB_FOOTER_BYTES};
}

/* --- Tests -------------------------------------------------------------------------------------------------------- */

START_TEST(deleted_entries_pause)
{
    static const char head[] = "\x00\x01\xf2\x40\x0d\x03\x04\x01\x01\x07\x01\x00\x01" /* no entry, 200000 deleted */
                               "\x03\x01\x00\x01\x00\x01\x07\x01\x04\x01";
    payload_begin(1);
    put_node(0, head, sizeof head - 1, 10, 199999);
    const struct iovec argv[] = {{"RESTORE", 7}, {"s", 1}, {"0", 1}, payload_end()};
    ck_assert_uint_lt(payload_len, 32768);
    ck_assert_str_eq(probe_execute(&probe, argv, 4), "+OK");
    ck_assert_str_eq(probe_ask(&probe, "XLEN s"), ":0");
    ck_assert_uint_ge(n_asked, 50);
    free(payload);
}
END_TEST

/* What a leader expects of a stream of `nodes` nodes, each with one entry whose `names` names have 1 byte each. */
static uint64_t bound_of(unsigned nodes, unsigned names)
{
    const char head[] = {1, 1, 0, 1, (char)(0xc0 | names >> 8), (char)names, 2, 7, 1};
    payload_begin(nodes);
    for (unsigned i = 0; i < nodes; i++) {
        put_node(0, head, sizeof head, 2, names - 1);
    }
    const struct iovec argv[] = {{"RESTORE", 7}, {"s", 1}, {"0", 1}, payload_end()};
    const struct store_request request = {.command = store_command_find("RESTORE", 7), .argv = argv, .argc = 4};
    const uint64_t bound = admitted_bytes(probe.store, &request);
    free(payload);
    return bound;
}

/* The leader can't pause while it looks at a command that is not logged yet. */
START_TEST(names_of_fields_are_looked_for_in_some_nodes)
{
    const uint64_t few = bound_of(1000, 20), many = bound_of(30000, 20);
    ck_assert_uint_le(many, 30 * few);
    ck_assert_uint_gt(bound_of(30000, 500), 100 * bound_of(1000, 500)); /* the others may have longer ones */
}
END_TEST

/* Many fields in one entry of a stream, and many bytes in a string, are written step by step. */
START_TEST(dumps_pause)
{
    enum { WORDS = 3 + 2 * 60000 };
    static struct iovec argv[WORDS] = {{"XADD", 4}, {"long", 4}, {"*", 1}};
    static const char *const keys[] = {"string", "long"};
    for (unsigned i = 3; i < WORDS; i++) {
        argv[i] = (struct iovec){"abc", 3};
    }
    (void)probe_execute(&probe, argv, WORDS);
    (void)probe_ask(&probe, "SETRANGE string 20000000 x");
    for (unsigned i = 0; i < 2; i++) {
        const struct iovec dump[] = {{"DUMP", 4}, {(void *)(uintptr_t)keys[i], strlen(keys[i])}};
        n_asked = 0;
        probe.len = 0;
        store_read(probe.store, store_command_find("DUMP", 4), dump, 2, &probe.base);
        ck_assert_uint_ge(n_asked, 10);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("dump_work");
    TCase *tc = tcase_create("all");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_test(tc, deleted_entries_pause);
    tcase_add_test(tc, dumps_pause);
    tcase_add_test(tc, names_of_fields_are_looked_for_in_some_nodes);
    suite_add_tcase(suite, tc);
    return suite_run(suite);
}
