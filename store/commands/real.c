/* A result is computed with 113 bits, and so lies between two numbers of 64 bits. Rounding it again would be wrong when
 * the first rounding has put it on the middle between them. So each operation tells exactly on which side of that
 * middle the true result is. */
#include "store/commands/real.h"

#include <errno.h>
#include <fenv.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

/* IEEE 754 binary128. */
#if LDBL_MANT_DIG == 113
typedef long double wide;
#else
__extension__ typedef __float128 wide;
#endif
__extension__ typedef unsigned __int128 wide_bits;

/* The unit in the last place of a 64-bit significand, within the 113 bits of binary128. Also for subnormals. */
#define UNIT ((wide_bits)1 << 49)

static wide_bits bits_of(wide value)
{
    wide_bits bits;
    memcpy(&bits, &value, sizeof bits);
    return bits;
}

static wide of_bits(wide_bits bits)
{
    wide value;
    memcpy(&value, &bits, sizeof value);
    return value;
}

static bool is_ordinary(wide value)
{
    return value != 0 && (bits_of(value) >> 112 & 0x7fff) != 0x7fff;
}

static wide middle_near(wide value)
{
    return of_bits((bits_of(value) & ~(UNIT - 1)) | UNIT / 2);
}

/* Rounds `middle` towards the true result, which is `middle` + `excess`. A tie goes to the even neighbour. */
static long double round_midpoint(wide middle, wide excess)
{
    const wide_bits inner = bits_of(middle) - UNIT / 2;
    const bool goes_out = excess == 0 ? (inner & UNIT) != 0 : (excess > 0) == (middle > 0);
    return (long double)of_bits(goes_out ? inner + UNIT : inner);
}

/* a * b - c with the right sign, where c is near a * b, and all have at most 65 bits. Both products are exact. */
static wide product_minus(wide a, wide b, wide c)
{
    const wide high = of_bits(bits_of(a) >> 80 << 80);
    return (high * b - c) + (a - high) * b;
}

long double real_emulate_round(long double value)
{
    const wide middle = middle_near(value);
    return is_ordinary(value) ? round_midpoint(middle, value - middle) : value;
}

long double real_emulate_add(long double a, long double b)
{
    const wide larger = fabsl(a) > fabsl(b) ? a : b, smaller = fabsl(a) > fabsl(b) ? b : a;
    const wide sum = larger + smaller, middle = middle_near(sum);
    const wide lost = smaller - (sum - larger); /* exact (Dekker's Fast2Sum) */
    return is_ordinary(sum) ? round_midpoint(middle, (sum - middle) + lost) : (long double)sum;
}

long double real_emulate_multiply(long double a, long double b)
{
    const wide product = (wide)a * b, middle = middle_near(product);
    return is_ordinary(product) ? round_midpoint(middle, product_minus(a, b, middle)) : (long double)product;
}

long double real_emulate_divide(long double a, long double b)
{
    const wide quotient = (wide)a / b, middle = middle_near(quotient);
    const wide beyond = product_minus(middle, b, a);
    return is_ordinary(quotient) ? round_midpoint(middle, b > 0 ? -beyond : beyond) : (long double)quotient;
}

long double real_emulate_root(long double value)
{
    const wide guess = sqrtl(value);
    if (!is_ordinary(guess)) {
        return (long double)guess;
    }
    const wide middle = middle_near((guess + value / guess) / 2); /* a step of Newton's method */
    return round_midpoint(middle, -product_minus(middle, middle, value));
}

static wide parse_rounded(const char *text, int direction)
{
    (void)fesetround(direction);
    const long double value = strtold(text, NULL);
    (void)fesetround(FE_TONEAREST);
    return value;
}

long double real_parse(unsigned level, const char *text, char **end)
{
    const long double parsed = strtold(text, end);
    if (!real_is_emulated(level) || !is_ordinary(parsed)) {
        return parsed;
    }
    const wide middle = middle_near(parsed);
    const wide excess = parsed != middle
                            ? parsed - middle
                            : (parse_rounded(text, FE_UPWARD) - middle) + (parse_rounded(text, FE_DOWNWARD) - middle);
    const long double value = round_midpoint(middle, excess);
    if (!is_ordinary(value)) {
        errno = ERANGE;
    }
    return value;
}
