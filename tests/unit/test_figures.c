/* What nodes tell each other about themselves, their last 15 minutes, and how long clients wait. */
#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/observe/time_series.h"
#include "cmd/lockstepd/observe/latency_sampler.h"
#include "cmd/lockstepd/observe/recent.h"
#include "store/store.h"
#include "tests/unit/golden.h"
#include "tests/unit/suite.h"

static uint64_t now_ns;

uint64_t uv_hrtime(void)
{
    return now_ns;
}

/* --- Frames ------------------------------------------------------------------------------------------------------- */

START_TEST(figures_of_an_earlier_version_are_unknown)
{
    uint8_t frame[NODE_METRICS_FRAME_BYTES];
    uint64_t figures[NODE_METRICS_N];
    const size_t len = golden_read("figures-v1.hex", frame, sizeof frame);

    ck_assert(node_metrics_decode(frame, len, figures));
    ck_assert_uint_eq(figures[0], 1);
    ck_assert_uint_eq(figures[2], 3);
    ck_assert_uint_eq(figures[3], NODE_METRIC_UNKNOWN);
    ck_assert_uint_eq(figures[NODE_METRICS_N - 1], NODE_METRIC_UNKNOWN);
}
END_TEST

START_TEST(figures_of_a_later_version_are_skipped)
{
    uint8_t frame[NODE_METRICS_FRAME_BYTES + 16] = {0};
    uint64_t figures[NODE_METRICS_N], again[NODE_METRICS_N];
    const uint32_t more = NODE_METRICS_N + 2;

    for (unsigned i = 0; i < NODE_METRICS_N; i++) {
        figures[i] = i * 1000;
    }
    node_metrics_encode(figures, frame);
    memcpy(frame + 4, &more, sizeof more);
    ck_assert(node_metrics_decode(frame, sizeof frame, again));
    ck_assert_mem_eq(figures, again, sizeof again);
}
END_TEST

START_TEST(malformed_figures_are_refused)
{
    uint8_t frame[NODE_METRICS_FRAME_BYTES];
    uint64_t figures[NODE_METRICS_N] = {0};

    node_metrics_encode(figures, frame);
    ck_assert(!node_metrics_decode(frame, 7, figures));
    ck_assert(!node_metrics_decode(frame, sizeof frame - 1, figures));
    frame[1]++;
    ck_assert(!node_metrics_decode(frame, sizeof frame, figures));
    frame[1]--;
    memset(frame + 4, 0xff, 4); /* the count: its bytes must not wrap */
    ck_assert(!node_metrics_decode(frame, sizeof frame, figures));
}
END_TEST

/* --- History ------------------------------------------------------------------------------------------------------ */

static void add_seconds(struct time_series *history, unsigned n, uint64_t requests, uint64_t failed, uint64_t read_us)
{
    uint64_t figures[NODE_METRICS_N] = {0};

    figures[NODE_METRIC_REQUESTS] = requests;
    figures[NODE_METRIC_FAILED] = failed;
    figures[NODE_METRIC_READ_US] = read_us;
    for (unsigned i = 0; i < n; i++) {
        time_series_add(history, figures);
    }
}

START_TEST(a_point_sums_up_ten_seconds)
{
    static struct time_series history;

    add_seconds(&history, 5, 100, 1, 7);
    add_seconds(&history, 5, 200, 0, 9);
    time_series_end_point(&history);
    ck_assert_uint_eq(history.n, 1);
    ck_assert_uint_eq(time_series_last(&history, NODE_METRIC_REQUESTS), 150);
    ck_assert_uint_eq(time_series_last(&history, NODE_METRIC_FAILED), 5);
    ck_assert_uint_eq(time_series_last(&history, NODE_METRIC_READ_US), 9);
    ck_assert_uint_eq(time_series_last(&history, NODE_METRIC_CLIENTS), NODE_METRIC_UNKNOWN); /* it has no history */
    time_series_end_point(&history);                                                         /* nothing was heard */
    ck_assert_uint_eq(time_series_last(&history, NODE_METRIC_REQUESTS), NODE_METRIC_UNKNOWN);
    ck_assert_uint_eq(time_series_at(&history, 0, TIME_SERIES_POINTS - 2), 150);
    ck_assert_uint_eq(time_series_at(&history, 0, 0), NODE_METRIC_UNKNOWN);
}
END_TEST

