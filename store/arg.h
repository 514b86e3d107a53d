/* Arguments of commands, as Redis reads them. Any thread. */
#ifndef LOCKSTEP_STORE_ARG_H
#define LOCKSTEP_STORE_ARG_H

#include <stdbool.h>
#include <stdint.h>
#include <string.h>
#include <sys/uio.h>

/* Wraps a C string, without its NUL, as an argument. Borrows `text`, and nobody may write through the result. */
static inline struct iovec arg_of(const char *text)
{
    return (struct iovec){.iov_base = (void *)(uintptr_t)text, .iov_len = strlen(text)};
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
