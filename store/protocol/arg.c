#include "store/arg.h"

#include <string.h>

bool arg_integer(struct iovec arg, int64_t *value)
{
    const char *text = arg.iov_base;
    size_t len = arg.iov_len;
    bool negative = len > 0 && text[0] == '-';
    size_t i = negative ? 1 : 0;
    /* The longest int64_t has a sign and 19 digits. */
    if (i >= len || len - i > 19) {
        return false;
    }
    if (text[i] == '0') {
        if (len != 1) {
            return false; /* "-0" and leading zeros are not numbers to Redis */
        }
        *value = 0;
        return true;
    }
    uint64_t magnitude = 0;
    for (; i < len; i++) {
        if (text[i] < '0' || text[i] > '9') {
            return false;
        }
        /* 19 digits are below 10^19, which fits. */
        magnitude = magnitude * 10 + (uint64_t)(text[i] - '0');
    }
    if (magnitude > (uint64_t)INT64_MAX + (negative ? 1 : 0)) {
        return false;
    }
    *value = negative ? (int64_t)(0 - magnitude) : (int64_t)magnitude;
    return true;
}

bool arg_digits(struct iovec arg, uint64_t *value)
{
    const char *text = arg.iov_base;

    *value = 0;
    for (size_t i = 0; i < arg.iov_len; i++) {
        if (text[i] < '0' || text[i] > '9' || __builtin_mul_overflow(*value, UINT64_C(10), value) ||
            __builtin_add_overflow(*value, (uint64_t)(text[i] - '0'), value)) {
            return false;
        }
    }
    return arg.iov_len > 0;
}

static unsigned lower(unsigned char c)
{
    return c >= 'A' && c <= 'Z' ? c | 0x20u : c;
}

bool arg_is(struct iovec arg, const char *word)
{
    const unsigned char *bytes = arg.iov_base;
    size_t i = 0;
    while (i < arg.iov_len && word[i] != '\0' &&
           (bytes[i] == (unsigned char)word[i] || lower(bytes[i]) == lower((unsigned char)word[i]))) {
        i++; /* most words that a command tries differ in their first letter */
    }
    return i == arg.iov_len && word[i] == '\0';
}

bool arg_is_one_of(struct iovec arg, const char *const *words, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        if (arg_is(arg, words[i])) {
            return true;
        }
    }
    return false;
}

bool arg_begins_with(struct iovec arg, struct iovec prefix)
{
    return arg.iov_len >= prefix.iov_len && arg_equal((struct iovec){arg.iov_base, prefix.iov_len}, prefix);
}

bool arg_equal(struct iovec a, struct iovec b)
{
    return a.iov_len == b.iov_len && (a.iov_len == 0 || memcmp(a.iov_base, b.iov_base, a.iov_len) == 0);
}
