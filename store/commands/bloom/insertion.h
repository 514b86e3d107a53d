/* Inside store/: the arguments of the commands that create a Bloom filter or add items to one. Pure. */
#ifndef LOCKSTEP_STORE_COMMANDS_BLOOM_INSERTION_H
#define LOCKSTEP_STORE_COMMANDS_BLOOM_INSERTION_H

#include "store/value/bloom/header.h"

struct bloom_insertion {
    struct bloom_options options; /* for a filter that doesn't exist */
    bool must_exist;
    unsigned first_item; /* index in argv of the first item; all later arguments are items, too */
};

/* Parses BF.RESERVE, BF.ADD, BF.MADD or BF.INSERT, whose arity is already checked. Returns NULL, or the error. */
const char *bloom_insertion_parse(struct bloom_insertion *insertion, const struct iovec *argv, unsigned argc);

#endif
