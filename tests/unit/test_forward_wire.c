/* The bytes between a client's node and a remote session. */
#include <string.h>

#include "cmd/lockstepd/router/legacy.h"
#include "store/arg.h"
#include "tests/unit/suite.h"

static const char *const replies[] = {
    "+OK\r\n",
    "-ERR no\r\n",
    ":-12\r\n",
    "$-1\r\n",
    "*-1\r\n",
    "*0\r\n",
    "_\r\n",
    "$0\r\n\r\n",
    "$9\r\n\r\n*3\r\n+a\n\r\n",
    "=7\r\ntxt:a\r\n\r\n",
    "*3\r\n*2\r\n,1.5\r\n#t\r\n*0\r\n$1\r\nx\r\n",
    "%2\r\n+a\r\n~1\r\n:1\r\n+b\r\n(123\r\n",
    ">2\r\n$10\r\ninvalidate\r\n_\r\n",
};

START_TEST(a_reply_is_whole_with_its_last_byte)
{
    const size_t whole = strlen(replies[_i]);
    struct forward_reply reply;
    struct resp_scan in_pieces = {0}, at_once = {0};
    char bytes[128];
    size_t len = 0;

    memcpy(bytes, replies[_i], whole);
    memcpy(bytes + whole, ":1\r\n", sizeof ":1\r\n");
    for (size_t n = 0; n < whole; n++) {
        ck_assert_int_eq(legacy_reply_read(&in_pieces, (struct iovec){bytes, n}, &reply, &len), FORWARD_PARTIAL);
    }
    ck_assert_int_eq(legacy_reply_read(&in_pieces, (struct iovec){bytes, whole}, &reply, &len), FORWARD_WHOLE);
    ck_assert_uint_eq(len, whole);
    ck_assert_int_eq(legacy_reply_read(&at_once, (struct iovec){bytes, whole + 4}, &reply, &len), FORWARD_WHOLE);
    ck_assert_uint_eq(len, whole);
    ck_assert_int_eq(legacy_reply_read(&at_once, (struct iovec){bytes + whole, 4}, &reply, &len), FORWARD_WHOLE);
    ck_assert_uint_eq(len, 4);
}
END_TEST

static const char *const malformed[] = {"\r\n",    "+OK\n",   "?1\r\n",          "$\r\n",
                                        "$-2\r\n", "*1x\r\n", "*4294967296\r\n", "*1\r\nOK\r\n"};

START_TEST(a_malformed_reply_is_refused)
{
    struct forward_reply reply;
    struct resp_scan reader = {0};
    size_t len;

    ck_assert_int_eq(legacy_reply_read(&reader, arg_of(malformed[_i]), &reply, &len), FORWARD_MALFORMED);
}
END_TEST

START_TEST(words_come_back_only_from_all_their_bytes)
{
    const struct iovec words[] = {arg_of("SET"), arg_of(""), arg_of("v")};
    const char expected[] = "\3\0\0\0SET\0\0\0\0\1\0\0\0v";
    const size_t len = forward_args_bytes(words, 3);
    struct iovec read[3];
    uint8_t bytes[32] = {0};

    ck_assert_uint_eq(len, sizeof expected - 1);
    forward_args_write(bytes, words, 3);
    ck_assert_mem_eq(bytes, expected, len);
    for (size_t n = 0; n <= len + 1; n++) {
        ck_assert_int_eq(forward_args_read((struct iovec){bytes, n}, read, 3), n == len);
    }
    for (unsigned i = 0; i < 3; i++) {
        ck_assert(arg_equal(read[i], words[i]));
    }
}
END_TEST

