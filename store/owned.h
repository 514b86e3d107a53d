/* The slots that a shard serves, for a command over all shards, which must cover each slot once. Pure.
 *
 *   lockstep.owned [DIGEST]
 *
 * replies the sum of the slots' epochs, and the slots: as a `struct slot_set`, or with DIGEST as a `struct
 * owned_digest`. Format: docs/internals/FORMATS.md, section Table of slots. */
#ifndef LOCKSTEP_STORE_OWNED_H
#define LOCKSTEP_STORE_OWNED_H

#include <assert.h>

#include "store/slot_set.h"

#define STORE_OWNED_COMMAND "lockstep.owned"

/* The number of slots in a set, and the sum of a pseudorandom number for each. So the digests of disjoint sets add up
 * to that of their union. A zeroed struct is the digest of the empty set. */
struct owned_digest {
    uint64_t n_slots, sum;
};
static_assert(sizeof(struct owned_digest) == 16, "wire format");

struct owned_digest owned_digest_of(const struct slot_set *slots);
void owned_digest_add(struct owned_digest *total, struct owned_digest part);
/* True if the sets that were added have each slot exactly once. Other sets pass with a probability of 2^-64. */
bool owned_digest_is_whole(struct owned_digest total);

#endif
