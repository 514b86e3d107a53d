/* Splits a line into arguments as redis-cli does. Spaces separate them. "..." accepts the escapes \n \r \t \a \b \\ \"
 * \xHH, and '...' only \'. */
#ifndef LOCKSTEP_LOCKSTEP_CLIENT_SPLIT_ARGS_H
#define LOCKSTEP_LOCKSTEP_CLIENT_SPLIT_ARGS_H

#include <stddef.h>

#define SPLIT_ARGS_MAX 65536

struct split_args {
    char **text; /* each ends with a NUL, and may contain others */
    size_t *lens;
    size_t n;
};

enum split_args_status {
    SPLIT_ARGS_OK,
    SPLIT_ARGS_UNBALANCED, /* a quote isn't closed, or no space follows the closing quote */
    SPLIT_ARGS_TOO_MANY,   /* there are too many arguments, or memory is exhausted */
};

enum split_args_status split_args_parse(const char *line, struct split_args *words) __attribute__((warn_unused_result));
void split_args_free(struct split_args *words);

#endif
