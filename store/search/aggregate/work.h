/* Inside store/search/: the budget and the memory of one aggregation. The first error ends all further work. */
#ifndef LOCKSTEP_STORE_SEARCH_AGGREGATE_WORK_H
#define LOCKSTEP_STORE_SEARCH_AGGREGATE_WORK_H

#include "store/coroutine.h"
#include "store/search/query/query.h"

/* All zero: empty. */
struct agg_pool {
    struct arena arena;
    size_t bytes;
};

struct agg_work {
    struct query *query; /* has the budget, and may pause. NULL: `budget_ns` is what is left, and nothing pauses */
    struct coroutine *coroutine; /* pauses at the end of each of the query's slices. NULL: none */
    int64_t budget_ns;
    struct search_error *error;
    struct agg_pool scratch; /* for one row */
    bool has_no_ceiling;     /* only the node's memory limits its pools */
};

/* Charges `ns` of estimated CPU time to the budget. False: the aggregation has failed, now or before. */
bool agg_spend(struct agg_work *work, uint64_t ns);
/* Zeroed memory, until agg_pool_clear. NULL: the aggregation has failed. */
void *agg_alloc(struct agg_work *work, struct agg_pool *pool, size_t bytes);
void agg_pool_clear(struct agg_pool *pool);

#endif
