/* What load balancers are told: short interruptions don't count. */
#include <check.h>
#include <stdlib.h>

#include "cmd/lockstepd/health/readiness.h"
#include "tests/unit/suite.h"

static struct readiness steady;
static uint64_t now_ms;

static void setup(void)
{
    steady = (struct readiness){0};
    now_ms = 1000;
}

/* Observes the same every 100 ms for that long, the end included. */
static void observe(bool serves, uint64_t for_ms)
{
    for (const uint64_t end_ms = now_ms + for_ms; now_ms <= end_ms; now_ms += 100) {
        readiness_observe(&steady, serves, now_ms);
    }
}

START_TEST(ready_with_the_first_service)
{
    observe(false, 60000);
    ck_assert(!steady.ready);
    observe(true, 0);
    ck_assert(steady.ready);
}
END_TEST

START_TEST(an_election_does_not_count)
{
    observe(true, 1000);
    for (unsigned i = 0; i < 10; i++) {
        observe(false, READINESS_DOWN_MS - 100);
        ck_assert(steady.ready);
        observe(true, 0);
    }
    ck_assert(steady.ready);
}
END_TEST

START_TEST(not_ready_after_3_seconds_and_ready_after_5)
{
    observe(true, 1000);
    observe(false, READINESS_DOWN_MS);
    ck_assert(!steady.ready);
    observe(true, READINESS_UP_MS - 100);
    ck_assert(!steady.ready);
    observe(true, 0);
    ck_assert(steady.ready);
}
END_TEST

START_TEST(service_that_comes_and_goes_is_not_ready)
{
    observe(true, 1000);
    observe(false, READINESS_DOWN_MS);
    for (unsigned i = 0; i < 10; i++) {
        observe(true, READINESS_UP_MS - 100);
        observe(false, 0);
        ck_assert(!steady.ready);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("steady");
    TCase *tests = tcase_create("steady");
    tcase_add_checked_fixture(tests, setup, NULL);
    tcase_add_test(tests, ready_with_the_first_service);
    tcase_add_test(tests, an_election_does_not_count);
    tcase_add_test(tests, not_ready_after_3_seconds_and_ready_after_5);
    tcase_add_test(tests, service_that_comes_and_goes_is_not_ready);
    suite_add_tcase(suite, tests);
    return suite_run(suite);
}
