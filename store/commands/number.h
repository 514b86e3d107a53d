/* Inside store/: converts decimal text to numbers that are not plain integers, and back. Pure, and independent of the
 * locale. Any thread. */
#ifndef LOCKSTEP_STORE_COMMANDS_NUMBER_H
#define LOCKSTEP_STORE_COMMANDS_NUMBER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

/* Longest text that is read or written, with its terminating zero: the largest 80-bit number has 4,933 digits. */
#define NUMBER_TEXT_BYTES_MAX (5u * 1024)
/* Longest text of a 64-bit integer, with its terminating zero. */
#define NUMBER_INTEGER_BYTES_MAX 21u

/* Parses all of `text` as a long double, by Redis's rules. Leading spaces, NaN, and numbers out of range are refused.
 * "inf" and hexadecimal numbers are allowed. `level` is as in real.h. */
bool number_parse_real(struct iovec text, unsigned level, long double *value);

/* Parses all of `text` as a double, by Redis's rules for scores, which are those of number_parse_real. */
bool number_parse_double(struct iovec text, double *value);
/* As number_parse_double, for range bounds. Also accepts leading spaces, an empty text (0) and numbers out of range
 * (infinite, or 0). Like Redis, ignores what follows a zero byte. */
bool number_parse_border(struct iovec text, double *value);

/* Formats a number as INCRBYFLOAT does: up to 17 digits after the point, no exponent, no trailing zeros. The value must
 * be finite. Returns the length; `text` holds NUMBER_TEXT_BYTES_MAX bytes. */
size_t number_format_real(long double value, char *text);

/* Formats a double as Redis 7.0 does: 17 significant digits, without trailing zeros. Returns the length. */
#define NUMBER_DOUBLE_BYTES_MAX 32u
size_t number_format_double(double value, char text[NUMBER_DOUBLE_BYTES_MAX]);

/* Formats `value` in decimal; `text` holds NUMBER_INTEGER_BYTES_MAX bytes. Returns the length. */
size_t number_format_integer(int64_t value, char *text);

#endif
