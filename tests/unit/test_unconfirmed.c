/* The set of keys that an import has written. */
#include "cmd/lockstep/redis/servers/unconfirmed.h"

#include <check.h>
#include <stdio.h>

#include "tests/unit/suite.h"

#define NAMES 1000u
#define DATABASES 16u

static struct iovec name_of(unsigned i)
{
    static char text[16];
    return (struct iovec){text, (size_t)snprintf(text, sizeof text, "%u", i)};
}

START_TEST(short_names_in_many_databases_are_told_apart)
{
    struct unconfirmed set = {0};

    for (unsigned i = 0; i < NAMES * DATABASES; i++) {
        ck_assert(unconfirmed_add(&set, i / NAMES, name_of(i % NAMES)));
        if (i % 3 == 0) {
            unconfirmed_remove(&set, i / NAMES, name_of(i % NAMES));
        }
    }
    ck_assert_uint_eq(set.n, NAMES * DATABASES * 2 / 3);
    for (unsigned i = 0; i < NAMES * DATABASES; i++) {
        ck_assert_int_eq(unconfirmed_has(&set, i / NAMES, name_of(i % NAMES)), i % 3 != 0);
    }
    unconfirmed_fini(&set);
}
END_TEST

START_TEST(names_move_with_swapped_databases)
{
    struct unconfirmed set = {0};

    ck_assert(unconfirmed_add(&set, 1, name_of(0)));
    unconfirmed_swap(&set, 1, 2);
    unconfirmed_swap(&set, 2, 7);
    for (unsigned i = 1; i < NAMES; i++) { /* the table grows */
        ck_assert(unconfirmed_add(&set, 1, name_of(i)));
    }
    for (unsigned database = 0; database < DATABASES; database++) {
        ck_assert_int_eq(unconfirmed_has(&set, database, name_of(0)), database == 7);
        ck_assert_int_eq(unconfirmed_has(&set, database, name_of(1)), database == 1);
    }
    unconfirmed_fini(&set);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("unconfirmed");
    TCase *tests = tcase_create("unconfirmed");

    suite_add_tcase(suite, tests);
    tcase_add_test(tests, short_names_in_many_databases_are_told_apart);
    tcase_add_test(tests, names_move_with_swapped_databases);
    return suite_run(suite);
}
