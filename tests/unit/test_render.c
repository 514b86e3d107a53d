/* Replies of the store as RESP: aggregates whose length comes late, and strings in pieces. */
#include "cmd/lockstepd/executor/render.h"
#include "tests/unit/suite.h"

#include <check.h>
#include <stdlib.h>
#include <string.h>

static struct resp_buffer out;
static struct render render;
static struct store_reply *r;

static void begin(int proto)
{
    resp_buffer_init(&out);
    resp_write_status(&out, "before");
    render_init(&render, &out, proto);
    r = &render.reply;
}

static void check_reply(const char *expected)
{
    const size_t before = strlen("+before\r\n");
    ck_assert(!out.failed);
    ck_assert_uint_eq(out.len - before, strlen(expected));
    ck_assert_mem_eq(out.data + before, expected, strlen(expected));
    resp_buffer_fini(&out);
}

START_TEST(a_length_known_at_the_end_stands_at_the_front)
{
    begin(2);
    r->ops->open(r);
    r->ops->integer(r, 7);
    r->ops->bulk(r, "x", 1);
    r->ops->close(r, STORE_ARRAY, 2);
    check_reply("*2\r\n:7\r\n$1\r\nx\r\n");
}
END_TEST

START_TEST(open_aggregates_nest)
{
    begin(3);
    r->ops->open(r);
    r->ops->status(r, "a");
    r->ops->open(r);
    r->ops->close(r, STORE_SET, 0);
    r->ops->status(r, "b");
    r->ops->open(r);
    r->ops->integer(r, 1);
    r->ops->close(r, STORE_ARRAY, 1);
    r->ops->close(r, STORE_MAP, 2);
    check_reply("%2\r\n+a\r\n~0\r\n+b\r\n*1\r\n:1\r\n");
}
END_TEST

/* The buffer has another reply before this one, and the next buffer does not. */
START_TEST(an_open_aggregate_moves_to_another_buffer)
{
    struct resp_buffer next;
    begin(2);
    const size_t before = out.len;
    r->ops->open(r);
    r->ops->integer(r, 7);
    r->ops->open(r);
    r->ops->integer(r, 8);
    resp_buffer_init(&next);
    resp_buffer_append(&next, out.data + before, out.len - before);
    render_move(&render, &next, before);
    r->ops->close(r, STORE_ARRAY, 1);
    r->ops->close(r, STORE_ARRAY, 2);
    out.len = before;
    resp_buffer_append(&out, next.data, next.len);
    resp_buffer_fini(&next);
    check_reply("*2\r\n:7\r\n*1\r\n:8\r\n");
}
END_TEST

static void give_pairs(void)
{
    r->ops->aggregate(r, STORE_PAIRS, 1);
    r->ops->aggregate(r, STORE_PAIR, 2);
    r->ops->integer(r, 1);
    r->ops->integer(r, 2);
}

START_TEST(pairs_are_flat_in_resp2_only)
{
    begin(2);
    give_pairs();
    check_reply("*2\r\n:1\r\n:2\r\n");
    begin(3);
    give_pairs();
    check_reply("*1\r\n*2\r\n:1\r\n:2\r\n");
}
END_TEST

static void give_table(void)
{
    r->ops->open(r);
    r->ops->aggregate(r, STORE_ROW, 2);
    r->ops->integer(r, 1);
    r->ops->integer(r, 2);
    r->ops->close(r, STORE_TABLE, 1);
}

START_TEST(a_table_is_a_map_in_resp3_only)
{
    begin(2);
    give_table();
    check_reply("*1\r\n*2\r\n:1\r\n:2\r\n");
    begin(3);
    give_table();
    check_reply("%1\r\n:1\r\n:2\r\n");
}
END_TEST

START_TEST(a_long_aggregate_is_like_one_of_known_length)
{
    enum { N = 100000 };
    struct resp_buffer known;
    resp_buffer_init(&known);
    resp_write_array(&known, N);
    begin(2);
    r->ops->open(r);
    for (int i = 0; i < N; i++) {
        resp_write_integer(&known, i);
        r->ops->integer(r, i);
    }
    r->ops->close(r, STORE_ARRAY, N);
    resp_buffer_append(&known, "", 1);
    check_reply(known.data);
    resp_buffer_fini(&known);
}
END_TEST

START_TEST(a_string_in_pieces_is_one_string)
{
    begin(2);
    r->ops->bulk_begin(r, 5);
    r->ops->bulk_chunk(r, "ab", 2);
    r->ops->bulk_chunk(r, "", 0);
    r->ops->bulk_chunk(r, "cde", 3);
    r->ops->bulk_begin(r, 0);
    r->ops->null(r);
    check_reply("$5\r\nabcde\r\n$0\r\n\r\n$-1\r\n");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("render");
    TCase *tests = tcase_create("render");
    tcase_add_test(tests, a_length_known_at_the_end_stands_at_the_front);
    tcase_add_test(tests, open_aggregates_nest);
    tcase_add_test(tests, an_open_aggregate_moves_to_another_buffer);
    tcase_add_test(tests, pairs_are_flat_in_resp2_only);
    tcase_add_test(tests, a_table_is_a_map_in_resp3_only);
    tcase_add_test(tests, a_long_aggregate_is_like_one_of_known_length);
    tcase_add_test(tests, a_string_in_pieces_is_one_string);
    suite_add_tcase(suite, tests);
    return suite_run(suite);
}
