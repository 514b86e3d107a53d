/* Times as people and programs write them. */
#include <stdlib.h>

#include "cmd/lockstep/timestamp.h"
#include "tests/unit/suite.h"

#define NOON_MS UINT64_C(1709294400000)

static const struct {
    const char *text;
    uint64_t ms; /* 0: refused */
} rows[] = {
    {"1709294400000", NOON_MS},
    {"2024-03-01T12:00:00Z", NOON_MS},
    {"2024-3-1T12:0:0.007Z", NOON_MS + 7},
    {"2024-03-01t12:00:00.5z", NOON_MS + 500},
    {"2024-03-01T12:00:00+00:00", NOON_MS},
    {"2024-03-01T07:00-05:00", NOON_MS},
    {"2024-03-01T17:30:00+0530", NOON_MS},
    {"2024-03-01 17:30:00 +0530", NOON_MS},
    {"2024-03-01 14:00:00+02", NOON_MS},
    {"2024-03-01T12:00:00,123999999+00:00", NOON_MS + 123},
    {"2024-03-01 08:30:00.123456-03:30", NOON_MS + 123},
    {"2024-03-01T11:59:60Z", NOON_MS},
    {"", 0},
    {"-1", 0},
    {"2024-03-01Z", 0},
    {"2024-02-30T12:00:00Z", 0},
    {"2024-03-01T12:00:61Z", 0},
    {"2024-03-01T12:00:00.Z", 0},
    {"2024-03-01T12:00:00+24:00", 0},
    {"2024-03-01T12:00:00+05:3", 0},
    {"2024-03-01T12:00:00+053", 0},
    {"2024-03-01T12:00:00+05:", 0},
    {"2024-03-01T12:00:00+00:00Z", 0},
    {"1970-01-01T00:00:00+01:00", 0},
};

START_TEST(an_instant_is_parsed_or_refused)
{
    uint64_t ms = 0;
    const bool ok = timestamp_parse_instant(rows[_i].text, &ms);

    ck_assert_msg(rows[_i].ms != 0 ? ok && ms == rows[_i].ms : !ok, "%s", rows[_i].text);
}
END_TEST

START_TEST(an_instant_needs_an_offset_outside_utc)
{
    uint64_t ms;

    setenv("TZ", "UTC0", 1);
    ck_assert(timestamp_parse_instant("2024-03-01T12:00:00.000001", &ms));
    ck_assert_uint_eq(ms, NOON_MS);
    setenv("TZ", "EST5", 1);
    ck_assert(!timestamp_parse_instant("2024-03-01T12:00:00", &ms));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("timestamp");
    TCase *tests = tcase_create("timestamp");
    tcase_add_loop_test(tests, an_instant_is_parsed_or_refused, 0, sizeof rows / sizeof rows[0]);
    tcase_add_test(tests, an_instant_needs_an_offset_outside_utc);
    suite_add_tcase(suite, tests);
    return suite_run(suite);
}
