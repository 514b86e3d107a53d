/* Queries about the shares of bounded counters (docs/internals/MERGE.md, section Bounded counters).
 *
 *   lockstep.frozen    a read: for each retired origin that holds units, its number and their sum over all keys
 *
 * Called from the store's thread. */
#ifndef LOCKSTEP_STORE_SHARES_H
#define LOCKSTEP_STORE_SHARES_H

#include "store/store.h"

#define STORE_FROZEN_COMMAND "lockstep.frozen"

/* An increment is refused if it takes the known sum above this. Then the concurrent increments of all origins together
 * fit into 64 bits. */
#define STORE_BOUNDED_MAX INT64_C(100000000000000000)

/* The units of one bounded counter. All are 0 if it does not exist. */
struct store_shares {
    uint64_t sum;    /* the units of all regions, as far as this group knows */
    uint64_t own;    /* what this group may spend */
    uint64_t demand; /* what this group has requested from the others */
    bool must_wait;  /* a decrement by `units` would get STORE_SHARE_SHORT, and leave the demand as it is */
};
/* Reports a counter's shares, and whether a decrement by `units` must wait. Call between entries. */
struct store_shares store_shares_of(const struct store *store, unsigned database, struct iovec key, uint64_t units);

#endif
