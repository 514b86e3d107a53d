/* The stopwatch of a sampled request, and the reports of other nodes. */
#include <check.h>
#include <uv.h>

#include "cmd/lockstepd/observe/trace.h"
#include "tests/unit/suite.h"

static uint64_t now_us;
static struct list lingering, awaiting;
static struct trace trace;
static unsigned n_done;

uint64_t uv_hrtime(void)
{
    return now_us * 1000;
}

static void done_cb(struct trace *done)
{
    (void)done;
    n_done++;
}

/* The request has been queued for 10 us, and forwarded for 100 us. */
static void setup(void)
{
    now_us = n_done = 0;
    list_init(&lingering);
    list_init(&awaiting);
    trace_start(&trace, &lingering, done_cb);
    now_us += 10;
    trace_await(&trace, &awaiting, 7);
    now_us += 100;
}

static void expect_done(struct trace_report expected)
{
    const struct trace_report actual = trace_report_of(&trace);

    ck_assert_uint_eq(n_done, 1);
    ck_assert_mem_eq(&actual, &expected, sizeof actual);
    ck_assert(list_empty(&lingering) && list_empty(&awaiting));
}

START_TEST(a_report_replaces_forwarding_time)
{
    traces_take_report(&awaiting, 8, &(struct trace_report){{[PHASE_LOCKS] = 50}});
    traces_take_report(&awaiting, 7, &(struct trace_report){{5, 15, 60}});
    trace_end(&trace);
    expect_done((struct trace_report){{15, 35, 60}});
}
END_TEST

START_TEST(a_late_report_adds_no_time)
{
    trace_end(&trace);
    traces_expire(&lingering);
    ck_assert_uint_eq(n_done, 0);
    now_us += 1000;
    traces_take_report(&awaiting, 7, &(struct trace_report){{[PHASE_DISK] = 300, [PHASE_QUORUM] = 100}});
    expect_done((struct trace_report){{10, 0, 75, 25}});
}
END_TEST

START_TEST(a_request_without_a_report_still_counts)
{
    trace_end(&trace);
    traces_expire(&lingering);
    traces_expire(&lingering);
    expect_done((struct trace_report){{10, 100}});
}
END_TEST

START_TEST(a_shared_trace_passes_a_late_report_on)
{
    struct trace *shared = traces_share(&awaiting);

    trace_await(shared, &awaiting, 1);
    now_us += 50;
    trace_end(shared);
    trace_end(&trace);
    traces_take_report(&awaiting, 1, &(struct trace_report){{[PHASE_DISK] = 40}});
    expect_done((struct trace_report){{10, 110, 40}});
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("trace");
    TCase *tcase = tcase_create("trace");

    tcase_add_checked_fixture(tcase, setup, NULL);
    tcase_add_test(tcase, a_report_replaces_forwarding_time);
    tcase_add_test(tcase, a_late_report_adds_no_time);
    tcase_add_test(tcase, a_request_without_a_report_still_counts);
    tcase_add_test(tcase, a_shared_trace_passes_a_late_report_on);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
