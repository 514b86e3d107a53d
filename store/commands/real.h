/* Inside store/: `long double` arithmetic with the same results on every processor. Redis computes INCRBYFLOAT in long
 * double, which has 64 significant bits on x86-64 and 113 on arm64. Here every result is rounded to 64 bits, as x86-64
 * does. Comparing, negating, doubling and printing are exact in both formats, and need nothing from here. Pure.
 *
 * `level` is the feature level of the log entry. Below LEVEL_REALS the processor's own format is used, as older
 * versions do. */
#ifndef LOCKSTEP_STORE_COMMANDS_REAL_H
#define LOCKSTEP_STORE_COMMANDS_REAL_H

#include <float.h>
#include <math.h>
#include <stdbool.h>

#include "base/levels.h"

/* Both formats have the same range of exponents. */
#define REAL_MAX 0x1.fffffffffffffffep16383L

/* These emulate the operations below with 113-bit arithmetic. They exist on x86-64, too, where tests compare them with
 * the processor. Factors, quotients and roots must be far from the ends of the range of exponents. */
long double real_emulate_round(long double value);
long double real_emulate_add(long double a, long double b);
long double real_emulate_multiply(long double a, long double b);
long double real_emulate_divide(long double a, long double b);
long double real_emulate_root(long double value);

static inline bool real_is_emulated(unsigned level)
{
    return LDBL_MANT_DIG == 113 && level >= LEVEL_REALS;
}

/* Returns the largest finite number. */
static inline long double real_max(unsigned level)
{
    const long double own = LDBL_MAX;
    return real_is_emulated(level) ? REAL_MAX : own;
}

/* Rounds a constant to the precision that is used at this feature level. */
static inline long double real_round(unsigned level, long double value)
{
    return real_is_emulated(level) ? real_emulate_round(value) : value;
}

static inline long double real_add(unsigned level, long double a, long double b)
{
    return real_is_emulated(level) ? real_emulate_add(a, b) : a + b;
}

static inline long double real_subtract(unsigned level, long double a, long double b)
{
    return real_is_emulated(level) ? real_emulate_add(a, -b) : a - b;
}

static inline long double real_multiply(unsigned level, long double a, long double b)
{
    return real_is_emulated(level) ? real_emulate_multiply(a, b) : a * b;
}

static inline long double real_divide(unsigned level, long double a, long double b)
{
    return real_is_emulated(level) ? real_emulate_divide(a, b) : a / b;
}

static inline long double real_root(unsigned level, long double value)
{
    return real_is_emulated(level) ? real_emulate_root(value) : sqrtl(value);
}

/* As strtold, with its errno. */
long double real_parse(unsigned level, const char *text, char **end);

#endif
