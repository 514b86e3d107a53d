/* Gives scripts the numbers that they get on x86-64, on every processor.
 *
 * C does not define the conversion of a double that is out of an integer's range, nor the sign of a new NaN. Scripts
 * can see both, and Redis's users know the results of x86-64. cmake/lua.cmake also puts these functions into Lua
 * itself. */
#ifndef LOCKSTEP_STORE_SCRIPT_X86_NUMBERS_H
#define LOCKSTEP_STORE_SCRIPT_X86_NUMBERS_H

#include <stdint.h>

static inline int32_t x86_to_int32(double number)
{
    return number > -0x1p31 && number < 0x1p31 ? (int32_t)number : INT32_MIN;
}

static inline int64_t x86_to_int64(double number)
{
    return number > -0x1p63 && number < 0x1p63 ? (int64_t)number : INT64_MIN;
}

/* Converts as the code that gcc generates for x86-64 does: a negative number wraps around. */
static inline uint64_t x86_to_uint64(double number)
{
    if (number >= 0x1p63) {
        return number < 0x1p64 ? (uint64_t)number : 0;
    }
    return (uint64_t)x86_to_int64(number);
}

/* Returns the `result` of an operation on `a` and `b`. A NaN that the operation creates, as 0/0 does, is negative. */
static inline double x86_result(double result, double a, double b)
{
#ifdef __x86_64__
    (void)a, (void)b;
    return result;
#else
    return __builtin_isnan(result) && !__builtin_isunordered(a, b) ? -__builtin_nan("") : result;
#endif
}

#endif
