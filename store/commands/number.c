/* The C library's conversions follow the thread's locale, and a decimal comma would make replicas differ. So each call
 * here runs in the "C" locale, which newlocale returns without allocating. */
#include "store/commands/number.h"

#include <assert.h>
#include <errno.h>
#include <locale.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "store/commands/real.h"

static locale_t c_locale_enter(locale_t *previous)
{
    locale_t c = newlocale(LC_ALL_MASK, "C", (locale_t)0);
    assert(c != (locale_t)0);
    *previous = uselocale(c);
    return c;
}

static void c_locale_leave(locale_t c, locale_t previous)
{
    uselocale(previous);
    freelocale(c);
}

bool number_parse_real(struct iovec text, unsigned level, long double *value)
{
    char copy[NUMBER_TEXT_BYTES_MAX];
    if (text.iov_len == 0 || text.iov_len >= sizeof copy) {
        return false;
    }
    memcpy(copy, text.iov_base, text.iov_len);
    copy[text.iov_len] = '\0';
    if (char_is_space(copy[0])) {
        return false;
    }

    locale_t previous;
    locale_t c = c_locale_enter(&previous);
    char *end = NULL;
    errno = 0;
    long double parsed = real_parse(level, copy, &end);
    int error = errno;
    c_locale_leave(c, previous);

    if ((size_t)(end - copy) != text.iov_len || error == EINVAL || isnan(parsed)) {
        return false;
    }
    /* Refuse overflow, and underflow to zero. ERANGE with any other value means a denormal, which is valid. */
    if (error == ERANGE && (isinf(parsed) || fpclassify(parsed) == FP_ZERO)) {
        return false;
    }
    *value = parsed;
    return true;
}

/* The fast path for short numbers. Their digits and power of ten are exact doubles, so the quotient is rounded
 * correctly. */
static bool parse_short(struct iovec text, double *value)
{
    static const double powers[] = {1, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14, 1e15};
    const char *at = text.iov_base, *end = at + text.iov_len;
    const bool negative = text.iov_len > 0 && *at == '-';
    const char *point = NULL;
    uint64_t digits = 0;
    at += negative;
    const size_t len = (size_t)(end - at);
    if (len == 0 || len > 16) {
        return false;
    }
    for (; at < end; at++) {
        if (*at == '.' && point == NULL) {
            point = at;
        } else if (*at >= '0' && *at <= '9') {
            digits = digits * 10 + (uint64_t)(*at - '0');
        } else {
            return false;
        }
    }
    if (len - (point != NULL) == 0 || len - (point != NULL) > 15) {
        return false;
    }
    const double size = (double)digits / powers[point != NULL ? end - point - 1 : 0];
    *value = negative ? -size : size;
    return true;
}

/* Parses the NUL-terminated `text`. Returns the end of the number, and sets `*error` to errno. */
static const char *parse_any(const char *text, double *value, int *error)
{
    locale_t previous;
    locale_t c = c_locale_enter(&previous);
    char *end = NULL;
    errno = 0;
    *value = strtod(text, &end);
    *error = errno;
    c_locale_leave(c, previous);
    return end;
}

bool number_parse_double(struct iovec text, double *value)
{
    char copy[NUMBER_TEXT_BYTES_MAX];
    int error;
    if (parse_short(text, value)) {
        return true;
    }
    if (text.iov_len == 0 || text.iov_len >= sizeof copy) {
        return false;
    }
    memcpy(copy, text.iov_base, text.iov_len);
    copy[text.iov_len] = '\0';
    if (char_is_space(copy[0]) || parse_any(copy, value, &error) != copy + text.iov_len || isnan(*value)) {
        return false;
    }
    return error != ERANGE || (!isinf(*value) && fpclassify(*value) != FP_ZERO);
}

bool number_parse_border(struct iovec text, double *value)
{
    char copy[NUMBER_TEXT_BYTES_MAX];
    int error;
    if (parse_short(text, value)) {
        return true;
    }
    if (text.iov_len >= sizeof copy) {
        return false;
    }
    if (text.iov_len > 0) {
        memcpy(copy, text.iov_base, text.iov_len);
    }
    copy[text.iov_len] = '\0';
    return *parse_any(copy, value, &error) == '\0' && !isnan(*value);
}

size_t number_format_real(long double value, char *text)
{
    assert(isfinite(value));
    locale_t previous;
    locale_t c = c_locale_enter(&previous);
    int written = snprintf(text, NUMBER_TEXT_BYTES_MAX, "%.17Lf", value);
    c_locale_leave(c, previous);
    assert(written > 0);
    assert((size_t)written < NUMBER_TEXT_BYTES_MAX);

    size_t len = (size_t)written;
    while (text[len - 1] == '0') { /* stops at the point at the latest: there always is one */
        len--;
    }
    if (text[len - 1] == '.') {
        len--;
    }
    if (len == 2 && text[0] == '-' && text[1] == '0') {
        text[0] = '0';
        len = 1;
    }
    return len;
}

size_t number_format_double(double value, char text[NUMBER_DOUBLE_BYTES_MAX])
{
    if (value != 0 && fabs(value) < 1e15 && value == (double)(int64_t)value) {
        return number_format_integer((int64_t)value, text);
    }
    locale_t previous;
    locale_t c = c_locale_enter(&previous);
    int written = snprintf(text, NUMBER_DOUBLE_BYTES_MAX, "%.17g", value);
    c_locale_leave(c, previous);
    assert(written > 0);
    assert((size_t)written < NUMBER_DOUBLE_BYTES_MAX);
    return (size_t)written;
}

size_t number_format_integer(int64_t value, char *text)
{
    char digits[NUMBER_INTEGER_BYTES_MAX];
    char *const end = digits + sizeof digits;
    char *at = end;
    uint64_t rest = value < 0 ? -(uint64_t)value : (uint64_t)value;
    do {
        *--at = (char)('0' + rest % 10);
        rest /= 10;
    } while (rest > 0);
    if (value < 0) {
        *--at = '-';
    }
    memcpy(text, at, (size_t)(end - at));
    text[end - at] = '\0';
    return (size_t)(end - at);
}
