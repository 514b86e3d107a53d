/* Replies as bytes: recorded, looked into, and given to another sink. */
#include "store/reply_record.h"

#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/executor/render.h"
#include "tests/unit/golden.h"
#include "tests/unit/suite.h"

static struct reply_record record;
static struct store_reply *r;

static void setup(void)
{
    reply_record_init(&record);
    r = &record.reply;
}

static void teardown(void)
{
    reply_record_fini(&record);
}

/* One of everything, nested. */
static void give_sample(struct store_reply *to)
{
    to->ops->open(to);
    to->ops->status(to, "OK");
    to->ops->error(to, "ERR no", 6);
    to->ops->aggregate(to, STORE_MAP, 2);
    to->ops->bulk(to, "a\r\n\0b", 5);
    to->ops->integer(to, -7);
    to->ops->bulk(to, "", 0);
    to->ops->open(to);
    to->ops->real(to, 0.5);
    to->ops->null(to);
    to->ops->close(to, STORE_SET, 2);
    to->ops->null_array(to);
    to->ops->bulk_begin(to, 3);
    to->ops->bulk_chunk(to, "xy", 2);
    to->ops->bulk_chunk(to, "z", 1);
    to->ops->close(to, STORE_ARRAY, 5);
}

static void assert_rendered(int proto, void (*give)(struct store_reply *to))
{
    struct resp_buffer direct, played;
    struct render render;
    struct reply_reader reader;

    resp_buffer_init(&direct);
    resp_buffer_init(&played);
    render_init(&render, &direct, proto);
    give(&render.reply);
    give(r);
    ck_assert(!record.failed);
    ck_assert(reply_check(record.data, record.len));
    reply_reader_init(&reader, record.data, record.len);
    render_init(&render, &played, proto);
    reply_play(&reader, &render.reply);
    ck_assert_uint_eq(reader.left, 0);
    ck_assert_uint_eq(played.len, direct.len);
    ck_assert_mem_eq(played.data, direct.data, direct.len);
    resp_buffer_fini(&direct);
    resp_buffer_fini(&played);
}

START_TEST(a_recorded_reply_is_rendered_as_the_reply_itself)
{
    assert_rendered(2, give_sample);
    reply_record_clear(&record);
    assert_rendered(3, give_sample);
}
END_TEST

static void give_pairs(struct store_reply *to)
{
    to->ops->aggregate(to, STORE_PAIRS, 2);
    for (int i = 0; i < 2; i++) {
        to->ops->aggregate(to, STORE_PAIR, 2);
        to->ops->integer(to, i);
        to->ops->real(to, 1.5);
    }
}

START_TEST(pairs_are_rendered_as_the_reply_itself)
{
    assert_rendered(2, give_pairs);
    reply_record_clear(&record);
    assert_rendered(3, give_pairs);
}
END_TEST

static void give_table(struct store_reply *to)
{
    to->ops->open(to);
    to->ops->aggregate(to, STORE_ROW, 2);
    to->ops->integer(to, 1);
    to->ops->real(to, 1.5);
    to->ops->close(to, STORE_TABLE, 1);
}

START_TEST(tables_are_rendered_as_the_reply_itself)
{
    assert_rendered(2, give_table);
    reply_record_clear(&record);
    assert_rendered(3, give_table);
}
END_TEST

static void give_many(struct store_reply *to)
{
    enum { N = 50000 };
    to->ops->aggregate(to, STORE_ARRAY, N);
    for (int i = 0; i < N; i++) {
        to->ops->integer(to, i);
    }
}

START_TEST(a_record_grows)
{
    assert_rendered(2, give_many);
}
END_TEST

START_TEST(elements_are_read_one_by_one)
{
    struct reply_reader reader;
    struct reply_element e;

    give_sample(r);
    reply_reader_init(&reader, record.data, record.len);
    reply_next(&reader, &e);
    ck_assert_int_eq(e.kind, REPLY_ARRAY);
    ck_assert_uint_eq(e.n, 5);
    reply_next(&reader, &e);
    ck_assert_int_eq(e.kind, REPLY_STATUS);
    ck_assert_str_eq(e.text.iov_base, "OK");
    ck_assert_uint_eq(e.text.iov_len, 2);
    reply_next(&reader, &e);
    ck_assert_int_eq(e.kind, REPLY_ERROR);
    ck_assert_uint_eq(e.text.iov_len, 6);
    reply_next(&reader, &e);
    ck_assert_int_eq(e.kind, REPLY_MAP);
    ck_assert_uint_eq(e.n, 2);
    reply_next(&reader, &e);
    ck_assert_int_eq(e.kind, REPLY_BULK);
    ck_assert_uint_eq(e.text.iov_len, 5);
    reply_next(&reader, &e);
    ck_assert_int_eq(e.kind, REPLY_INTEGER);
    ck_assert_int_eq(e.integer, -7);
}
END_TEST

/* Each prefix is too short, and a byte more is too much. */
START_TEST(only_whole_replies_pass_the_check)
{
    give_sample(r);
    for (size_t len = 0; len < record.len; len++) {
        uint8_t *cut = malloc(len > 0 ? len : 1); /* of exactly this size, so that a read beyond it shows */
        ck_assert_ptr_nonnull(cut);
        memcpy(cut, record.data, len);
        ck_assert_msg(!reply_check(cut, len), "%zu bytes pass", len);
        free(cut);
    }
    ck_assert(reply_check(record.data, record.len));
    r->ops->null(r);
    ck_assert(!reply_check(record.data, record.len));
}
END_TEST

START_TEST(malformed_bytes_are_refused)
{
    static const struct {
        const char *bytes;
        size_t len;
    } malformed[] = {
        {"\0", 1},                                /* kinds begin with 1 ... */
        {"\x0b", 1},                              /* ... and end with 10 */
        {"\x01\0\0\0\0", 5},                      /* a status without its NUL ... */
        {"\x01\x02\0\0\0ab", 7},                  /* ... */
        {"\x01\x03\0\0\0a\0\0", 8},               /* ... and with two */
        {"\x05\xff\xff\xff\xff", 5},              /* a string longer than the rest */
        {"\x08\xff\xff\xff\xff\x06", 6},          /* more elements than bytes */
        {"\x09\x01\0\0\0\x06", 6},                /* half a pair */
        {"\x08\x02\0\0\0\x08\x01\0\0\0\x06", 11}, /* an outer element is missing */
    };
    for (size_t i = 0; i < sizeof malformed / sizeof malformed[0]; i++) {
        ck_assert_msg(!reply_check(malformed[i].bytes, malformed[i].len), "number %zu passes", i);
    }
}
END_TEST

START_TEST(a_record_has_the_bytes_of_the_golden_file)
{
    uint8_t golden[256];
    const size_t len = golden_read("reply-v1.hex", golden, sizeof golden);

    give_sample(r);
    ck_assert_uint_eq(record.len, len);
    ck_assert_mem_eq(record.data, golden, len);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("reply_record");
    TCase *tcase = tcase_create("all");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, a_recorded_reply_is_rendered_as_the_reply_itself);
    tcase_add_test(tcase, pairs_are_rendered_as_the_reply_itself);
    tcase_add_test(tcase, tables_are_rendered_as_the_reply_itself);
    tcase_add_test(tcase, a_record_grows);
    tcase_add_test(tcase, elements_are_read_one_by_one);
    tcase_add_test(tcase, only_whole_replies_pass_the_check);
    tcase_add_test(tcase, malformed_bytes_are_refused);
    tcase_add_test(tcase, a_record_has_the_bytes_of_the_golden_file);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
