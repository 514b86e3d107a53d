/* What nodes tell each other about clients that wait. */
#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/node/links/waiter_message.h"
#include "tests/unit/golden.h"
#include "tests/unit/suite.h"

static const struct waiter_message consumer = {
    .type = WAITER_BLOCKED,
    .term = 7,
    .ticket = 9,
    .kind = 2,
    .database = 3,
    .consumers = {"group", 5},
    .names = {{"a", 1}, {"stream", 6}},
    .n_names = 2,
};

static void expect_name(struct iovec name, const char *text)
{
    ck_assert_uint_eq(name.iov_len, strlen(text));
    ck_assert_mem_eq(name.iov_base, text, strlen(text));
}

START_TEST(a_message_is_read_as_it_was_written)
{
    struct resp_buffer frame;
    struct waiter_message m;
    uint8_t golden[256];

    resp_buffer_init(&frame);
    waiter_message_encode(&consumer, &frame);
    ck_assert_uint_eq(golden_read("waiter-v1.hex", golden, sizeof golden), frame.len);
    ck_assert_mem_eq(golden, frame.data, frame.len);
    ck_assert(waiter_message_decode(frame.data, frame.len, &m));
    ck_assert_int_eq(m.type, WAITER_BLOCKED);
    ck_assert_uint_eq(m.term, 7);
    ck_assert_uint_eq(m.ticket, 9);
    ck_assert_uint_eq(m.kind, 2);
    ck_assert_uint_eq(m.database, 3);
    expect_name(m.consumers, "group");
    ck_assert_uint_eq(m.n_names, 2);
    expect_name(m.names[0], "a");
    expect_name(m.names[1], "stream");
    resp_buffer_fini(&frame);
}
END_TEST

START_TEST(a_client_without_a_consumer_group_has_none)
{
    const struct waiter_message plain = {.type = WAITER_BLOCKED, .names = {{"", 0}}, .n_names = 1};
    struct resp_buffer frame;
    struct waiter_message m;

    resp_buffer_init(&frame);
    waiter_message_encode(&plain, &frame);
    ck_assert(waiter_message_decode(frame.data, frame.len, &m));
    ck_assert_ptr_null(m.consumers.iov_base);
    ck_assert_ptr_nonnull(m.names[0].iov_base);
    ck_assert_uint_eq(m.names[0].iov_len, 0);
    resp_buffer_fini(&frame);
}
END_TEST

/* Each frame is copied to its exact size, so that the sanitizers see every read behind its end. */
static bool is_good(const struct resp_buffer *frame, size_t len)
{
    struct waiter_message m;
    uint8_t *copy = malloc(len > 0 ? len : 1);

    ck_assert_ptr_nonnull(copy);
    memcpy(copy, frame->data, len);
    const bool good = waiter_message_decode(copy, len, &m);
    free(copy);
    return good;
}

START_TEST(malformed_messages_are_refused)
{
    struct resp_buffer frame;

    resp_buffer_init(&frame);
    waiter_message_encode(&consumer, &frame);
    for (size_t len = 0; len < frame.len; len++) {
        ck_assert(!is_good(&frame, len));
    }
    resp_buffer_append(&frame, "", 1);
    ck_assert(!is_good(&frame, frame.len));
    frame.len--;
    const struct {
        size_t at;
        uint8_t value;
    } changes[] = {{1, 2}, {2, 0}, {2, 2}, {2, 9}, {4, 0}, {4, 1}, {4, 3}, {4, 65}, {7, 255}, {35, 1}};
    for (size_t i = 0; i < sizeof changes / sizeof changes[0]; i++) {
        const char before = frame.data[changes[i].at];
        frame.data[changes[i].at] = (char)changes[i].value;
        ck_assert_msg(!is_good(&frame, frame.len), "byte %zu", changes[i].at);
        frame.data[changes[i].at] = before;
    }
    ck_assert(is_good(&frame, frame.len));
    resp_buffer_fini(&frame);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("waiter_message");
    TCase *tcase = tcase_create("waiter_message");

    tcase_add_test(tcase, a_message_is_read_as_it_was_written);
    tcase_add_test(tcase, a_client_without_a_consumer_group_has_none);
    tcase_add_test(tcase, malformed_messages_are_refused);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
