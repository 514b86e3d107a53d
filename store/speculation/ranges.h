/* Inside store/: which bytes of a long string a command reads or changes, known before it runs. The overlay copies only
 * those. Pure. */
#ifndef LOCKSTEP_STORE_SPECULATION_RANGES_H
#define LOCKSTEP_STORE_SPECULATION_RANGES_H

#include "store/store.h"

struct ranges {
    uint64_t len; /* of the string */
    /* The bytes from `first` to `last`, both included, and both below `len`. */
    void (*each)(void *ctx, uint64_t first, uint64_t last);
    void *ctx;
};

/* Calls `each` for ranges that cover what the command uses of its keys, or more. False: it may use, or replace, the
 * whole string. The arity of the command is checked, and `len` is above 0. */
bool ranges_of_command(const struct ranges *ranges, const struct store_command *command, const struct iovec *argv,
                       unsigned argc);

#endif
