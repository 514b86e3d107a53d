/* Inside store/search/: the budget and the memory of one aggregation. The first error ends all further work. */
#ifndef LOCKSTEP_STORE_SEARCH_AGGREGATE_WORK_H
#define LOCKSTEP_STORE_SEARCH_AGGREGATE_WORK_H

#include "store/coroutine.h"
#include "store/search/query/query.h"
#include "store/search_shared.h"

/* Allocations that are freed together. A zeroed pool is empty. */
struct agg_pool {
    struct agg_block *newest;
    size_t left;  /* the free bytes in the newest block */
    size_t bytes; /* the total size of all allocations */
};

/* Either `query` or `merge` is set. The one that is set has the budget, and decides when to pause. */
struct agg_work {
    struct query *query;
    struct coroutine *coroutine; /* pauses at the end of each of the query's slices; may be NULL */
    const struct store_search_merger *merge;
    int64_t spent_ns, paused_at_ns; /* the estimated CPU time of a merge: so far, and at its last pause */
    struct search_error *error;
    struct agg_pool scratch; /* temporary memory for one row */
    bool is_in_expression;   /* `scratch` is then limited in size, since a text function can't pause */
    size_t output_bytes, output_reserved_bytes;
};

/* Charges `ns` of estimated CPU time to the budget. Returns false if the aggregation has failed, now or before. */
bool agg_spend(struct agg_work *work, uint64_t ns);
/* As agg_spend, before an element with a text of `len` bytes is added to the result. Reserves its memory. */
bool agg_spend_on_output(struct agg_work *work, uint64_t ns, size_t len);
/* Returns zeroed memory, charged to the node's account until the pool is cleared. Returns NULL after any failure. */
void *agg_alloc(struct agg_work *work, struct agg_pool *pool, size_t bytes);
void agg_pool_clear(struct agg_pool *pool);
/* As agg_pool_clear, for a pool that may be large. May pause. */
void agg_pool_drain(struct agg_work *work, struct agg_pool *pool);

#endif
