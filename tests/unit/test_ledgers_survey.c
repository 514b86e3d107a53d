/* Growth, room and lag of a store's ledgers, on a clock of the test's own. */
#include "cmd/lockstepd/observe/ledgers.h"
#include "tests/unit/snapshot_probe.h"
#include "tests/unit/suite.h"

static struct store *store;
static struct ledgers_scan survey;
static struct ledgers_moment now;

static const struct ledgers_report *after(uint64_t seconds)
{
    now.steady_ms += 1000 * seconds;
    now.wall_ms += 1000 * seconds;
    ledgers_scan_next(&survey, store, &now);
    return &survey.report;
}

static void setup(void)
{
    store = probe_store(1);
    survey = (struct ledgers_scan){0};
    now = (struct ledgers_moment){.wall_ms = 1700000000000, .limit_bytes = 100000};
    tell_at(store, now.wall_ms, "LEDGER.OPEN {b} bank NOFLOOR");
    tell(store, "LEDGER.OPEN {b} ann");
}

static void teardown(void)
{
    store_free(store);
}

START_TEST(the_forecast_follows_recent_growth)
{
    const uint64_t before = store_memory(store);

    ck_assert_uint_eq(after(1)->full_s, LEDGERS_NEVER);
    for (unsigned i = 0; i < 100; i++) {
        char line[64];
        (void)snprintf(line, sizeof line, "LEDGER.TRANSFER {b} %u bank ann 1", i);
        tell(store, line);
    }
    const uint64_t growth = (store_memory(store) - before) / 2;
    ck_assert_uint_eq(after(2)->full_s, (now.limit_bytes - store_memory(store)) / growth);
    ck_assert_uint_gt(after(300)->growth, 0);
    ck_assert_uint_eq(after(300)->full_s, LEDGERS_NEVER);
}
END_TEST

START_TEST(keys_that_can_be_evicted_are_room)
{
    set_filled(store, "page", 100000, 1);
    ck_assert_uint_eq(after(1)->room_bytes, 0);
    ck_assert(!survey.report.is_full); /* the ledger is not the cause */
    now.policy = STORE_VOLATILE_LRU;
    ck_assert_uint_eq(after(1)->room_bytes, 0);
    now.policy = STORE_ALLKEYS_LRU;
    ck_assert_uint_gt(after(1)->room_bytes, 99000);
}
END_TEST

START_TEST(the_slowest_consumer_is_named)
{
    tell(store, "LEDGER.CONSUMER CREATE {b} o'k\n");
    ck_assert_uint_eq(after(1)->lag_ms, 0);
    tell_at(store, now.wall_ms, "LEDGER.TRANSFER {b} t bank ann 1");
    ck_assert_uint_eq(after(700)->lag_ms, 700000);
    ck_assert_uint_eq(survey.report.lag_entries, 1);
    ck_assert_str_eq(survey.report.lagging.key, "'{b}'");
    ck_assert_str_eq(survey.report.consumer, "$'o\\x27k\\x0a'");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("ledgers_survey");
    TCase *tcase = tcase_create("ledgers_survey");

    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, the_forecast_follows_recent_growth);
    tcase_add_test(tcase, keys_that_can_be_evicted_are_room);
    tcase_add_test(tcase, the_slowest_consumer_is_named);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
