#include "cmd/lockstepd/util/account.h"

#include <check.h>

#include "tests/unit/suite.h"

#define MIB ((uint64_t)1024 * 1024)

static struct account account;
static uint64_t live, cached; /* bytes of the process: in use, and kept by the allocator */
static uint64_t flying;

static uint64_t measure_cb(void *ctx)
{
    (void)ctx;
    return live + cached;
}

static void trim_cb(void *ctx)
{
    (void)ctx;
    cached = 0;
}

static uint64_t flying_cb(void *ctx)
{
    (void)ctx;
    return flying;
}

/* 100 MiB are free. */
static void setup(void)
{
    account = (struct account){.measure = measure_cb, .trim = trim_cb, .flying = flying_cb};
    live = 900 * MIB;
    cached = flying = 0;
    account_tick(&account, 1000 * MIB, live);
}

START_TEST(medium_requests_that_wait_count_as_one_holder)
{
    account.medium_bytes = account.waiting_bytes = 99 * MIB;
    ck_assert(account_reserve_request(&account, ACCOUNT_LARGE_BYTES - 1, true));
    account.medium_bytes = account.waiting_bytes = 100 * MIB;
    ck_assert(!account_reserve_request(&account, 5000, true));
    ck_assert(account_reserve_request(&account, MIB, true));
}
END_TEST

START_TEST(only_a_follower_keeps_room_for_an_entry)
{
    account.forwarded_max = account.waiting_bytes = 7 * MIB;
    ck_assert(!account_reserve_request(&account, 5000, true));
    ck_assert(account_reserve_request(&account, 5000, false));
}
END_TEST

START_TEST(a_holder_leaves_as_much_free_as_it_holds)
{
    ck_assert(!account_reserve(&account, 0, 51 * MIB));
    ck_assert(account_reserve(&account, 0, 50 * MIB));
    live += 50 * MIB;
    ck_assert(!account_reserve(&account, 50 * MIB, MIB));
    ck_assert(account_reserve(&account, 0, 25 * MIB));
    ck_assert_uint_eq(account.refusals, 2);
}
END_TEST

START_TEST(groups_take_turns_with_writes_that_need_the_margin)
{
    uint64_t tickets[3] = {0};

    flying = 30 * MIB;
    ck_assert_int_eq(account_check_write(&account, 5 * MIB, &tickets[0]), ACCOUNT_GRANTS);
    for (unsigned turn = 0; turn < 6; turn++) {
        flying = 30 * MIB;
        for (unsigned i = 0; i < 3; i++) {
            ck_assert_int_eq(account_check_write(&account, 30 * MIB, &tickets[i]), ACCOUNT_WAITS);
        }
        flying = 0;
        for (unsigned i = 0; i <= turn % 3; i++) {
            ck_assert_int_eq(account_check_write(&account, 30 * MIB, &tickets[i]),
                             i == turn % 3 ? ACCOUNT_GRANTS : ACCOUNT_WAITS);
        }
    }
}
END_TEST

START_TEST(no_smaller_write_passes_one_that_waits)
{
    uint64_t own = 0, other = 0;

    flying = 30 * MIB;
    for (unsigned tick = 0; tick < 3; tick++) {
        ck_assert_int_eq(account_check_write(&account, 30 * MIB, &own), ACCOUNT_WAITS);
        account_tick(&account, 1000 * MIB, live);
        ck_assert_int_eq(account_check_write(&account, MIB, &other), ACCOUNT_WAITS);
        ck_assert_int_eq(account_check_write(&account, MIB, &own), ACCOUNT_WAITS);
    }
    flying = 0;
    ck_assert_int_eq(account_check_write(&account, 30 * MIB, &own), ACCOUNT_GRANTS);
    ck_assert_int_eq(account_check_write(&account, MIB, &other), ACCOUNT_GRANTS);
    ck_assert_int_eq(account_check_write(&account, MIB, &own), ACCOUNT_GRANTS);
}
END_TEST

START_TEST(a_write_that_has_gone_holds_up_no_other)
{
    uint64_t gone = 0, next = 0;

    flying = 30 * MIB;
    ck_assert_int_eq(account_check_write(&account, 30 * MIB, &gone), ACCOUNT_WAITS);
    flying = 0;
    account_tick(&account, 1000 * MIB, live);
    account_tick(&account, 1000 * MIB, live);
    ck_assert_int_eq(account_check_write(&account, 30 * MIB, &next), ACCOUNT_GRANTS);
}
END_TEST

START_TEST(a_write_is_refused_only_if_its_copies_would_be_fatal)
{
    uint64_t ticket = 0;

    account.fatal_bytes = 1020 * MIB;
    ck_assert_int_eq(account_check_write(&account, 40 * MIB, &ticket), ACCOUNT_GRANTS);
    ck_assert_int_eq(account_check_write(&account, 41 * MIB, &ticket), ACCOUNT_REFUSES);
    account.n_links = 5;
    ck_assert_int_eq(account_check_write(&account, 20 * MIB, &ticket), ACCOUNT_GRANTS);
    ck_assert_int_eq(account_check_write(&account, 21 * MIB, &ticket), ACCOUNT_REFUSES);
}
END_TEST

