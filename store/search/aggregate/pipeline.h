/* Inside store/search/: the arguments of FT.AGGREGATE, parsed into steps. Borrows the arguments. Needs no index, so the
 * node that merges partial results gets the same steps as the groups. */
#ifndef LOCKSTEP_STORE_SEARCH_AGGREGATE_PIPELINE_H
#define LOCKSTEP_STORE_SEARCH_AGGREGATE_PIPELINE_H

#include "store/search/aggregate/expression.h"
#include "store/search/aggregate/reducer.h"

#define AGG_STEPS_MAX 64u
#define AGG_KEYS_MAX 16u
#define AGG_REDUCERS_MAX 64u
#define AGG_NO_LIMIT UINT32_MAX

struct agg_step {
    /* The last two collect their input in a table (table.h). AGG_ARRANGE is SORTBY and LIMIT. */
    enum agg_kind { AGG_APPLY, AGG_FILTER, AGG_GROUP, AGG_ARRANGE } kind;
    const struct agg_instruction *expression;
    unsigned output; /* the column that APPLY writes, or the first one that GROUPBY writes */
    unsigned keys[AGG_KEYS_MAX], n_keys;
    bool is_descending[AGG_KEYS_MAX];
    struct reducer *reducers;
    unsigned n_reducers;
    uint32_t offset, limit;
};

struct agg_pipeline {
    struct agg_columns columns;
    struct agg_step steps[AGG_STEPS_MAX + 2]; /* the first is for KNN, and the last is an AGG_ARRANGE */
    struct agg_step *first, *end;
    struct agg_step *counted; /* the step whose number of input rows is the total of the reply */
    bool loads_all, has_scores;
    struct store_search_paging paging;
    struct buffer query_argv; /* an array of struct iovec: the FT.SEARCH that finds the documents */
};

/* Parses the arguments. On failure, sets `error`, which stays borrowed, and returns false. Call agg_pipeline_fini in
 * both cases. The pipeline must not be moved. */
bool agg_pipeline_init(struct agg_pipeline *pipeline, const struct iovec *argv, unsigned argc,
                       struct search_error *error);
/* Puts a step before all others that keeps the `k` nearest rows. */
void agg_pipeline_add_knn(struct agg_pipeline *pipeline, uint32_t k);
void agg_pipeline_fini(struct agg_pipeline *pipeline);

#endif
