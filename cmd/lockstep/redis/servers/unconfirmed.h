/* The keys that an import has written, and has not found in the source since. Keeps a hash of each name, so that
 * millions of keys take little memory: it can be asked for a name, but can't list them. */
#ifndef LOCKSTEP_LOCKSTEP_REDIS_SERVERS_UNCONFIRMED_H
#define LOCKSTEP_LOCKSTEP_REDIS_SERVERS_UNCONFIRMED_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

#include "store/store.h"

/* Zero-initialize this struct. */
struct unconfirmed {
    /* public */
    size_t n;
    /* private */
    uint64_t *table; /* a hash table; 0 is free, and the lowest bit says whether the name is in the set now */
    size_t used, capacity;
    uint8_t swapped[STORE_DATABASES]; /* database d keeps its names under the number d ^ swapped[d] */
};
/* Adds a name. Returns false if memory runs out. */
bool unconfirmed_add(struct unconfirmed *set, unsigned database, struct iovec name);
void unconfirmed_remove(struct unconfirmed *set, unsigned database, struct iovec name);
bool unconfirmed_has(const struct unconfirmed *set, unsigned database, struct iovec name);
/* Swaps two databases, as SWAPDB does. Both must be below STORE_DATABASES. */
void unconfirmed_swap(struct unconfirmed *set, unsigned a, unsigned b);
void unconfirmed_fini(struct unconfirmed *set);

#endif
