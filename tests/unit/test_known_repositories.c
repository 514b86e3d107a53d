/* The list of backup repositories that nodes exchange and store. */
#include <stdio.h>
#include <string.h>

#include "cmd/lockstepd/node/backups/repositories.h"
#include "tests/unit/suite.h"

static struct repositories a, b;
static char text[REPOSITORIES_TEXT_BYTES], other[REPOSITORIES_TEXT_BYTES];

static void setup(void)
{
    a.n = b.n = 0;
    a.history = b.history = 7;
}

START_TEST(the_format_is_pinned_and_a_cut_text_is_refused)
{
    repositories_set(&a, &(struct known_repository){.place = "/a\n", .point_ms = 5, .age_ms_max = 6}, 100);
    repositories_set(&a, &(struct known_repository){.place = "\xff", .is_forgotten = true}, 50);
    size_t len = repositories_format(&a, 1, text);
    ck_assert_str_eq(text, "lockstep-repositories 1\n7\n101 0 0 1 ff\n100 5 6 0 2f610a\nend\n");
    ck_assert(repositories_parse(&b, text));
    ck_assert_uint_eq(repositories_format(&b, 1, other), len);
    ck_assert_str_eq(text, other);
    while (len-- > 0) {
        text[len] = '\0';
        ck_assert(!repositories_parse(&b, text));
        ck_assert_uint_eq(b.n, 0);
    }
}
END_TEST

START_TEST(a_rehearsal_needs_version_2_and_survives_a_copy_in_version_1)
{
    repositories_set(&a, &(struct known_repository){.place = "/", .point_ms = 5}, 100);
    ck_assert_uint_eq(repositories_version(&a), 1);
    repositories_set(&a, &(struct known_repository){.place = "/", .rehearsal_ms = 4, .rehearsal_deadline_ms = 9}, 200);
    (void)repositories_format(&a, repositories_version(&a), text);
    ck_assert_str_eq(text, "lockstep-repositories 2\n7\n200 0 0 0 4 9 2f\nend\n");
    (void)repositories_format(&a, 1, other);
    ck_assert(repositories_parse(&a, text));
    ck_assert(repositories_parse(&b, other));
    ck_assert(!repositories_merge(&a, &b));
    ck_assert(repositories_merge(&b, &a));
    ck_assert_uint_eq(repositories_rehearsal_ms(&b), 4);
    ck_assert_uint_eq(repositories_rehearsal_deadline_ms(&b), 9);
}
END_TEST

START_TEST(full_lists_converge_on_the_last_changes)
{
    for (unsigned i = 0; i < 40; i++) {
        struct known_repository r = {.point_ms = INT64_MAX - i, .age_ms_max = INT64_MAX, .is_forgotten = i % 5 == 0};
        memset(r.place, 'a' + (int)(i % 11), sizeof r.place - 1);
        repositories_set(i % 2 == 0 ? &a : &b, &r, 100 + i / 2);
    }
    ck_assert(repositories_merge(&a, &b));
    ck_assert(repositories_merge(&b, &a));
    ck_assert(!repositories_merge(&a, &b));
    ck_assert_uint_eq(repositories_format(&a, 1, text), repositories_format(&b, 1, other));
    ck_assert(strcmp(text, other) == 0);
    ck_assert(repositories_parse(&a, text));
    ck_assert_uint_eq(a.n, REPOSITORIES_MAX);
    ck_assert_uint_eq(repositories_newest(&a)->point_ms, INT64_MAX - 32);
}
END_TEST

START_TEST(a_list_of_another_history_is_ignored)
{
    repositories_set(&b, &(struct known_repository){.place = "/a"}, 1);
    b.history++;
    ck_assert(!repositories_merge(&a, &b));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("known_repositories");
    TCase *tests = tcase_create("known_repositories");
    tcase_add_checked_fixture(tests, setup, NULL);
    tcase_add_test(tests, the_format_is_pinned_and_a_cut_text_is_refused);
    tcase_add_test(tests, a_rehearsal_needs_version_2_and_survives_a_copy_in_version_1);
    tcase_add_test(tests, full_lists_converge_on_the_last_changes);
    tcase_add_test(tests, a_list_of_another_history_is_ignored);
    suite_add_tcase(suite, tests);
    return suite_run(suite);
}
