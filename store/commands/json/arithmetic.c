#include "store/commands/json/arithmetic.h"

#include "base/levels.h"
#include "store/commands/real.h"

static bool power_overflows(int64_t base, int64_t exponent, int64_t *result)
{
    for (*result = 1; exponent > 0; exponent /= 2) {
        if ((exponent % 2 == 1 && __builtin_mul_overflow(*result, base, result)) ||
            (exponent > 1 && __builtin_mul_overflow(base, base, &base))) {
            return true;
        }
    }
    return false;
}

/* Multiplies positive factors. Saturates beyond the range of doubles, and well within that of real.h. */
static long double times(long double a, long double b)
{
    const long double product = real_multiply(LEVEL_REALS, a, b);
    return product > 0x1p2000L ? 0x1p2000L : product < 0x1p-2000L ? 0x1p-2000L : product;
}

/* Replaces pow(), whose results differ between C libraries. For each bit of the exponent, this multiplies by a repeated
 * square or square root of the base. */
static double real_power(double base, double exponent)
{
    double whole, fraction = modf(fabs(exponent), &whole);
    const bool is_negative = base < 0 && fmod(whole, 2) == 1;
    long double result = 1, square = fabs(base), root = square;
    if (base == 0) {
        return exponent < 0 ? INFINITY : exponent == 0;
    }
    if (base < 0 && fraction != 0) {
        return NAN;
    }
    for (uint64_t bits = whole < 0x1p64 ? (uint64_t)whole : UINT64_MAX; bits > 0; bits /= 2) {
        result = bits % 2 == 1 ? times(result, square) : result;
        square = times(square, square);
    }
    for (unsigned i = 0; fraction > 0 && i < 80; i++) {
        root = real_root(LEVEL_REALS, root);
        fraction = modf(2 * fraction, &whole);
        result = whole == 1 ? times(result, root) : result;
    }
    result = exponent < 0 ? real_divide(LEVEL_REALS, 1, result) : result;
    return (double)(is_negative ? -result : result);
}

const char *json_compute(struct json_number *number, enum json_operator op, struct json_number operand)
{
    number->is_integer = number->is_integer && operand.is_integer && (op != JSON_POWER || operand.integer >= 0);
    if (number->is_integer) {
        int64_t *n = &number->integer;
        const bool overflows = op == JSON_ADD        ? __builtin_add_overflow(*n, operand.integer, n)
                               : op == JSON_MULTIPLY ? __builtin_mul_overflow(*n, operand.integer, n)
                                                     : power_overflows(*n, operand.integer, n);
        return overflows ? "ERR numeric overflow" : NULL;
    }
    number->real = op == JSON_ADD        ? number->real + operand.real
                   : op == JSON_MULTIPLY ? number->real * operand.real
                                         : real_power(number->real, operand.real);
    return isfinite(number->real) ? NULL : "ERR result is not a number";
}
