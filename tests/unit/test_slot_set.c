/* Sets of hash slots, and their text. */
#include <string.h>

#include "store/arg.h"
#include "store/owned.h"
#include "store/slot_set.h"
#include "tests/unit/suite.h"

static char text[SLOT_SET_TEXT_MAX];

static const struct {
    const char *text, *formatted;
    unsigned count;
} texts[] = {
    {"", "", 0},
    {"0", "0", 1},
    {"16383", "16383", 1},
    {"0-16383", "0-16383", KEY_SLOTS},
    {"63-64,127,128-191", "63-64,127-191", 67},
    {"9,3-5,4-7,007", "3-7,9", 6},
    {"5-5", "5", 1},
};

START_TEST(a_text_is_parsed_and_formatted)
{
    struct slot_set set;
    ck_assert(slot_set_parse(&set, arg_of(texts[_i].text)));
    ck_assert_uint_eq(slot_set_count(&set), texts[_i].count);
    ck_assert_uint_eq(slot_set_format(&set, text), strlen(texts[_i].formatted));
    ck_assert_str_eq(text, texts[_i].formatted);
}
END_TEST

static const char *const malformed[] = {",",       "1,",     ",1",         "1-", "-1", "2-1",  "1-2-3", "16384",
                                        "0-16384", "163830", "4294967297", "1 ", "a",  "1,,2", "+1"};

START_TEST(a_malformed_text_is_refused)
{
    struct slot_set set;
    ck_assert(!slot_set_parse(&set, arg_of(malformed[_i])));
}
END_TEST

/* Two of three slots make the longest text. */
START_TEST(any_set_comes_back_from_its_text)
{
    struct slot_set set = {0}, parsed;
    for (unsigned slot = 0; slot < KEY_SLOTS; slot++) {
        slot_set_add(&set, slot);
        if (slot % (unsigned)_i == 0) {
            slot_set_remove(&set, slot);
        }
    }
    ck_assert_uint_lt(slot_set_format(&set, text), SLOT_SET_TEXT_MAX);
    ck_assert(slot_set_parse(&parsed, arg_of(text)));
    ck_assert_mem_eq(&parsed, &set, sizeof set);
}
END_TEST

START_TEST(ranges_are_found_from_any_slot)
{
    struct slot_set set;
    unsigned first, last;
    ck_assert(slot_set_parse(&set, arg_of("10-200,16320-16383")));
    ck_assert(slot_set_next_range(&set, 70, &first, &last));
    ck_assert(first == 70 && last == 200);
    ck_assert(slot_set_next_range(&set, 201, &first, &last));
    ck_assert(first == 16320 && last == 16383);
    ck_assert(!slot_set_next_range(&set, KEY_SLOTS, &first, &last));
}
END_TEST

START_TEST(a_range_is_put_whatever_words_it_spans)
{
    static const unsigned edges[] = {0, 1, 63, 64, 65, 128, 200, KEY_SLOTS - 1, KEY_SLOTS};

    for (size_t i = 0; i < sizeof edges / sizeof edges[0]; i++) {
        for (size_t k = 0; k < i; k++) {
            struct slot_set set = {0};
            ck_assert(slot_set_put(&set, edges[k], edges[i], true));
            ck_assert(!slot_set_put(&set, edges[k], edges[i], true));
            ck_assert_uint_eq(slot_set_count(&set), edges[i] - edges[k]);
            ck_assert_uint_eq(slot_set_next(&set, 0), edges[k]);
            ck_assert_uint_eq(slot_set_next(&set, edges[i]), KEY_SLOTS);
            ck_assert(slot_set_put(&set, 0, edges[k] + 1, false));
            ck_assert_uint_eq(slot_set_count(&set), edges[i] - edges[k] - 1);
        }
    }
}
END_TEST

static struct owned_digest digest_of(const char *slots)
{
    struct slot_set set;

    ck_assert(slot_set_parse(&set, arg_of(slots)));
    return owned_digest_of(&set);
}

static const struct {
    const char *first, *second;
    bool is_whole;
} divisions[] = {
    {"0-16383", "", true},         {"0-99,512", "100-511,513-16383", true}, {"0-99", "101-16383", false},
    {"0-100", "100-16383", false}, {"0-100", "100-199,201-16383", false}, /* one slot twice, and one never */
    {"0-8191", "0-8191", false},   {"0-16383", "0-16383", false},
};

START_TEST(digests_add_up_only_if_each_slot_counts_once)
{
    struct owned_digest total = digest_of(divisions[_i].first);

    owned_digest_add(&total, digest_of(divisions[_i].second));
    ck_assert_int_eq(owned_digest_is_whole(total), divisions[_i].is_whole);
}
END_TEST

START_TEST(the_digest_is_pinned)
{
    ck_assert_uint_eq(digest_of("0").sum, UINT64_C(0xe220a8397b1dcdaf));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("slot_set");
    TCase *tests = tcase_create("slot_set");
    tcase_add_loop_test(tests, a_text_is_parsed_and_formatted, 0, sizeof texts / sizeof texts[0]);
    tcase_add_loop_test(tests, a_malformed_text_is_refused, 0, sizeof malformed / sizeof malformed[0]);
    tcase_add_loop_test(tests, any_set_comes_back_from_its_text, 1, 5);
    tcase_add_test(tests, ranges_are_found_from_any_slot);
    tcase_add_test(tests, a_range_is_put_whatever_words_it_spans);
    tcase_add_loop_test(tests, digests_add_up_only_if_each_slot_counts_once, 0, sizeof divisions / sizeof divisions[0]);
    tcase_add_test(tests, the_digest_is_pinned);
    suite_add_tcase(suite, tests);
    return suite_run(suite);
}
