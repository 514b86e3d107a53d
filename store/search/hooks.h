/* Inside store/: the calls by which the store notifies and queries its indexes. They also work if there are none. */
#ifndef LOCKSTEP_STORE_SEARCH_HOOKS_H
#define LOCKSTEP_STORE_SEARCH_HOOKS_H

#include "store/keyspace/keyspace.h"
#include "store/search.h"

struct memory;
struct script_text;

/* True if an index has this key of database 0 as a document, or is going to. */
bool search_covers(const struct store *store, const struct key *key);
/* Call before a key of the selected database is changed or removed. */
void search_key_will_change(struct store *store, const struct key *key);
/* Call after a key of the selected database has changed; `key` is NULL if it was removed. May pause in an entry. */
void search_key_changed(struct store *store, struct iovec name, const struct key *key, enum store_event event);
/* Call at the start of an entry, after its expiry. Reindexes some expired keys and fields, at a higher rate than writes
 * can produce them. The backfill does the rest between entries. May pause. */
void search_follow_expiry(struct store *store);
/* Call when all keys of database 0 are removed without a call for each. */
void search_keys_cleared(struct store *store);
/* Call when the table of slots was replaced, since keys may now map to other slots. */
void search_slots_replaced(struct store *store);

/* Creates the index for a definition that came from a snapshot or another store. Returns false if it is invalid. */
bool search_adopt(struct store *store, const struct script_text *text);
/* Drops all indexes with their definitions, in at most one mutation. */
void search_drop_all(struct store *store);
/* Frees the store's indexes, and takes those of `loaded` (may be NULL), whose texts and keys the caller takes. */
void search_replace(struct store *store, struct store *loaded);

/* Adds the indexes' real memory to `*held_bytes` (taken from the system) and `*used_bytes` (in live blocks). */
void search_add_footprint(const struct store *store, uint64_t *held_bytes, uint64_t *used_bytes);
/* The memory of vector graphs. It counts as held but not as used, since graphs are dropped when data needs it. */
uint64_t search_graph_bytes(const struct store *store);
/* Drops vector graphs as needed to fit the data, plus `bytes` that are about to be allocated. Allowed at any time. */
void search_free_graphs_for(struct store *store, uint64_t bytes);
/* The sum of a metric of memory.h over all indexes. */
uint64_t search_sum_memory(const struct store *store, size_t (*measure)(const struct memory *));
/* Continues the store's compaction pass in the indexes, with a budget as for nodes_compact. Returns true when done. */
bool search_compact(struct store *store, unsigned budget);
/* Returns what the postings of a key of database 0 add to store_charged_memory. */
uint64_t search_key_bytes(const struct store *store, struct iovec name);
/* Returns the most bytes that evictions could free in the postings. */
uint64_t search_evictable_bytes(const struct store *store);
/* Returns a high estimate of what a write adds to the postings, if it adds `bytes` (perhaps 0) to its keys. The
 * estimate decides only whether the write is measured (measure.h). */
uint64_t search_growth(const struct store *store, const struct store_request *write, uint64_t bytes);

#endif
