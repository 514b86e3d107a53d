/* Arguments of commands, as Redis reads them. Any thread. */
#ifndef LOCKSTEP_STORE_ARG_H
#define LOCKSTEP_STORE_ARG_H

#include <stdbool.h>
#include <stdint.h>
#include <string.h>
#include <sys/uio.h>

/* A C string as an argument, without its NUL. Borrows `text`, and nobody may write through the result. */
static inline struct iovec arg_of(const char *text)
{
    return (struct iovec){.iov_base = (void *)(uintptr_t)text, .iov_len = strlen(text)};
}

/* A whole number in decimal: no blanks, no plus sign, no leading zeros. False: it is something else, or out of range.
 */
bool arg_integer(struct iovec arg, int64_t *value);
/* One or more decimal digits, and nothing else; leading zeros are allowed. False: it is not, or above UINT64_MAX. */
bool arg_digits(struct iovec arg, uint64_t *value);
/* Is it this word? Case does not matter. */
bool arg_is(struct iovec arg, const char *word);
/* The same for any of `n` words. */
bool arg_is_one_of(struct iovec arg, const char *const *words, size_t n);
/* Are these its first bytes, or all of them? */
bool arg_begins_with(struct iovec arg, struct iovec prefix);
/* Are the bytes equal? */
bool arg_equal(struct iovec a, struct iovec b);

#endif
