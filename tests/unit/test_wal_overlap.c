/* When writes of the log overlap: the policy alone. */
#include "consensus/wal/overlap.h"
#include "tests/unit/suite.h"

static struct wal_overlap policy;
static uint64_t now_us;

static void setup(void)
{
    policy = (struct wal_overlap){0};
    now_us = 1000000;
}

static void measure(unsigned n, struct wal_overlap_write write)
{
    for (unsigned i = 0; i < n; i++) {
        write.started_us = now_us;
        wal_overlap_measure(&policy, &write);
        now_us += write.took_us;
    }
}

static void lone(unsigned n, uint64_t took_us)
{
    measure(n, (struct wal_overlap_write){.took_us = took_us, .bytes = ENV_BLOCK});
}

static void overlapped(unsigned n, uint64_t took_us)
{
    measure(n, (struct wal_overlap_write){.took_us = took_us, .bytes = ENV_BLOCK, .overlapped = true});
}

static bool is_on_under_load(void)
{
    wal_overlap_contend(&policy, now_us);
    return wal_overlap_is_on(&policy, ENV_BLOCK, now_us);
}

static unsigned seconds_paused(void)
{
    unsigned seconds = 0;
    for (; seconds < 1000 && !is_on_under_load(); seconds++) {
        now_us += 1000000;
    }
    return seconds;
}

START_TEST(stalls_and_large_writes_do_not_make_a_disk_slow)
{
    for (unsigned i = 0; i < 100; i++) {
        lone(5, 500000);
        measure(100, (struct wal_overlap_write){.took_us = 10000, .bytes = 4u << 20});
        ck_assert(!is_on_under_load());
        lone(20, 150);
    }
}
END_TEST

START_TEST(it_follows_a_disk_that_changes)
{
    lone(1000, 1400);
    ck_assert(!is_on_under_load());
    lone(50, 5000);
    ck_assert(is_on_under_load());
    lone(1, 150);
    ck_assert(!is_on_under_load());
}
END_TEST

START_TEST(it_needs_recent_contention_and_a_small_write)
{
    lone(20, 5000);
    ck_assert(!wal_overlap_is_on(&policy, ENV_BLOCK, now_us));
    ck_assert(is_on_under_load());
    ck_assert(!wal_overlap_is_on(&policy, WAL_OVERLAP_BYTES_MAX + 1, now_us));
    ck_assert(!wal_overlap_is_on(&policy, ENV_BLOCK, now_us + WAL_OVERLAP_CONTENTION_US));
}
END_TEST

START_TEST(a_disk_that_serializes_is_tried_ever_less_often)
{
    static const unsigned pauses[] = {1, 2, 4, 8, 16, 32, 64, 64};

    lone(20, 5000);
    for (size_t i = 0; i < sizeof pauses / sizeof pauses[0]; i++) {
        overlapped(WAL_OVERLAP_WINDOW, 7000);
        ck_assert_uint_eq(seconds_paused(), pauses[i]);
    }
    overlapped(WAL_OVERLAP_BACKOFF_MAX * WAL_OVERLAP_WINDOW, 5000);
    overlapped(WAL_OVERLAP_WINDOW, 7000);
    ck_assert_uint_eq(seconds_paused(), 1);
}
END_TEST

START_TEST(outliers_cause_no_pause)
{
    lone(20, 5000);
    for (unsigned i = 0; i < 100; i++) {
        overlapped(3, 5500);
        overlapped(1, 100000);
        ck_assert(is_on_under_load());
    }
}
END_TEST

START_TEST(writes_are_spread_over_the_sync_time)
{
    const struct env_write_budget budget = {0};

    lone(20, 20000);
    ck_assert_uint_eq(wal_overlap_due_us(&policy, &budget, now_us), now_us + 5000);
    lone(100, 1600);
    ck_assert_uint_eq(wal_overlap_due_us(&policy, &budget, now_us), now_us + WAL_OVERLAP_SPACING_MIN_US);
}
END_TEST

START_TEST(the_logs_of_a_process_share_1000_writes_per_second)
{
    struct env_write_budget budget = {0};
    uint64_t started_us[3] = {0};
    unsigned writes = 0;

    lone(20, 2000);
    for (unsigned i = 0; i < 10000; i++) { /* lone writes beyond the budget leave only a small debt */
        wal_overlap_charge(&budget, now_us);
    }
    for (unsigned step = 0; step < 100000; step++, now_us += 10) {
        if (now_us >= wal_overlap_due_us(&policy, &budget, started_us[step % 3])) {
            wal_overlap_charge(&budget, now_us);
            started_us[step % 3] = now_us;
            writes++;
        }
    }
    ck_assert_uint_ge(writes, 990);
    ck_assert_uint_le(writes, 1000);
}
END_TEST

int main(void)
{
    TCase *cases = tcase_create("wal_overlap");
    tcase_set_timeout(cases, 60);
    tcase_add_checked_fixture(cases, setup, NULL);
    tcase_add_test(cases, stalls_and_large_writes_do_not_make_a_disk_slow);
    tcase_add_test(cases, it_follows_a_disk_that_changes);
    tcase_add_test(cases, it_needs_recent_contention_and_a_small_write);
    tcase_add_test(cases, a_disk_that_serializes_is_tried_ever_less_often);
    tcase_add_test(cases, outliers_cause_no_pause);
    tcase_add_test(cases, writes_are_spread_over_the_sync_time);
    tcase_add_test(cases, the_logs_of_a_process_share_1000_writes_per_second);
    Suite *suite = suite_create("wal_overlap");
    suite_add_tcase(suite, cases);
    return suite_run(suite);
}
