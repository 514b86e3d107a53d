/* Inside store/search/: reads the documents that match a query as the rows of an aggregation, all as of one moment.
 * Rows are copies, so the store may change between calls. The loader lives in the query's memory. */
#ifndef LOCKSTEP_STORE_SEARCH_AGGREGATE_LOAD_H
#define LOCKSTEP_STORE_SEARCH_AGGREGATE_LOAD_H

#include "store/search/aggregate/pipeline.h"

struct loader;

/* Creates the loader; call before the query's first select_step. A failure is reported as the query's error. */
struct loader *agg_loader_new(struct query *query, const struct agg_pipeline *pipeline);
/* Call it when the query's matches are complete and current. All rows show the documents as they are now. */
void agg_loader_begin(struct loader *loader);
/* After agg_loader_begin, call before a document or its record changes: loads its row if needed. `key` may be NULL. */
void agg_loader_save(struct loader *loader, uint32_t id, const struct key *key);
/* Returns a list of some rows, in any order, and the pool that holds them. The list is empty if there are no more. */
struct cell agg_loader_next(struct loader *loader, struct agg_pool *pool);
/* True if a sliced query has failed only because one document takes too long to read without a pause. */
bool agg_loader_needs_pauses(const struct loader *loader);
void agg_loader_fini(struct loader *loader);

#endif
