/* What the Lua interpreter keeps between commands, and when the account takes it back. */
#include "cmd/lockstepd/util/account.h"
#include "tests/unit/script_probe.h"
#include "tests/unit/suite.h"

#define MIB ((uint64_t)1024 * 1024)
#define LIMIT_BYTES (512 * MIB)

static struct account account;
static uint64_t data_bytes;

/* The function makes as many rows as its first argument says, and keeps every n-th, by its second argument. */
static const char library[] = "#!lua name=rows\n"
                              "local count, kept = 0, nil\n"
                              "redis.register_function('count', function(keys, args)\n"
                              "    local rows = {}\n"
                              "    for i = 1, args[1] do rows[i] = {i} end\n"
                              "    for i = 1, args[1], args[2] do kept = {kept, rows[i]} end\n"
                              "    count = count + 1\n"
                              "    return count\n"
                              "end)";

static uint64_t measure_cb(void *ctx)
{
    (void)ctx;
    return data_bytes + account.interpreters.bytes;
}

static void trim_cb(void *ctx)
{
    (void)ctx;
}

/* Other work goes on while a script pauses. */
static const char *pause_cb(void *ctx)
{
    (void)ctx;
    account_reclaim(&account);
    return NULL;
}

static void set_data(uint64_t bytes)
{
    data_bytes = bytes;
    account_tick(&account, LIMIT_BYTES, bytes);
    account_reclaim(&account);
}

static void setup_loans(void)
{
    setup();
    account = (struct account){.measure = measure_cb, .trim = trim_cb};
    store_scripts_free(scripts);
    scripts = store_scripts_new(probe.store,
                                &(struct store_script_host){.ask = pause_cb, .interpreters = &account.interpreters});
    set_data(0);
    ck_assert_str_eq(ASK("FUNCTION", "LOAD", library), "$rows");
}

static void teardown_loans(void)
{
    teardown();
    ck_assert_uint_eq(account.interpreters.bytes, 0);
}

START_TEST(a_library_of_a_few_mib_is_taken_back_when_nothing_is_free)
{
    ck_assert_str_eq(ASK("FCALL", "count", "0", "10000", "1"), ":1");
    set_data(LIMIT_BYTES - 8 * MIB);
    ck_assert_uint_gt(account.interpreters.bytes, MIB + MIB / 2);
    set_data(LIMIT_BYTES);
    ck_assert_uint_eq(account.interpreters.bytes, 0);
    ck_assert_str_eq(ASK("FCALL", "count", "0", "0", "1"), ":1");
}
END_TEST

START_TEST(a_small_library_stays_when_nothing_is_free)
{
    set_data(LIMIT_BYTES);
    ck_assert_str_eq(ASK("FCALL", "count", "0", "5000", "5000"), ":1");
    set_data(LIMIT_BYTES);
    ck_assert_str_eq(ASK("FCALL", "count", "0", "0", "1"), ":2");
}
END_TEST

START_TEST(garbage_is_taken_back_before_the_library)
{
    ck_assert_str_eq(ASK("FCALL", "count", "0", "30000", "10000"), ":1");
    const size_t before = account.interpreters.bytes;
    set_data(LIMIT_BYTES - before);
    ck_assert_uint_lt(account.interpreters.bytes, before);
    ck_assert_str_eq(ASK("FCALL", "count", "0", "0", "1"), ":2");
}
END_TEST

START_TEST(a_few_scattered_rows_are_taken_back_when_the_account_is_overdrawn)
{
    ck_assert_str_eq(ASK("FCALL", "count", "0", "25000", "100"), ":1");
    set_data(LIMIT_BYTES - account.interpreters.bytes);
    ck_assert_uint_gt(account.interpreters.bytes, MIB);
    set_data(LIMIT_BYTES);
    ck_assert_uint_eq(account.interpreters.bytes, 0);
}
END_TEST

START_TEST(a_few_rows_among_much_garbage_stay_while_memory_is_free)
{
    ck_assert_str_eq(ASK("FCALL", "count", "0", "1100000", "1000"), ":1");
    set_data(0);
    ck_assert_str_eq(ASK("FCALL", "count", "0", "0", "1"), ":2");
}
END_TEST

START_TEST(only_a_reservation_that_then_fits_takes_a_library_back)
{
    ck_assert_str_eq(ASK("FCALL", "count", "0", "100000", "1"), ":1");
    ck_assert(!account_reserve(&account, 0, LIMIT_BYTES / 2 + 1));
    ck_assert_str_eq(ASK("FCALL", "count", "0", "0", "1"), ":2");
    ck_assert(account_reserve(&account, 0, LIMIT_BYTES / 2));
    ck_assert_str_eq(ASK("FCALL", "count", "0", "0", "1"), ":1");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("script_loans");
    TCase *tcase = tcase_create("script_loans");

    tcase_add_checked_fixture(tcase, setup_loans, teardown_loans);
    tcase_add_test(tcase, a_library_of_a_few_mib_is_taken_back_when_nothing_is_free);
    tcase_add_test(tcase, a_small_library_stays_when_nothing_is_free);
    tcase_add_test(tcase, garbage_is_taken_back_before_the_library);
    tcase_add_test(tcase, a_few_scattered_rows_are_taken_back_when_the_account_is_overdrawn);
    tcase_add_test(tcase, a_few_rows_among_much_garbage_stay_while_memory_is_free);
    tcase_add_test(tcase, only_a_reservation_that_then_fits_takes_a_library_back);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