static const struct {
    struct forward_head head;
    enum forward_parsed parsed;
} heads[] = {
    {{.len = 8, .n_words = 2, .kind = FORWARD_COMMAND, .proto = 3, .database = 15}, FORWARD_WHOLE},
    {{.kind = FORWARD_UNBLOCK}, FORWARD_WHOLE},
    {{.len = 9, .n_words = 2, .kind = FORWARD_COMMAND, .proto = 2}, FORWARD_PARTIAL},
    {{.len = 8, .n_words = 3, .kind = FORWARD_COMMAND, .proto = 2}, FORWARD_MALFORMED},
    {{.len = 8, .n_words = 0, .kind = FORWARD_COMMAND, .proto = 2}, FORWARD_MALFORMED},
    {{.len = 8, .n_words = 1, .kind = FORWARD_RECORD, .proto = 2}, FORWARD_MALFORMED},
    {{.len = UINT32_MAX, .kind = FORWARD_RECORD, .proto = 2}, FORWARD_MALFORMED},
    {{.kind = FORWARD_PING, .proto = 4}, FORWARD_MALFORMED},
    {{.kind = FORWARD_PING, .proto = 2, .database = 16}, FORWARD_MALFORMED},
    {{.kind = FORWARD_PING, .proto = 2, .read_mode = 3}, FORWARD_MALFORMED},
    {{.kind = 0}, FORWARD_MALFORMED},
    {{.kind = FORWARD_KINDS, .proto = 2}, FORWARD_MALFORMED},
};

START_TEST(the_head_of_a_message_is_checked)
{
    uint8_t bytes[sizeof(struct forward_head) + 8] = {0};
    struct forward_head head;

    for (uint8_t protocol = 0; protocol <= FORWARD_PROTOCOL; protocol++) {
        const size_t len = protocol == 0 ? 72 : 88;
        memcpy(bytes, &heads[_i].head, sizeof head);
        bytes[offsetof(struct forward_head, protocol)] = protocol;
        ck_assert_int_eq(forward_head_read((struct iovec){bytes, 71}, &head), FORWARD_PARTIAL);
        ck_assert_int_eq(forward_head_read((struct iovec){bytes, len + 8}, &head), heads[_i].parsed);
    }
}
END_TEST

START_TEST(the_header_has_the_outcome_whatever_the_text_says)
{
    static const char expected[] = "\12\0\0\0\0\0\1\1-UNKNOWN\r\n";
    struct forward_reply reply = {FORWARD_REPLY, EXEC_EXECUTED, arg_of("-UNKNOWN\r\n")};
    struct resp_buffer out = {0};
    size_t len;

    forward_reply_write(&out, &reply);
    ck_assert_uint_eq(out.len, sizeof expected - 1);
    ck_assert_mem_eq(out.data, expected, out.len);
    for (size_t n = 0; n <= out.len; n++) {
        ck_assert_int_eq(forward_reply_read((struct iovec){out.data, n}, &reply, &len),
                         n < out.len ? FORWARD_PARTIAL : FORWARD_WHOLE);
    }
    ck_assert_int_eq(reply.outcome, EXEC_EXECUTED);
    out.data[7] = 100;
    ck_assert_int_eq(forward_reply_read((struct iovec){out.data, out.len}, &reply, &len), FORWARD_MALFORMED);
    resp_buffer_fini(&out);
}
END_TEST

START_TEST(an_old_node_gets_a_declined_reply_only_before_a_later_one)
{
    struct resp_buffer out = {0}, held = {0};

    legacy_reply_write(&out, &held, &(struct forward_reply){FORWARD_DECLINED, EXEC_OTHER_SHARD, arg_of("-A\r\n")});
    ck_assert_uint_eq(out.len, 0);
    legacy_reply_write(&out, &held, &(struct forward_reply){FORWARD_REPLY, EXEC_NOT_KNOWN, arg_of("-B\r\n")});
    ck_assert(arg_equal((struct iovec){out.data, out.len}, arg_of("-A\r\n-B\r\n")));
    resp_buffer_fini(&out);
    resp_buffer_fini(&held);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("forward_wire");
    TCase *tests = tcase_create("forward_wire");
    tcase_add_loop_test(tests, a_reply_is_whole_with_its_last_byte, 0, sizeof replies / sizeof replies[0]);
    tcase_add_loop_test(tests, a_malformed_reply_is_refused, 0, sizeof malformed / sizeof malformed[0]);
    tcase_add_test(tests, words_come_back_only_from_all_their_bytes);
    tcase_add_loop_test(tests, the_head_of_a_message_is_checked, 0, sizeof heads / sizeof heads[0]);
    tcase_add_test(tests, the_header_has_the_outcome_whatever_the_text_says);
    tcase_add_test(tests, an_old_node_gets_a_declined_reply_only_before_a_later_one);
    suite_add_tcase(suite, tests);
    return suite_run(suite);
}
