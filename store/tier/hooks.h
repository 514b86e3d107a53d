/* Inside store/: the events of a store that its tier must know of. All require store->local.tier. */
#ifndef LOCKSTEP_STORE_TIER_HOOKS_H
#define LOCKSTEP_STORE_TIER_HOOKS_H

#include "store/keyspace/keyspace.h"

/* Call after a mutation has given a key of the selected database its value. */
void tier_key_written(struct store *store, const struct key *key);
/* Call it between commands, where nobody holds a key. Waits for the device if memory is far above its limit, since one
 * entry may bring any number of values into memory. Replaces keys, and may pause. */
void tier_command_ended(struct store *store);
/* Call when a snapshot of `logical_bytes` has loaded a key of the selected database. May replace any key's block. */
void tier_key_loaded(struct store *store, const struct key *key, uint64_t logical_bytes);
void tier_load_ended(struct store *store);
/* Call when all keys are gone. With `are_in_snapshot`, the running snapshot has them until tier_snapshot_ended. */
void tier_keys_discarded(struct store *store, bool are_in_snapshot);
void tier_snapshot_ended(struct store *store);
/* Call after the store has taken the keys of `loaded`. */
void tier_keys_taken(struct store *store, struct store *loaded);
void tier_stats_reset(struct store *store);
/* Call when the store is being freed. */
void tier_detach(struct store *store);

#endif
