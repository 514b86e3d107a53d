/* Inside store/search/: brings an index up to date in steps. An index lags while it lacks keys that are older than its
 * definition, while it has keys or fields that have expired, reclaimed or not, and after large keys have arrived from
 * another shard.
 *
 * A query begins only when its index is current, and the index then stays so until the next entry. So a step never
 * changes an index under a paused query. */
#ifndef LOCKSTEP_STORE_SEARCH_BACKFILL_H
#define LOCKSTEP_STORE_SEARCH_BACKFILL_H

#include "store/search/catalog.h"

/* True if a step would do something. */
bool search_backfill_is_due(const struct store *store, const struct search_index *index);
/* Does about `work` units of backfill (see keyspace_should_continue), and never pauses. */
void search_backfill_step(struct store *store, struct search_index *index, uint64_t work);
/* Does all steps, with pauses. Afterwards the index is ready or discarded. Returns false if the read is aborted. */
bool search_backfill_finish(struct store *store, struct search_index *index);
/* Call it after a change of the index, and regularly while it is discarded. Writes are admitted by estimates, so an
 * index that exhausts the node's real memory is discarded here, until there is more. */
void search_backfill_check_memory(struct store *store, struct search_index *index);
/* The fraction of the backfill that is done, from 0 to 1. */
double search_backfill_progress(const struct search_index *index);
/* Returns the known part of the index's full size: all, the size before FT.ALTER, or none. `index` may be NULL. */
struct search_size search_backfill_known_size(const struct search_index *index);
/* Returns the bytes that altered indexes have yet to regain of the sizes that they had before FT.ALTER. */
uint64_t search_backfill_reserved_bytes(const struct store *store);

/* Call after a write has changed the index's size. Discards the indexes that have grown far beyond the limit. */
void search_backfill_check_growth(struct store *store, struct search_index *index, int64_t bytes);

#endif
