/* The outcomes that a replica keeps of the writes of tunnels, and their bounds. */
#include "base/levels.h"
#include "cmd/lockstepd/executor/internal.h"
#include "tests/unit/executor_log.h"
#include "tests/unit/suite.h"

static struct resp_buffer fence_reply;

static void begin(void)
{
    setup();
    set_leader(2, 6);
    resp_buffer_init(&fence_reply);
}

static void end(void)
{
    resp_buffer_fini(&fence_reply);
    teardown();
}

static struct log_entry tagged_entry(struct store_tag tag, const struct iovec *argv, unsigned argc)
{
    struct store_request_ids stamps = {.data = NULL};
    struct store_batch batch;
    struct log_entry entry;

    store_batch_init(&batch, 2 * IN_DOUBT_REPLY_BYTES_MAX);
    ck_assert_int_eq(store_batch_add(&batch, argv, argc), STORE_OK);
    ck_assert_int_eq(store_batch_seal(&batch, 1000, LEVEL_REQUEST_IDS, &entry.data, &entry.len), STORE_OK);
    store_request_ids_add(&stamps, &(struct store_request_id){.session = 9, .number = 1, .count = 1, .tag = tag});
    entry.len = store_entry_add_request_ids(&entry.data, entry.len, &stamps);
    store_request_ids_fini(&stamps);
    return entry;
}

/* Of SET with GET. So the reply is the value of the write before. */
static void apply_write(struct store_tag tag, size_t bytes)
{
    char *value = calloc(1, bytes + 1);
    const struct iovec words[] = {{"SET", 3}, {"k", 1}, {value, bytes}, {"GET", 3}};
    const struct log_entry entry = tagged_entry(tag, words, 4);

    executor_work(ex); /* a new loop iteration: the entry does not pause */
    ck_assert(executor_apply(ex, ++fake.applied, entry.data, entry.len, NULL));
    free(entry.data);
    free(value);
}

static struct in_doubt_report report_of(uint64_t tunnel)
{
    const struct iovec words[] = {{"DEL", 3}, {"x", 1}};
    const struct log_entry entry = tagged_entry((struct store_tag){.tunnel = tunnel}, words, 2);
    struct in_doubt_entry tags;
    struct in_doubt_report report;
    struct render render;

    resp_buffer_clear(&fence_reply);
    render_init(&render, &fence_reply, 2);
    ck_assert(in_doubt_entry_init(&tags, ex, entry.data, entry.len));
    ck_assert_ptr_null(in_doubt_record_begins(&tags, 0, &render.reply));
    free(entry.data);
    ck_assert(in_doubt_report_read(&report, (struct iovec){fence_reply.data, fence_reply.len}));
    return report;
}

START_TEST(confirmed_replies_and_earlier_tries_are_dropped)
{
    struct iovec reply;

    for (uint64_t number = 1; number <= 10000; number++) {
        apply_write((struct store_tag){3, 1, number, number > 2 ? number - 2 : 0}, 100);
    }
    apply_write((struct store_tag){3, 1, 10001, 9999}, 500);
    apply_write((struct store_tag){3, 1, 10001, 9999}, 1);
    ck_assert_uint_lt(ex->in_doubt.bytes, 4096);
    struct in_doubt_report report = report_of(3);
    ck_assert_uint_eq(report.head.covers_us, UINT64_MAX);
    ck_assert(!in_doubt_report_find(&report, 9999, &reply));
    ck_assert(in_doubt_report_find(&report, 10000, &reply));
    ck_assert(in_doubt_report_find(&report, 10001, &reply));
    ck_assert_uint_gt(reply.iov_len, 500);
    ck_assert(!in_doubt_report_find(&report, 10002, &reply));
}
END_TEST

START_TEST(nothing_is_kept_of_writes_without_a_tunnel)
{
    struct test_request *incr = submit("INCR n");

    turn();
    commit_sent(0, 0);
    assert_reply(incr, ":1\r\n");
    ck_assert_uint_eq(ex->in_doubt.bytes, 0);
}
END_TEST

START_TEST(of_a_long_reply_only_the_fact_is_kept)
{
    struct iovec reply;

    apply_write((struct store_tag){3, 1, 1, 0}, IN_DOUBT_REPLY_BYTES_MAX + 1);
    apply_write((struct store_tag){3, 1, 2, 0}, 1);
    apply_write((struct store_tag){3, 1, 3, 0}, 1);
    struct in_doubt_report report = report_of(3);
    ck_assert(in_doubt_report_find(&report, 2, &reply));
    ck_assert_uint_eq(reply.iov_len, 0);
    ck_assert(in_doubt_report_find(&report, 3, &reply));
    ck_assert(reply_check(reply.iov_base, reply.iov_len));
}
END_TEST

START_TEST(the_longest_silent_tunnel_is_forgotten_and_reports_say_so)
{
    struct iovec reply;
    uint64_t tunnel = 1;

    for (; tunnel < 100 && !ex->in_doubt.has_forgotten; tunnel += 2) {
        apply_write((struct store_tag){tunnel, 1, 1, 0}, IN_DOUBT_BYTES_MAX / 16);
        ck_assert_uint_le(ex->in_doubt.bytes, IN_DOUBT_BYTES_MAX);
        mem_env_advance(mem, 1000);
    }
    struct in_doubt_report report = report_of(1);
    ck_assert(!in_doubt_report_find(&report, 1, &reply));
    ck_assert_uint_le(report.head.covers_us, tunnel / 2 * 1000);
    report = report_of(tunnel - 2);
    ck_assert(in_doubt_report_find(&report, 1, &reply));
    ck_assert_uint_gt(report.head.covers_us, 1000);
}
END_TEST

START_TEST(the_fences_of_a_leader_hold_only_for_their_tunnels)
{
    const struct store_tag fence = {3, 50, STORE_TAG_BARRIER, 0};

    ck_assert(in_doubt_admit(ex, &fence));
    ck_assert(in_doubt_admit(ex, &fence));
    ck_assert(!in_doubt_admit(ex, &(struct store_tag){3, 50, 1, 0}));
    ck_assert(in_doubt_admit(ex, &(struct store_tag){5, 49, 1, 0}));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("exec_settlement");
    TCase *tcase = tcase_create("all");

    tcase_add_checked_fixture(tcase, begin, end);
    tcase_add_test(tcase, confirmed_replies_and_earlier_tries_are_dropped);
    tcase_add_test(tcase, of_a_long_reply_only_the_fact_is_kept);
    tcase_add_test(tcase, the_longest_silent_tunnel_is_forgotten_and_reports_say_so);
    tcase_add_test(tcase, the_fences_of_a_leader_hold_only_for_their_tunnels);
    tcase_add_test(tcase, nothing_is_kept_of_writes_without_a_tunnel);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
