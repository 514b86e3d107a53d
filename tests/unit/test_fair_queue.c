#include <check.h>

#include "cmd/lockstepd/util/fair_queue.h"
#include "tests/unit/suite.h"

#define FLOWS 64u

static struct fair_queue queue;
static struct fair_flow flows[FLOWS];
static uint64_t costs[FLOWS], served[FLOWS];

static void setup(void)
{
    queue = (struct fair_queue){0};
    for (unsigned i = 0; i < FLOWS; i++) {
        flows[i] = (struct fair_flow){0};
        served[i] = 0;
    }
}

static void put(unsigned i, uint64_t cost)
{
    costs[i] = cost;
    fair_queue_put(&queue, &flows[i], cost);
}

/* Serves one item of the first flow, which then no longer waits. */
static unsigned serve(void)
{
    const unsigned i = (unsigned)(queue.first - flows);

    fair_queue_remove(&flows[i]);
    fair_queue_charge(&flows[i], costs[i]);
    served[i] += costs[i];
    return i;
}

static void serve_busy_flows(unsigned items)
{
    while (items-- > 0) {
        const unsigned i = serve();
        put(i, costs[i]);
    }
}

START_TEST(busy_flows_get_the_same_work)
{
    put(0, 10);
    put(1, 100);
    put(2, 1000);
    serve_busy_flows(11100);
    for (unsigned i = 0; i < 3; i++) {
        ck_assert_uint_ge(served[i], 90000);
        ck_assert_uint_le(served[i], 110000);
    }
}
END_TEST

START_TEST(a_cheap_item_passes_many_costly_ones)
{
    for (unsigned i = 1; i < FLOWS; i++) {
        put(i, 5000);
    }
    (void)serve();
    put(0, 1);
    ck_assert_uint_eq(serve(), 0);
}
END_TEST

START_TEST(new_cheap_flows_dont_starve_a_costly_item)
{
    unsigned passed = 0;

    put(0, 1000);
    do {
        flows[1] = (struct fair_flow){0};
        put(1, 10);
    } while (serve() != 0 && ++passed < 1000);
    ck_assert_uint_le(passed, 200);
}
END_TEST

START_TEST(an_idle_flow_earns_no_credit)
{
    put(0, 100);
    (void)serve();
    put(1, 100);
    serve_busy_flows(1000);
    put(0, 100);
    serve_busy_flows(100);
    ck_assert_uint_le(served[0], 100 + 52 * 100);
}
END_TEST

START_TEST(the_debt_of_one_flow_does_not_delay_a_new_one)
{
    put(0, 100);
    (void)serve();
    put(1, 100);
    fair_queue_charge(&flows[0], 1000000);
    put(2, 100);
    serve_busy_flows(3);
    ck_assert_uint_ge(served[2], 100);
}
END_TEST

START_TEST(flows_leave_from_any_position)
{
    for (unsigned i = 0; i < FLOWS; i++) {
        put(i * 37 % FLOWS, 1 + i * 37 % FLOWS);
    }
    for (unsigned i = 0; i < FLOWS; i += 3) {
        fair_queue_remove(&flows[i]);
    }
    for (unsigned i = 0; i < FLOWS; i++) {
        ck_assert(fair_flow_waits(&flows[i]) == (i % 3 != 0));
        if (i % 3 != 0) {
            ck_assert_uint_eq(serve(), i);
        }
    }
    ck_assert_ptr_null(queue.first);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("fair_queue");
    TCase *tcase = tcase_create("all");

    tcase_add_checked_fixture(tcase, setup, NULL);
    tcase_add_test(tcase, busy_flows_get_the_same_work);
    tcase_add_test(tcase, a_cheap_item_passes_many_costly_ones);
    tcase_add_test(tcase, new_cheap_flows_dont_starve_a_costly_item);
    tcase_add_test(tcase, an_idle_flow_earns_no_credit);
    tcase_add_test(tcase, the_debt_of_one_flow_does_not_delay_a_new_one);
    tcase_add_test(tcase, flows_leave_from_any_position);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
