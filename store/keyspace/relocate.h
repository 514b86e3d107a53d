/* Inside store/: moves a huge string to another block, without holding it twice in memory or in address space. A
 * committed APPEND or RENAME can't be refused, and a full node has no room for a second copy of 512 MB. */
#ifndef LOCKSTEP_STORE_KEYSPACE_RELOCATE_H
#define LOCKSTEP_STORE_KEYSPACE_RELOCATE_H

#include "store/keyspace/key.h"

/* Only strings get this long. Shorter values are simply copied. */
#define RELOCATE_BYTES_MIN ((size_t)8 * 1024 * 1024)

/* Returns a block of `bytes` with the value of `key` at `offset`. Only the header and the name of `key` stay readable.
 * May pause. */
struct key *relocate(struct store *store, struct key *key, size_t offset, size_t bytes);

#endif
