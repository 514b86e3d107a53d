/* Inside store/: which bytes of a long string a command reads or changes, known before it runs. The overlay copies only
 * those. Pure. */
#ifndef LOCKSTEP_STORE_SPECULATION_RANGES_H
#define LOCKSTEP_STORE_SPECULATION_RANGES_H

#include "store/store.h"

struct ranges {
    uint64_t len; /* the length of the string */
    /* Receives the range from `first` to `last`. Both are inclusive, and below `len`. */
    void (*each)(void *ctx, uint64_t first, uint64_t last);
    void *ctx;
};

/* Calls `each` for ranges that cover at least what the command uses of its keys. Returns false if it may use or replace
 * the whole string. The command's arity must have been checked, and `len` must be above 0. */
bool ranges_of_command(const struct ranges *ranges, const struct store_command *command, const struct iovec *argv,
                       unsigned argc);

#endif
