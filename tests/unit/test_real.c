/* Arithmetic that must not depend on the processor. The pinned results are those of x86-64, and of version 0.2.0. */
#include <check.h>
#include <stdio.h>
#include <string.h>

#include "base/levels.h"
#include "store/commands/number.h"
#include "store/commands/real.h"
#include "store/commands/sorted/geo_earth.h"
#include "store/value/hll.h"
#include "tests/unit/suite.h"

#define LEVEL LEVEL_REALS

static uint64_t state = 1;

static uint64_t next(void)
{
    state = state * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
    return state ^ state >> 32;
}

/* Long runs of equal bits bring results near the middle between two numbers. */
static long double any_number(int exponent)
{
    const uint64_t one = UINT64_C(1) << next() % 64;
    const uint64_t few = one | UINT64_C(1) << next() % 64 | 1;
    const uint64_t kind = next() % 3, bits = kind == 0 ? next() : kind == 1 ? few : ~few;
    const long double size = ldexpl((long double)(bits | UINT64_C(1) << 63), exponent + (int)(next() % 130) - 130);
    return real_round(LEVEL, next() % 2 == 0 ? size : -size);
}

static bool is_same(long double a, long double b)
{
    return a == b && !signbit(a) == !signbit(b);
}

START_TEST(the_emulation_rounds_as_the_processor_of_x86_64)
{
    for (unsigned i = 0; i < 300000; i++) {
        const long double a = any_number(0), b = any_number(0);
        const int end = i % 2 == 0 ? 16321 : -16370;
        const long double c = any_number(end), d = any_number(end);
        if (!is_same(real_emulate_add(a, b), real_add(LEVEL, a, b)) ||
            !is_same(real_emulate_multiply(a, b), real_multiply(LEVEL, a, b)) ||
            !is_same(real_emulate_divide(a, b), real_divide(LEVEL, a, b)) ||
            !is_same(real_emulate_root(fabsl(a)), real_root(LEVEL, fabsl(a))) || !is_same(real_emulate_round(c), c) ||
            !is_same(real_emulate_add(c, d), real_add(LEVEL, c, d))) {
            ck_abort_msg("%La %La %La %La", a, b, c, d);
        }
    }
    ck_assert(isinf(real_emulate_add(REAL_MAX, 0x1p16319L)));
    ck_assert(is_same(real_emulate_add(1, -1), 0));
}
END_TEST

static bool parse(const char *text, long double *value)
{
    return number_parse_real((struct iovec){(void *)(uintptr_t)text, strlen(text)}, LEVEL, value);
}

START_TEST(sums_are_pinned)
{
    static const char *const rows[][3] = {
        {"1000.1", "0.2", "1000.29999999999999999"},
        {"18446744073709551616", "1", "18446744073709551616"},
        {"18446744073709551617", "0", "18446744073709551616"},
        {"18446744073709551617.0000000000000000000000001", "0", "18446744073709551618"},
        {"-18446744073709551618.9999999999999999999999999", "0", "-18446744073709551618"},
        {"18446744073709551616", "1.0000000000000000002", "18446744073709551618"},
    };
    char text[NUMBER_TEXT_BYTES_MAX];
    long double a, b;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        ck_assert(parse(rows[i][0], &a));
        ck_assert(parse(rows[i][1], &b));
        text[number_format_real(real_add(LEVEL, a, b), text)] = '\0';
        ck_assert_str_eq(text, rows[i][2]);
    }
    ck_assert(parse("1e-4950", &a));
    ck_assert(!parse("1e-4960", &a));
    ck_assert(!parse("0x1.ffffffffffffffffp16383", &a));
}
END_TEST

static double any_degrees(unsigned max)
{
    return (double)(next() % (UINT64_C(2000000) * max)) / 1e6 - max;
}

START_TEST(distances_are_pinned)
{
    uint64_t sum = 0, bits;
    state = 2;
    for (unsigned i = 0; i < 20000; i++) {
        struct geo_point points[2];
        for (unsigned p = 0; p < 2; p++) {
            points[p].longitude = any_degrees(180);
            points[p].latitude = any_degrees(85);
        }
        const double distance = earth_distance(LEVEL, points[0], points[1]);
        memcpy(&bits, &distance, sizeof bits);
        sum = sum * 31 + bits;
    }
    ck_assert_uint_eq(sum, UINT64_C(85251824094011358));
}
END_TEST

/* Only a client that writes the registers itself gets there. */
START_TEST(a_count_beyond_63_bits_is_pinned)
{
    static uint8_t registers[HLL_REGISTERS];
    memset(registers, 50 + _i, sizeof registers);
    ck_assert_uint_eq(hll_estimate(registers), UINT64_C(1) << 63);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("real");
    TCase *tests = tcase_create("real");
    tcase_add_test(tests, the_emulation_rounds_as_the_processor_of_x86_64);
    tcase_add_test(tests, sums_are_pinned);
    tcase_add_test(tests, distances_are_pinned);
    tcase_add_loop_test(tests, a_count_beyond_63_bits_is_pinned, 0, 2);
    suite_add_tcase(suite, tests);
    return suite_run(suite);
}
