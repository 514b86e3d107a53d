/* Error messages in buffers of a fixed size. Any thread. */
#ifndef LOCKSTEP_BASE_ERROR_H
#define LOCKSTEP_BASE_ERROR_H

#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>

/* Writes a message, which is cut if it is too long. Returns false, for the caller to return. No argument may point into
 * `error`. */
__attribute__((format(printf, 3, 4))) static inline bool error_format(char *error, size_t size, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    (void)vsnprintf(error, size, format, args);
    va_end(args);
    return false;
}

/* Calls error_format for an array. A pointer, whose size would be wrong, does not compile. The `false` is for the
 * static analyser, which does not follow variadic calls. */
#define FAIL(error, ...)                                                                                               \
    (error_format(error, _Generic(&(error), char(*)[sizeof(error)] : sizeof(error)), __VA_ARGS__), false)

#endif
