/* Splits a line into arguments as redis-cli does. Spaces separate them. "..." accepts the escapes \n \r \t \a \b \\ \"
 * \xHH, and '...' only \'. */
#ifndef LOCKSTEP_LOCKSTEP_CLIENT_WORDS_H
#define LOCKSTEP_LOCKSTEP_CLIENT_WORDS_H

#include <stddef.h>

#define WORDS_MAX 65536

struct words {
    char **text; /* each ends with a NUL, and may contain others */
    size_t *lens;
    size_t n;
};

enum words_status {
    WORDS_OK,
    WORDS_UNBALANCED, /* a quote isn't closed, or no space follows the closing quote */
    WORDS_TOO_MANY,   /* too many arguments, or out of memory */
};

enum words_status words_split(const char *line, struct words *words) __attribute__((warn_unused_result));
void words_free(struct words *words);

#endif