START_TEST(the_oldest_points_make_room)
{
    static struct time_series history;

    for (unsigned i = 0; i < TIME_SERIES_POINTS + 5; i++) {
        add_seconds(&history, 1, i, 0, 0);
        time_series_end_point(&history);
    }
    ck_assert_uint_eq(history.n, TIME_SERIES_POINTS);
    ck_assert_uint_eq(time_series_at(&history, 0, 0), 5);
    ck_assert_uint_eq(time_series_at(&history, 0, TIME_SERIES_POINTS - 1), TIME_SERIES_POINTS + 4);
}
END_TEST

/* --- How long clients wait ---------------------------------------------------------------------------------------- */

/* Returns how many of the requests were looked at. */
static unsigned serve(struct latency_sampler *sampler, unsigned n, const char *key, uint64_t ns)
{
    const struct iovec argv[] = {{(void *)(uintptr_t) "get", 3}, {(void *)(uintptr_t)key, strlen(key)}};
    const struct store_command *get = store_command_find("get", 3);
    unsigned seen = 0;

    for (unsigned i = 0; i < n; i++) {
        if (sampler_is_due(sampler)) {
            sampler_begin(sampler, &(struct store_request){.command = get, .argv = argv, .argc = 2}, false, "client");
        }
        now_ns += ns;
        seen += sampler->current != NULL;
        sampler_routed(sampler);
    }
    return seen;
}

START_TEST(few_requests_are_all_looked_at)
{
    static struct latency_sampler sampler;

    sampler_init(&sampler);
    now_ns = 1;
    ck_assert_uint_eq(serve(&sampler, 98, "a", 1000), 98);
    ck_assert_uint_eq(serve(&sampler, 2, "b", 5000000), 2);
    for (unsigned i = 0; i < SAMPLER_PERIOD_S; i++) {
        sampler_tick(&sampler, 10);
    }
    ck_assert_uint_ge(sampler.read_us, 5000);
    ck_assert_uint_le(sampler.read_us, 5400);
    ck_assert_uint_eq(sampler.write_us, 0);
    for (unsigned i = SAMPLER_PERIOD_S; i < SAMPLER_KEYS_S; i++) {
        sampler_tick(&sampler, 10);
    }
    ck_assert_uint_eq(sampler.read_us, 0); /* of the last ten seconds */
    ck_assert_uint_eq(sampler.keys.n, 2);
    ck_assert_uint_eq(sampler.keys.keys[0].weight, 98);
    sampler_fini(&sampler);
}
END_TEST

START_TEST(many_requests_cost_little)
{
    static struct latency_sampler sampler;

    sampler_init(&sampler);
    now_ns = 1;
    sampler_tick(&sampler, 100 * SAMPLER_REQUESTS);
    const unsigned seen = serve(&sampler, 100 * SAMPLER_REQUESTS, "a", 1000);
    ck_assert_uint_le(seen, SAMPLER_REQUESTS);
    ck_assert_uint_ge(seen, SAMPLER_REQUESTS - 5);
    for (unsigned i = 1; i < SAMPLER_KEYS_S; i++) {
        sampler_tick(&sampler, 0);
    }
    ck_assert_uint_ge(sampler.keys.keys[0].weight, 99 * SAMPLER_REQUESTS); /* each stands for those that were not */
    sampler_fini(&sampler);
}
END_TEST

START_TEST(many_keys_of_one_command_cost_little)
{
    static struct iovec argv[1000];
    static char names[1000][8];
    static struct latency_sampler sampler;

    sampler_init(&sampler);
    argv[0] = (struct iovec){(void *)(uintptr_t) "mget", 4};
    for (unsigned i = 1; i < 1000; i++) {
        argv[i] = (struct iovec){names[i], (size_t)snprintf(names[i], sizeof names[i], "%u", i)};
    }
    sampler_begin(&sampler,
                  &(struct store_request){.command = store_command_find("mget", 4), .argv = argv, .argc = 1000}, false,
                  NULL);
    sampler_begin(&sampler,
                  &(struct store_request){.command = store_command_find("mget", 4), .argv = argv, .argc = 1000}, false,
                  NULL);
    ck_assert_uint_eq(sampler.newer.n, SAMPLER_COMMAND_KEYS);
    ck_assert_uint_eq(sampler.newer.keys[SAMPLER_COMMAND_KEYS - 1].weight, 2);
    sampler_fini(&sampler);
}
END_TEST

