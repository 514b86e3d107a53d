/* Inside store/: exchanges the block of a key of the selected database for its stub, and back. That is no mutation: the
 * dataset stays the same. Nobody may hold a pointer to the old block. `hash` is that of the name. */
#ifndef LOCKSTEP_STORE_TIER_REPLACE_H
#define LOCKSTEP_STORE_TIER_REPLACE_H

#include "store/tier/stub.h"

struct tier;

/* Replaces a key by its stub, once its value has been written to these extents. */
void tier_replace_by_stub(struct store *store, uint64_t hash, struct key *key, const struct stub_extent *extents,
                          unsigned n);
/* Replaces a stub by `copy`, which is the same key with its value. Returns the new block. */
struct key *tier_replace_by_value(struct store *store, uint64_t hash, struct key *stub, const struct key *copy);
/* Drops a reference, and frees the nodes at once: the limits of memory count them as gone. */
void tier_drop_tree(struct store *store, struct large *large);
/* Counts a stub that the keyspace gains (`by` 1) or loses (-1). After a loss, its value can't be read any more. */
void tier_count_stub(struct tier *tier, const struct key *stub, uint64_t by);

#endif
