/* A repository's catalog with more files than fit into a span. */
#include <stdlib.h>

#include "cmd/lockstep/repository/catalog.h"
#include "tests/unit/suite.h"

#define FOLDER "0123456789abcdef0123456789abcdef"
#define FILES 2500u

static struct catalog catalog;
static struct catalog_log *only;
static struct listing entries;

static void add_base(uint64_t index)
{
    catalog_add_files(only, LOG_FILE_BASE, span_of_file(&(struct listed){.key = index}, index));
}

static void add_entries(size_t i)
{
    catalog_add_files(only, LOG_FILE_ENTRIES, span_of_file(&entries.at[i], entries.at[i].key + 9));
}

/* Its time is its index. */
static void add_point(uint64_t index)
{
    struct span span = span_of_file(&(struct listed){.key = index}, index);

    span.needs = json_pack("{s:[I, I]}", FOLDER, (json_int_t)index, (json_int_t)index);
    catalog_add_points(&catalog, span);
}

/* A base backup up to entry 10, and files of ten entries after it. */
static void fill_without(size_t missing)
{
    only = catalog_log(&catalog, FOLDER);
    add_base(10);
    for (size_t i = 0; i < FILES; i++) {
        listing_add(&entries, (struct listed){.key = 11 + 10 * i, .stamp = 1 + i});
        if (i != missing) {
            add_entries(i);
        }
    }
}

static void clear(void)
{
    catalog_fini(&catalog);
    free(entries.at);
    entries = (struct listing){0};
}

static unsigned count_mismatches(void)
{
    unsigned n = 0;

    for (size_t i = 0; i < only->entries.n; i++) {
        n += !span_matches(&only->entries.at[i], &entries);
    }
    return n;
}

START_TEST(a_changed_file_shows_in_one_span)
{
    fill_without(FILES);
    ck_assert_uint_eq(only->entries.n, 3);
    ck_assert_uint_eq(count_mismatches(), 0);
    for (size_t i = SPAN_FILES_MAX - 1; i <= SPAN_FILES_MAX + 1; i++) {
        entries.at[i].stamp++;
        ck_assert_uint_eq(count_mismatches(), 1);
        entries.at[i].stamp--;
    }
}
END_TEST

START_TEST(a_trimmed_catalog_matches_the_files_that_stay)
{
    const size_t gone = SPAN_FILES_MAX - 1 + (size_t)_i;

    fill_without(FILES);
    catalog_trim(&only->entries, &entries, gone);
    ck_assert_uint_eq(only->entries.at[0].first, entries.at[gone].key);
    ck_assert_uint_eq(count_mismatches(), 0);
}
END_TEST

START_TEST(a_late_note_closes_a_gap_and_a_repeated_one_changes_nothing)
{
    fill_without(1500);
    ck_assert_uint_eq(catalog_reach(only, 10), 15010);
    add_entries(1500);
    add_entries(1501);
    ck_assert_uint_eq(catalog_reach(only, 10), 10 + 10 * FILES);
    ck_assert_uint_eq(count_mismatches(), 0);
}
END_TEST

START_TEST(points_between_a_gap_and_the_next_base_are_lost)
{
    json_t *status = json_object();
    struct catalog copy;

    fill_without(1500);
    add_base(20005);
    for (uint64_t index = 10; index <= 10 * FILES; index += 5) {
        add_point(index);
    }
    json_t *packed = catalog_pack(&catalog);
    ck_assert(catalog_unpack(&copy, packed));
    catalog_describe(&copy, status);
    char *lost = json_dumps(json_object_get(status, "lost"), JSON_COMPACT);
    ck_assert_str_eq(lost, "[{\"from_ms\":15015,\"to_ms\":20000}]");
    ck_assert_int_eq(json_integer_value(json_object_get(status, "oldest_point_ms")), 20005);
    free(lost);
    json_decref(packed);
    json_decref(status);
    catalog_fini(&copy);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("catalog");
    TCase *tests = tcase_create("catalog");

    tcase_add_checked_fixture(tests, NULL, clear);
    tcase_add_test(tests, a_changed_file_shows_in_one_span);
    tcase_add_loop_test(tests, a_trimmed_catalog_matches_the_files_that_stay, 0, 3);
    tcase_add_test(tests, a_late_note_closes_a_gap_and_a_repeated_one_changes_nothing);
    tcase_add_test(tests, points_between_a_gap_and_the_next_base_are_lost);
    suite_add_tcase(suite, tests);
    return suite_run(suite);
}
