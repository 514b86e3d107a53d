/* Inside store/search/: an HNSW graph that other threads build, one batch at a time, while the store's thread searches
 * it. A search has priority over the next insertion. All functions are for the store's thread. */
#ifndef LOCKSTEP_STORE_SEARCH_GRAPH_BUILDER_H
#define LOCKSTEP_STORE_SEARCH_GRAPH_BUILDER_H

#include "store/merge/buffer.h"
#include "store/search.h"
#include "store/search/graph/hnsw.h"

#define BUILDER_LEFT_OUT UINT32_MAX /* replaces the id of a vector that did not get into the graph */

struct builder;

struct builder_batch {
    struct buffer ids, vectors;
};

/* Returns a new builder, or NULL if memory is exhausted. */
struct builder *builder_new(const struct hnsw_config *config, store_search_spawn *spawn);
/* Frees the graph now, waiting for at most one insertion. Only builder_close may follow. */
void builder_free_graph(struct builder *builder);
/* Closes the builder without waiting: another thread frees the graph. */
void builder_close(struct builder *builder);

/* Lends the last batch to be filled again. Returns NULL while it is being inserted, or if the builder has failed. */
struct builder_batch *builder_idle_batch(struct builder *builder);
void builder_start(struct builder *builder);
/* True if the builder ran out of memory or threads. Searches then find nothing. */
bool builder_has_failed(const struct builder *builder);

/* Blocks further insertions until builder_unlock. Without `waits`, returns false if one is still running. */
bool builder_lock(struct builder *builder, bool waits);
/* As hnsw_search. The builder must be locked. */
size_t builder_search(const struct builder *builder, const float *vector, size_t n, uint32_t *ids);
void builder_unlock(struct builder *builder);

#endif
