/* A set of names of keys, in the order in which they came. */
#ifndef LOCKSTEP_LOCKSTEP_REDIS_NAMES_H
#define LOCKSTEP_LOCKSTEP_REDIS_NAMES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

struct name {
    struct iovec text;
    unsigned database;
};
/* Zero-initialize this struct. */
struct names {
    /* public */
    struct name *at;
    size_t n;
    /* private */
    size_t capacity;
    size_t *table; /* a hash table of 2 * `capacity` entries, each 1 + an index, or 0 if it is free */
};
/* Adds a name, unless the set has it already. Returns false if memory runs out. */
bool names_add(struct names *names, unsigned database, struct iovec text);
bool names_has(const struct names *names, unsigned database, struct iovec text);
void names_clear(struct names *names);

#endif
