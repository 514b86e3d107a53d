/* Inside store/: the *flat* form of a large collection, in which tiering keeps it on disk: one byte, and then its
 * elements as one run (tree/packed.h). It has key_value_bytes bytes, and is never stored in a snapshot or a log. */
#ifndef LOCKSTEP_STORE_VALUE_FLAT_H
#define LOCKSTEP_STORE_VALUE_FLAT_H

#include "store/value/value.h"

/* Copies `to.iov_len` bytes of the flat form, from its byte `at` on. */
void flat_write(const struct large *large, size_t at, struct iovec to);
/* Builds a value with one owner from a flat form, which flat_write must have produced. */
struct large *flat_read(struct nodes *nodes, enum keyspace_type type, struct iovec flat);
/* Gives a value with one owner and the same elements, which shares no node with `large`. */
struct large *large_clone(struct nodes *nodes, enum keyspace_type type, const struct large *large);

/* Returns the bytes of a large value's second tree and of its map, for store.derived_bytes. */
static inline uint64_t large_derived_bytes(const struct large *large)
{
    return large->index.bytes + large->map.count * sizeof(uint64_t);
}

#endif