START_TEST(writes_stay_within_the_share_of_other_nodes)
{
    uint64_t ticket = 0;

    account.write_max = 10 * MIB;
    account.flying_max = 5 * MIB;
    ck_assert(!account_has_plenty(&account, 10 * MIB));
    ck_assert_int_eq(account_check_write(&account, 11 * MIB, &ticket), ACCOUNT_REFUSES);
    ck_assert_int_eq(account_check_write(&account, 10 * MIB, &ticket), ACCOUNT_GRANTS);
    flying = 10 * MIB;
    ck_assert_int_eq(account_check_write(&account, 10 * MIB, &ticket), ACCOUNT_WAITS);
}
END_TEST

START_TEST(a_node_that_swaps_needs_memory_for_one_copy)
{
    uint64_t ticket = 0;

    account.fatal_bytes = 1020 * MIB;
    account.swaps = true;
    ck_assert_int_eq(account_check_write(&account, 120 * MIB, &ticket), ACCOUNT_GRANTS);
    ck_assert_int_eq(account_check_write(&account, 121 * MIB, &ticket), ACCOUNT_REFUSES);
}
END_TEST

START_TEST(small_holders_are_never_refused)
{
    account_tick(&account, 800 * MIB, live);
    ck_assert(account_reserve(&account, 0, ACCOUNT_LARGE_BYTES - 1));
    ck_assert(!account_reserve(&account, 1, ACCOUNT_LARGE_BYTES - 1));
}
END_TEST

START_TEST(free_memory_of_the_allocator_causes_no_refusal)
{
    cached = 90 * MIB;
    ck_assert(account_reserve(&account, 0, 50 * MIB));
}
END_TEST

START_TEST(a_claim_is_charged_only_while_its_work_runs)
{
    struct account_claim claim = {0};

    ck_assert(account_claim_check(&account, &claim, 1000));
    ck_assert(account_claim_check(&account, &claim, 2000));
    live += 60 * MIB;
    account_claim_resume(&account, &claim);
    live += 20 * MIB;
    ck_assert(account_claim_check(&account, &claim, 3000));
    ck_assert_uint_eq(account.claimed_bytes, 20 * MIB);
    live += MIB;
    ck_assert(!account_claim_check(&account, &claim, 4000));
    account_claim_end(&account, &claim);
    ck_assert_uint_eq(account.claimed_bytes, 0);
}
END_TEST

START_TEST(large_work_takes_turns_in_the_order_of_arrival)
{
    struct account_turn first = {0}, second = {0}, third = {0}, small = {0}, other = {0};

    ck_assert(account_turn_take(&account, &first, 50 * MIB));
    ck_assert(!account_turn_take(&account, &second, 50 * MIB));
    ck_assert(!account_turn_take(&account, &third, 50 * MIB));
    ck_assert(account_turn_take(&account, &small, 20 * MIB));
    ck_assert(!account_turn_take(&account, &other, 20 * MIB)); /* they would add up */
    account_turn_end(&account, &other);
    account_turn_end(&account, &small);
    ck_assert(account_turn_take(&account, &other, 20 * MIB));
    account_turn_end(&account, &other);
    account_turn_end(&account, &first);
    ck_assert(!account_turn_take(&account, &first, 50 * MIB));
    account_turn_end(&account, &third); /* it has given up */
    ck_assert(account_turn_take(&account, &second, 50 * MIB));
    account_turn_end(&account, &second);
    ck_assert(account_turn_take(&account, &first, 50 * MIB));
    ck_assert(account_has_running_work(&account));
    account_turn_end(&account, &first);
    ck_assert(!account_has_running_work(&account));
}
END_TEST

START_TEST(work_that_has_stopped_growing_ends_when_nothing_is_free)
{
    struct account_claim claim = {0};

    ck_assert(account_claim_check(&account, &claim, 1000));
    ck_assert(account_claim_check(&account, &claim, 2000));
    live += 40 * MIB;
    ck_assert(account_claim_check(&account, &claim, 3000));
    for (unsigned i = 0; i < 2; i++) {
        live += 30 * MIB; /* an entry, while this work is paused */
        account_claim_resume(&account, &claim);
        ck_assert_int_eq(account_claim_check(&account, &claim, 4000 + i * 1000), i == 0);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("account");
    TCase *tcase = tcase_create("all");

    tcase_set_timeout(tcase, 60);
    tcase_add_checked_fixture(tcase, setup, NULL);
    tcase_add_test(tcase, a_holder_leaves_as_much_free_as_it_holds);
    tcase_add_test(tcase, medium_requests_that_wait_count_as_one_holder);
    tcase_add_test(tcase, only_a_follower_keeps_room_for_an_entry);
    tcase_add_test(tcase, groups_take_turns_with_writes_that_need_the_margin);
    tcase_add_test(tcase, no_smaller_write_passes_one_that_waits);
    tcase_add_test(tcase, a_write_that_has_gone_holds_up_no_other);
    tcase_add_test(tcase, a_write_is_refused_only_if_its_copies_would_be_fatal);
    tcase_add_test(tcase, writes_stay_within_the_share_of_other_nodes);
    tcase_add_test(tcase, a_node_that_swaps_needs_memory_for_one_copy);
    tcase_add_test(tcase, small_holders_are_never_refused);
    tcase_add_test(tcase, free_memory_of_the_allocator_causes_no_refusal);
    tcase_add_test(tcase, a_claim_is_charged_only_while_its_work_runs);
    tcase_add_test(tcase, large_work_takes_turns_in_the_order_of_arrival);
    tcase_add_test(tcase, work_that_has_stopped_growing_ends_when_nothing_is_free);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