START_TEST(a_sudden_load_costs_little)
{
    static struct latency_sampler sampler;

    sampler_init(&sampler);
    now_ns = 1;
    ck_assert_uint_le(serve(&sampler, 1000000, "a", 1000), 13 * SAMPLER_REQUESTS);
    sampler_fini(&sampler);
}
END_TEST

/* Every tenth request of a busy second is slow, and blocks have ten requests. All of a calm second are slower still. */
START_TEST(neither_patterns_nor_changes_of_load_bias_the_histogram)
{
    static struct latency_sampler sampler;
    const uint64_t *counts = sampler.kinds[false].latency.counts;

    sampler_init(&sampler);
    for (unsigned second = 0; second < 300; second++) {
        const bool is_calm = second % 3 == 0;
        for (unsigned i = 0; i < 240; i++) {
            serve(&sampler, 1, "a", sampler_bounds_ns[is_calm ? 2 : 1]);
            serve(&sampler, is_calm ? 0 : 9, "a", sampler_bounds_ns[0]);
        }
        sampler_tick(&sampler, is_calm ? 240 : 2400);
    }
    ck_assert_double_eq_tol((double)counts[0] / (200 * 240 * 9), 1, 0.03);
    ck_assert_double_eq_tol((double)counts[1] / (200 * 240), 1, 0.03);
    ck_assert_double_eq_tol((double)counts[2] / (100 * 240), 1, 0.03);
    sampler_fini(&sampler);
}
END_TEST

START_TEST(the_slowest_samples_are_kept_for_a_while)
{
    static struct latency_sampler sampler;

    sampler_init(&sampler);
    for (unsigned i = 0; i < 100; i++) {
        serve(&sampler, 1, "a", i * 37 % 100);
    }
    for (unsigned i = 1; i < SAMPLER_MINUTES * 60; i++) {
        sampler_tick(&sampler, 0);
    }
    ck_assert_uint_eq(sampler.minutes[0].n, SAMPLER_SLOWEST);
    for (unsigned i = 0; i < SAMPLER_SLOWEST; i++) {
        ck_assert_uint_eq(sampler.minutes[0].slowest[i]->ns, 99 - i);
    }
    sampler_tick(&sampler, 0);
    ck_assert_uint_eq(sampler.minutes[0].n, 0);
    sampler_fini(&sampler);
}
END_TEST

START_TEST(recent_growth_survives_a_reset_and_ends_after_a_minute)
{
    struct recent recent = {0};

    recent_tick(&recent, 10);
    for (unsigned i = 1; i < RECENT_S; i++) {
        recent_tick(&recent, 3);
    }
    ck_assert_uint_eq(recent.growth, 13);
    recent_tick(&recent, 3);
    ck_assert_uint_eq(recent.growth, 3);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("figures");
    TCase *tcase = tcase_create("figures");

    tcase_add_test(tcase, figures_of_an_earlier_version_are_unknown);
    tcase_add_test(tcase, figures_of_a_later_version_are_skipped);
    tcase_add_test(tcase, malformed_figures_are_refused);
    tcase_add_test(tcase, a_point_sums_up_ten_seconds);
    tcase_add_test(tcase, the_oldest_points_make_room);
    tcase_add_test(tcase, few_requests_are_all_looked_at);
    tcase_add_test(tcase, many_requests_cost_little);
    tcase_add_test(tcase, many_keys_of_one_command_cost_little);
    tcase_add_test(tcase, a_sudden_load_costs_little);
    tcase_add_test(tcase, neither_patterns_nor_changes_of_load_bias_the_histogram);
    tcase_add_test(tcase, the_slowest_samples_are_kept_for_a_while);
    tcase_add_test(tcase, recent_growth_survives_a_reset_and_ends_after_a_minute);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
