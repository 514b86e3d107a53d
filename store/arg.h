/* Arguments of commands, as Redis reads them. Any thread. */
#ifndef LOCKSTEP_STORE_ARG_H
#define LOCKSTEP_STORE_ARG_H

#include <stdbool.h>
#include <stdint.h>
#include <string.h>
#include <sys/uio.h>

/* Wraps bytes as an argument. Borrows them, and nobody may write through the result. */
static inline struct iovec arg_span(const void *bytes, size_t len)
{
    return (struct iovec){.iov_base = (void *)(uintptr_t)bytes, .iov_len = len};
}

/* Wraps a C string, without its NUL, as an argument. Borrows `text`, and nobody may write through the result. */
static inline struct iovec arg_of(const char *text)
{
    return arg_span(text, strlen(text));
}

/* Compares two byte strings, and returns as memcmp does. A string comes before those that begin with it. */
static inline int arg_compare(struct iovec a, struct iovec b)
{
    const size_t shorter = a.iov_len < b.iov_len ? a.iov_len : b.iov_len;
    const int order = shorter > 0 ? memcmp(a.iov_base, b.iov_base, shorter) : 0;
    return order != 0 ? order : (a.iov_len > b.iov_len) - (a.iov_len < b.iov_len);
}

/* Parse a decimal integer without blanks, plus sign or leading zeros. Returns false if malformed or out of range. */
bool arg_integer(struct iovec arg, int64_t *value);
/* Parse one or more decimal digits; leading zeros are allowed. Returns false if malformed or above UINT64_MAX. */
bool arg_digits(struct iovec arg, uint64_t *value);
/* True if `arg` equals `word`, ignoring case. */
bool arg_is(struct iovec arg, const char *word);
/* True if `arg` equals one of the `n` words, ignoring case. */
bool arg_is_one_of(struct iovec arg, const char *const *words, size_t n);
bool arg_begins_with(struct iovec arg, struct iovec prefix);
bool arg_equal(struct iovec a, struct iovec b);

#endif
