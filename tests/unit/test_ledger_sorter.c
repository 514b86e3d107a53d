/* The audit's grouping of entries by id, with more ids than it keeps in memory. */
#include <check.h>
#include <stdlib.h>

#include "cmd/lockstep/ledger/audit/sorter.h"
#include "tests/unit/suite.h"

#define IDS 300000u

static struct ledger_client client;
static struct sorter sorter;

static void each_cb(void *count, const struct sorter_item *items, size_t n)
{
    for (size_t i = 0; n > 1 && i < n; i++) {
        ck_assert_uint_eq(items[i].n, items[0].n + i * IDS);
        ck_assert_mem_eq(items[i].value.iov_base, &(unsigned){(unsigned)items[i].n - 1}, sizeof(unsigned));
    }
    *(unsigned *)count += (unsigned)n - 1;
}

/* The last three repeat the first ones. */
static bool add_all(void)
{
    bool ok = true;
    for (unsigned i = 0; ok && i < IDS + 3; i++) {
        unsigned id[32] = {i % IDS};
        ok = sorter_add(&sorter, &client, &(struct sorter_item){{id, sizeof id}, {&i, sizeof i}, i + 1});
    }
    return ok;
}

START_TEST(repetitions_are_found_in_the_files)
{
    unsigned count = 0;
    ck_assert(add_all());
    ck_assert(sorter_drain(&sorter, &client, each_cb, &count));
    ck_assert_uint_eq(count, 3);
    sorter_fini(&sorter);
}
END_TEST

START_TEST(a_wrong_directory_is_an_error)
{
    sorter = (struct sorter){0};
    ck_assert_int_eq(setenv("TMPDIR", "/dev/null", 1), 0);
    ck_assert(!add_all());
    ck_assert_ptr_nonnull(strstr(client.error, "TMPDIR"));
    sorter_fini(&sorter);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("ledger_sorter");
    TCase *tcase = tcase_create("ledger_sorter");
    tcase_add_test(tcase, repetitions_are_found_in_the_files);
    tcase_add_test(tcase, a_wrong_directory_is_an_error);
    suite_add_tcase(suite, tcase);
    return suite_run(suite);
}
