/* What eviction (store/eviction.h) needs to know of merge groups. None of it is replicated. Call these for any store,
 * at any time, from the store's thread. */
#ifndef LOCKSTEP_STORE_MERGE_EVICTION_H
#define LOCKSTEP_STORE_MERGE_EVICTION_H

#include "store/store.h"

/* True if expired keys are kept for an unreachable region. Even STORE_NOEVICTION may then evict them. */
bool store_merge_sheds_hidden(const struct store *store);
/* Eviction affects all regions. So the merger adds these key accesses to its copies' samples, for their leaders. */
void store_merge_share_uses(struct store *store, struct iovec uses);

#endif
