/* Inside store/search/: the functions of REDUCE. A row becomes a *state* of a few cells, and states merge. No result
 * depends on the order of merging, so local ids and the placement of keys have no effect. */
#ifndef LOCKSTEP_STORE_SEARCH_AGGREGATE_REDUCER_H
#define LOCKSTEP_STORE_SEARCH_AGGREGATE_REDUCER_H

#include "store/search/aggregate/columns.h"

#define REDUCER_CELLS 3u

enum reducer_kind {
    REDUCER_SUM,
    REDUCER_AVG,
    REDUCER_MIN,
    REDUCER_MAX,
    REDUCER_STDDEV,
    REDUCER_QUANTILE,
    /* The reducers below don't need numeric input. */
    REDUCER_COUNT,
    REDUCER_FIRST_VALUE,
    /* These keep distinct values. */
    REDUCER_COUNT_DISTINCT,
    REDUCER_COUNT_DISTINCTISH,
    REDUCER_TOLIST
};
/* The reducers' names, indexed by kind. The list ends with NULL. */
extern const char *const reducer_names[];

struct reducer {
    enum reducer_kind kind;
    unsigned column, by; /* `by` orders the rows for FIRST_VALUE */
    bool is_descending;
    double quantile;
    struct iovec name; /* the name of the result's column */
};

/* Initializes `state` from one row, from which it borrows. */
void reducer_seed(struct agg_work *work, const struct reducer *reducer, const struct cell *row, struct cell *state);
/* Merges the state `other`, which may hold any cells, into `state`, which begins as zeros and lives in `pool`. */
void reducer_merge(struct agg_work *work, struct agg_pool *pool, const struct reducer *reducer, struct cell *state,
                   const struct cell *other);
/* Returns the reducer's result, which borrows from `state`. */
struct cell reducer_finish(struct agg_work *work, const struct reducer *reducer, struct cell *state);

#endif
