/* Inside store/: tracks the uses of keys for LRU and LFU, on this replica and as others report them. It feeds the table
 * of recency.h, the tuner of score.h and the sample of curve.h. None of it is replicated.
 *
 * Functions that take a store require store->local.uses. `hash` is that of the key's name. */
#ifndef LOCKSTEP_STORE_KEYSPACE_SHORTAGE_USES_H
#define LOCKSTEP_STORE_KEYSPACE_SHORTAGE_USES_H

#include "store/keyspace/keyspace.h"

struct uses;

/* Returns a tracker that uses_free frees, or NULL if out of memory. Set `counts_reuses` for LFU. */
struct uses *uses_new(const struct store *store, bool counts_reuses);
void uses_free(struct uses *uses);
bool uses_counts_reuses(const struct uses *uses);

/* Records a read that counts as a hit or, if `key` is NULL, as a miss. Other uses go to keyspace_note_use. */
void uses_note_read(struct store *store, uint64_t hash, const struct key *key);
/* As keyspace_note_use, for a key of any database. */
void uses_note_in(struct store *store, unsigned database, const struct key *key);
void uses_note_eviction(struct store *store, uint64_t hash);
/* Record a deletion, even of an absent key: a larger cache might have had it. */
void uses_note_deletion(struct store *store, uint64_t hash);
void uses_note_flush(struct store *store);
/* Call after the store's hits and misses were set to 0. */
void uses_note_stats_reset(struct store *store);
/* Add one use from another store's report, and pass it on in this store's next report. */
void uses_relay(struct store *store, uint64_t use);

/* Returns the key's score (score.h), or SCORE_MAX if nothing is known of the key. */
uint32_t uses_score(const struct uses *uses, uint64_t hash);
void uses_prefetch(const struct uses *uses, uint64_t hash);

#endif
