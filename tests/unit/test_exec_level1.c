/* Forwarded requests and their replies, as nodes of feature level 1 write them. */
#include "cmd/lockstepd/executor/remote/level1.h"

#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/executor/render.h"
#include "tests/unit/bytes.h"
#include "tests/unit/suite.h"

static struct iovec set[3], get[2];
static struct store_queued both[2];
static struct store_watch watch;

static void setup(void)
{
    set[0] = text("SET");
    set[1] = text("k");
    set[2] = text("");
    get[0] = text("get");
    get[1] = text("key");
    both[0] = (struct store_queued){set, 3, 0};
    both[1] = (struct store_queued){get, 2, 0};
    watch = (struct store_watch){.key = text("w"), .revision = 258};
}

static struct store_record *sample(int i)
{
    const struct store_request requests[] = {
        {.command = store_command_find("set", 3), .argv = set, .argc = 3},
        {.command = store_command_find("get", 3), .argv = get, .argc = 2},
        {.watches = &watch, .n_watches = 1, .commands = both, .n_commands = 2},
        {.n_commands = 0},
    };
    struct store_record *record = store_record_new(&requests[i]);
    ck_assert_ptr_nonnull(record);
    return record;
}

START_TEST(bytes_are_those_of_level_1)
{
    static const struct {
        const char *bytes;
        size_t len;
    } rows[] = {
        {"\3\0\0\0\3\0\0\0set\1\0\0\0k\0\0\0\0", 20},
        {"\2\0\0\0\3\0\0\0get\3\0\0\0key", 18},
        {"\1\0\0\0\2\0\0\0\2\1\0\0\0\0\0\0\1\0\0\0w\3\0\0\0\3\0\0\0set\1\0\0\0k\0\0\0\0\2\0\0\0\3\0\0\0get\3\0\0\0key",
         59},
        {"\0\0\0\0\0\0\0\0", 8},
    };
    struct store_record *record = sample(_i);
    struct resp_buffer out = {0};
    ck_assert(level1_write(&out, record));
    ck_assert_uint_eq(out.len, rows[_i].len);
    ck_assert_mem_eq(out.data, rows[_i].bytes, out.len);

    struct store_record *again = level1_read((const uint8_t *)out.data, out.len, _i >= 2);
    ck_assert_ptr_nonnull(again);
    ck_assert_uint_eq(again->len, record->len);
    ck_assert_mem_eq(again->bytes, record->bytes, record->len);
    free(again);
    free(record);
    resp_buffer_fini(&out);
}
END_TEST

START_TEST(damaged_bytes_are_refused)
{
    struct store_record *record = sample(_i);
    struct resp_buffer out = {0};
    ck_assert(level1_write(&out, record));
    for (size_t len = 0; len < out.len; len++) {
        ck_assert_ptr_null(level1_read((const uint8_t *)out.data, len, _i >= 2));
    }
    resp_buffer_append(&out, "", 1);
    ck_assert_ptr_null(level1_read((const uint8_t *)out.data, out.len, _i >= 2));
    out.len--;
    for (size_t i = 0; i < out.len; i++) { /* any outcome but a crash: sanitizers watch */
        out.data[i] = (char)(out.data[i] ^ 0x41);
        free(level1_read((const uint8_t *)out.data, out.len, _i >= 2));
        out.data[i] = (char)(out.data[i] ^ 0x41);
    }
    free(record);
    resp_buffer_fini(&out);
}
END_TEST

/* --- Replies ------------------------------------------------------------------------------------------------------ */

static void give_sample(struct store_reply *to)
{
    to->ops->aggregate(to, STORE_ARRAY, 7);
    to->ops->status(to, "OK");
    to->ops->error(to, "ERR no", 6);
    to->ops->aggregate(to, STORE_MAP, 1);
    to->ops->bulk(to, "a\r\nb", 4);
    to->ops->integer(to, -7);
    to->ops->aggregate(to, STORE_SET, 1);
    to->ops->real(to, 0.5);
    to->ops->null(to);
    to->ops->bulk(to, "", 0);
    to->ops->aggregate(to, STORE_ARRAY, 0);
}

/* RESP3 tells all kinds apart, but for the two nulls. */
START_TEST(a_rendered_reply_is_recorded)
{
    struct reply_record direct, read;
    struct resp_buffer out = {0};
    struct render render;
    reply_record_init(&direct);
    reply_record_init(&read);
    give_sample(&direct.reply);
    render_init(&render, &out, 3);
    give_sample(&render.reply);
    ck_assert(render_read(&read, (const uint8_t *)out.data, out.len));
    ck_assert_uint_eq(read.len, direct.len);
    ck_assert_mem_eq(read.data, direct.data, read.len);
    for (size_t len = 0; len < out.len; len++) {
        reply_record_clear(&read);
        ck_assert(!render_read(&read, (const uint8_t *)out.data, len));
    }
    reply_record_fini(&direct);
    reply_record_fini(&read);
    resp_buffer_fini(&out);
}
END_TEST

START_TEST(malformed_replies_are_refused)
{
    static const char *const malformed[] = {
        "",       "\r\n",  "+OK",          "?\r\n",           "*2\r\n:1\r\n", "$5\r\nabc\r\n",
        "$x\r\n", ":\r\n", ":1\r\n:2\r\n", "*99999999999\r\n"};
    for (size_t i = 0; i < sizeof malformed / sizeof malformed[0]; i++) {
        struct reply_record read;
        reply_record_init(&read);
        ck_assert(!render_read(&read, (const uint8_t *)malformed[i], strlen(malformed[i])));
        reply_record_fini(&read);
    }
}
END_TEST

START_TEST(verbatim_strings_and_long_status_lines_are_read)
{
#define HELP "    Return the currently active channels matching a <pattern> (default: '*')."
    static const char resp[] = "*2\r\n=8\r\ntxt:a\r\nb\r\n+" HELP "\r\n";
    struct reply_record direct, read;
    reply_record_init(&direct);
    reply_record_init(&read);
    direct.reply.ops->aggregate(&direct.reply, STORE_ARRAY, 2);
    direct.reply.ops->bulk(&direct.reply, "a\r\nb", 4);
    direct.reply.ops->status(&direct.reply, HELP);
    ck_assert(render_read(&read, resp, sizeof resp - 1));
    ck_assert_uint_eq(read.len, direct.len);
    ck_assert_mem_eq(read.data, direct.data, read.len);
    ck_assert(!render_read(&read, "=2\r\ntx\r\n", 8));
    reply_record_fini(&direct);
    reply_record_fini(&read);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("exec_level1");
    TCase *tests = tcase_create("exec_level1");
    tcase_add_checked_fixture(tests, setup, NULL);
    tcase_add_loop_test(tests, bytes_are_those_of_level_1, 0, 4);
    tcase_add_loop_test(tests, damaged_bytes_are_refused, 0, 4);
    tcase_add_test(tests, a_rendered_reply_is_recorded);
    tcase_add_test(tests, malformed_replies_are_refused);
    tcase_add_test(tests, verbatim_strings_and_long_status_lines_are_read);
    suite_add_tcase(suite, tests);
    return suite_run(suite);
}
