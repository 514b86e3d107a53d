/* What a node remembers about its own speed: the meter, the slow log, and the history of events. */
#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <uv.h>

#include "cmd/lockstepd/observe/observer.h"
#include "tests/unit/suite.h"

/* --- The clock, which stands still unless a test moves it --------------------------------------------------------- */

static uint64_t now_ns;
static unsigned readings;

uint64_t uv_hrtime(void)
{
    readings++;
    return now_ns;
}

/* --- The meter ---------------------------------------------------------------------------------------------------- */

static struct meter meter;
static struct meter_call slow;

static void slow_cb(void *ctx, const struct meter_call *call)
{
    (void)ctx;
    slow = *call;
}

static void setup(void)
{
    now_ns = 1;
    readings = 0;
    slow = (struct meter_call){.ns = 0};
    ck_assert(meter_init(&meter, 3));
    meter.slow = slow_cb;
}

static void teardown(void)
{
    meter_fini(&meter);
}

static void call_row(unsigned row, uint64_t ns, bool failed)
{
    struct meter_call call = {.argc = 1};

    if (meter_begin(&meter, row)) {
        meter_start(&meter);
    }
    now_ns += ns;
    if (ns >= 100000) {
        meter_asked(&meter); /* as the store does, about every 0.1 ms */
    }
    if (meter_end(&meter, failed)) {
        meter_stop(&meter, &call);
    }
}

START_TEST(the_first_calls_are_all_timed)
{
    call_row(0, 1000, false);
    call_row(0, 3000, true);
    ck_assert_uint_eq(meter.rows[0].calls, 2);
    ck_assert_uint_eq(meter.rows[0].failed, 1);
    ck_assert_uint_eq(meter.rows[0].ns, 4000);
    ck_assert_uint_eq(meter.rows[0].covered, 2);
}
END_TEST

START_TEST(later_calls_are_timed_now_and_then_and_stand_for_the_others)
{
    for (unsigned i = 0; i < 100000; i++) {
        call_row(1, 500, false);
    }
    ck_assert_uint_eq(meter.rows[1].calls, 100000);
    ck_assert_uint_lt(readings, 2 * 100000 / METER_INTERVAL * 5 / 4);
    ck_assert_uint_ge(meter.rows[1].covered, 100000 - 2 * METER_INTERVAL);
    ck_assert_uint_eq(meter.rows[1].ns, meter.rows[1].covered * 500);
}
END_TEST

START_TEST(a_long_call_is_timed_and_stands_for_itself_alone)
{
    for (unsigned i = 0; i < 1000; i++) {
        call_row(0, 500, false);
    }
    meter.slow_ns = 10000000;
    struct meter_call call = {.argc = 7};
    (void)meter_begin(&meter, 0); /* not timed, unless it takes long */
    now_ns += 100000;
    meter_asked(&meter);
    now_ns += 20000000;
    meter_asked(&meter);
    ck_assert(meter_end(&meter, false));
    meter_stop(&meter, &call);
    ck_assert_uint_eq(slow.ns, 20000000);
    ck_assert_uint_eq(slow.argc, 7);
    ck_assert_uint_lt(meter.rows[0].ns, 20000000 + 1001 * 500);
}
END_TEST

START_TEST(time_in_which_a_call_pauses_does_not_count)
{
    struct meter_call call = {.argc = 1};

    ck_assert(meter_begin(&meter, 0));
    meter_start(&meter);
    now_ns += 5000000;
    const struct meter_pause pause = meter_pause(&meter);
    call_row(1, 70, false); /* another call meanwhile */
    now_ns += 900000000;
    meter_go_on(&meter, &pause);
    now_ns += 1000000;
    ck_assert(meter_end(&meter, false));
    meter_stop(&meter, &call);
    ck_assert_uint_eq(meter.rows[0].ns, 6000000);
    ck_assert_uint_eq(meter.rows[1].ns, 70);
}
END_TEST

