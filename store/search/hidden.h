/* Inside store/: the keys of an index that another shard or group serves. Those of other shards may be indexed here
 * while their slots move: they are *hidden*, and results leave them out. */
#ifndef LOCKSTEP_STORE_SEARCH_HIDDEN_H
#define LOCKSTEP_STORE_SEARCH_HIDDEN_H

#include "store/keyspace/state.h"
#include "store/search/index/index.h"

/* The slow path of search_hides. */
bool search_slot_is_hidden(struct store *store, const struct search_index_data *content, uint32_t id);

/* True if the document is hidden; false for a free id. Counts its work towards the next pause. */
static inline bool search_hides(struct store *store, const struct search_index_data *content, uint32_t id)
{
    return store->hidden_keys > 0 && search_slot_is_hidden(store, content, id);
}

/* Counts the hidden documents, or with `have_failed` the hidden keys that can't be indexed. May pause. */
uint64_t search_count_hidden(struct store *store, const struct search_index_data *content, bool have_failed);

/* Returns the id of the move by which keys are arriving (for search_index_postpone), or 0 if there is none. */
uint64_t search_arrival(const struct store *store);
/* True for a large key that arrives in many chunks. Indexing it after each one would take quadratic time. */
bool search_arrives_in_chunks(const struct store *store, const struct key *key);

/* True if a prefix with keys of the index is being copied between groups, so that both have those keys. */
bool search_meets_copy(const struct store *store, const struct store_index *index);
/* Iterates over the groups to which this one has assigned prefixes with keys of the index. A merge prefix yields its
 * rule string. `*cursor` must be 0 at first. Returns false if there are no more. */
bool search_next_assigned_group(const struct store *store, const struct store_index *index, unsigned *cursor,
                                struct iovec *group);

#endif
