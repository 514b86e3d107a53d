/* The audit's search for ids that have paid twice, with more ids than it keeps in memory. */
#include <check.h>
#include <stdlib.h>

#include "cmd/lockstep/ledger/audit/payments.h"
#include "tests/unit/suite.h"

#define IDS 300000u

static struct books books;
static struct payments payments;

static void found_cb(void *count)
{
    ++*(unsigned *)count;
}

/* The last three repeat the first ones. */
static bool add_all(void)
{
    bool ok = true;
    for (unsigned i = 0; ok && i < IDS + 3; i++) {
        unsigned id[32] = {i % IDS};
        ok = payments_add(&payments, &books, (struct iovec){id, sizeof id}, i + 1);
    }
    return ok;
}

START_TEST(repetitions_are_found_in_the_files)
{
    unsigned count = 0;
    ck_assert(add_all());
    ck_assert(payments_compare(&payments, &books, found_cb, &count));
    ck_assert_uint_eq(count, 3);
    payments_fini(&payments);
}
END_TEST

START_TEST(a_wrong_directory_is_an_error)
{
    payments = (struct payments){0};
    ck_assert_int_eq(setenv("TMPDIR", "/dev/null", 1), 0);
    ck_assert(!add_all());
    ck_assert_ptr_nonnull(strstr(books.error, "TMPDIR"));
    payments_fini(&payments);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("ledger_payments");
    TCase *tcase = tcase_create("ledger_payments");
    tcase_add_test(tcase, repetitions_are_found_in_the_files);
    tcase_add_test(tcase, a_wrong_directory_is_an_error);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