START_TEST(percentiles_are_exact_to_6_percent)
{
    meter_time_all(&meter, true);
    for (unsigned i = 1; i <= 1000; i++) {
        call_row(0, 1000 * i, false);
    }
    const double half = (double)meter_percentile_ns(&meter.rows[0], 50);
    const double most = (double)meter_percentile_ns(&meter.rows[0], 99);
    ck_assert(half >= 500000 && half <= 530000);
    ck_assert(most >= 990000 && most <= 1049000);
    ck_assert_uint_eq(meter_calls_below(&meter.rows[0], (uint64_t)1024 << 6), 65);
    ck_assert_uint_eq(meter_percentile_ns(&meter.rows[1], 50), 0);
}
END_TEST

START_TEST(extreme_times_have_buckets)
{
    meter_time_all(&meter, true);
    call_row(0, 0, false);
    call_row(0, (uint64_t)1 << 60, false);
    ck_assert_uint_eq(meter_percentile_ns(&meter.rows[0], 50), 0);
    ck_assert_uint_ge(meter_percentile_ns(&meter.rows[0], 100), ((uint64_t)1 << 40) - 1);
}
END_TEST

START_TEST(reset_forgets_all_but_what_the_rows_are)
{
    unsigned marked = 0, before = 0;

    for (unsigned i = 0; i < meter.n_rows; i++) {
        before += meter.rows[i].stands_in;
    }
    call_row(0, 1000, false);
    meter_reset(&meter);
    ck_assert_uint_eq(meter.rows[0].calls, 0);
    for (unsigned i = 0; i < meter.n_rows; i++) {
        marked += meter.rows[i].stands_in;
    }
    ck_assert_uint_gt(marked, 0);
    ck_assert_uint_eq(marked, before);
}
END_TEST

/* --- The slow log ------------------------------------------------------------------------------------------------- */

static void add(struct slowlog *log, unsigned argc, size_t len, uint64_t max)
{
    static char text[1000];
    struct iovec argv[SLOWLOG_ARGS_MAX];
    static char address[] = "1.2.3.4:5", name[] = "me";

    memset(text, 'x', sizeof text);
    for (unsigned i = 0; i < SLOWLOG_ARGS_MAX; i++) {
        argv[i] = (struct iovec){text, len};
    }
    slowlog_add(log, &(struct slowlog_entry){.amount = argc, .address = address, .name = name, .argc = argc}, argv,
                max);
}

static void assert_arg(const struct slowlog_entry *e, unsigned i, const char *text)
{
    ck_assert_uint_eq(e->argv[i].iov_len, strlen(text));
    ck_assert_mem_eq(e->argv[i].iov_base, text, strlen(text));
}

START_TEST(slowlog_keeps_the_newest_entries)
{
    struct slowlog log = {.n = 0};

    for (unsigned i = 1; i <= 5; i++) {
        add(&log, i, 1, 3);
    }
    ck_assert_uint_eq(log.n, 3);
    ck_assert_uint_eq(log.newest->id, 4);
    ck_assert_uint_eq(log.newest->older->older->amount, 3);
    ck_assert_ptr_null(log.newest->older->older->older);
    ck_assert_str_eq(log.newest->address, "1.2.3.4:5");
    ck_assert_str_eq(log.newest->name, "me");
    add(&log, 1, 1, 0);
    ck_assert_uint_eq(log.n, 0);
    ck_assert_ptr_null(log.newest);
}
END_TEST

START_TEST(slowlog_cuts_long_commands)
{
    struct slowlog log = {.n = 0};

    add(&log, 32, 0, 9);
    ck_assert_uint_eq(log.newest->argc, 32);
    assert_arg(log.newest, 31, "");
    add(&log, 33, SLOWLOG_ARG_BYTES_MAX, 9);
    ck_assert_uint_eq(log.newest->argc, 32);
    ck_assert_uint_eq(log.newest->argv[30].iov_len, SLOWLOG_ARG_BYTES_MAX);
    assert_arg(log.newest, 31, "... (2 more arguments)");
    add(&log, 2, SLOWLOG_ARG_BYTES_MAX + 1, 9);
    const struct iovec *cut = &log.newest->argv[1];
    ck_assert_mem_eq((char *)cut->iov_base + SLOWLOG_ARG_BYTES_MAX, "... (1 more bytes)", 18);
    ck_assert_uint_eq(cut->iov_len, SLOWLOG_ARG_BYTES_MAX + 18);
    slowlog_trim(&log, 0);
}
END_TEST

/* --- Hot keys ----------------------------------------------------------------------------------------------------- */

START_TEST(hot_keys_are_found_among_many)
{
    static struct hotkeys hotkeys;
    char name[32];

    for (unsigned i = 0; i < 100000; i++) {
        const int len = i % 10 == 0 ? snprintf(name, sizeof name, "hot%u", i / 10 % 3) : snprintf(name, 32, "%u", i);
        hotkeys_add(&hotkeys, (struct iovec){name, (size_t)len}, i % 10 == 0 ? 3 - i / 10 % 3 : 1);
    }
    hotkeys_sort(&hotkeys);
    ck_assert_uint_eq(hotkeys.n, HOTKEYS_TRACKED);
    for (unsigned i = 0; i < 3; i++) {
        (void)snprintf(name, sizeof name, "hot%u", i);
        ck_assert_uint_eq(hotkeys.keys[i].name.iov_len, 4);
        ck_assert_mem_eq(hotkeys.keys[i].name.iov_base, name, 4);
        ck_assert_uint_ge(hotkeys.keys[i].weight, (3 - i) * 3333);
    }
    hotkeys_clear(&hotkeys);
}
END_TEST

/* --- Events ------------------------------------------------------------------------------------------------------- */

START_TEST(events_have_one_sample_a_second)
{
    static struct latency latency;

    latency = (struct latency){.threshold_ms = 10};
    const struct latency_series *h = &latency.events[LATENCY_FSYNC];
    latency_add(&latency, LATENCY_FSYNC, 100, 9999);
    ck_assert_uint_eq(h->n, 0);
    latency_add(&latency, LATENCY_FSYNC, 100, 20000);
    latency_add(&latency, LATENCY_FSYNC, 100, 30000);
    latency_add(&latency, LATENCY_FSYNC, 100, 10000);
    ck_assert_uint_eq(h->n, 1);
    ck_assert_uint_eq(latency_at(h, 0)->ms, 30);
    for (unsigned i = 1; i <= 2 * LATENCY_SAMPLES; i++) {
        latency_add(&latency, LATENCY_FSYNC, 100 + i, 10000);
    }
    ck_assert_uint_eq(h->n, LATENCY_SAMPLES);
    ck_assert_uint_eq(latency_at(h, 0)->time_s, 101 + LATENCY_SAMPLES);
    ck_assert_uint_eq(latency_at(h, h->n - 1)->time_s, 100 + 2 * LATENCY_SAMPLES);
    ck_assert_uint_eq(h->max_ms, 30);
}
END_TEST

START_TEST(without_a_threshold_no_event_is_kept)
{
    static struct latency latency;

    latency_add(&latency, LATENCY_TURN, 100, 1000000000);
    ck_assert_uint_eq(latency.events[LATENCY_TURN].n, 0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("observe");
    TCase *tc = tcase_create("observe");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_test(tc, the_first_calls_are_all_timed);
    tcase_add_test(tc, later_calls_are_timed_now_and_then_and_stand_for_the_others);
    tcase_add_test(tc, a_long_call_is_timed_and_stands_for_itself_alone);
    tcase_add_test(tc, time_in_which_a_call_pauses_does_not_count);
    tcase_add_test(tc, percentiles_are_exact_to_6_percent);
    tcase_add_test(tc, extreme_times_have_buckets);
    tcase_add_test(tc, reset_forgets_all_but_what_the_rows_are);
    tcase_add_test(tc, slowlog_keeps_the_newest_entries);
    tcase_add_test(tc, slowlog_cuts_long_commands);
    tcase_add_test(tc, hot_keys_are_found_among_many);
    tcase_add_test(tc, events_have_one_sample_a_second);
    tcase_add_test(tc, without_a_threshold_no_event_is_kept);
    suite_add_tcase(suite, tc);
    return suite_run(suite);
}
