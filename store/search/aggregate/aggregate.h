/* Inside store/search/: one group's share of FT.AGGREGATE and FT.TAGVALS (docs/internals/AGGREGATION.md). */
#ifndef LOCKSTEP_STORE_SEARCH_AGGREGATE_AGGREGATE_H
#define LOCKSTEP_STORE_SEARCH_AGGREGATE_AGGREGATE_H

#include "store/search/aggregate/load.h"

/* The CPU time that a node may spend merging partial results. Other merges wait meanwhile. */
#define AGG_MERGE_BUDGET_NS INT64_C(100000000)

/* Lives in the memory of its query, whose `aggregation` it is, and whose error it shares. */
struct aggregation {
    /* public, read only */
    struct loader *loader;
    struct reply_record reply; /* the command's if `is_alone`, and else a partial result. Meaningless after an error */
    /* private */
    bool is_alone, has_ended;
    struct agg_pipeline pipeline;
    struct agg_work work;
};

/* As query_read, for the arguments of FT.AGGREGATE. */
bool agg_read(struct query *query, const struct iovec *argv, unsigned argc, bool is_alone);
/* Does the aggregation's remaining work, or one slice if the query is sliced. Call it once the query has found its
 * current matches. The store may change between slices: see agg_loader_save. True: no work is left. */
bool agg_step(struct aggregation *aggregation);
/* Frees the aggregation, which may be NULL or unfinished. Call it before query_fini. */
void agg_fini(struct aggregation *aggregation);

/* Records FT.TAGVALS' reply, partial unless `is_alone`. Uses only the query's store and ready index. May pause. */
void agg_list_tags(struct query *query, struct iovec field_name, bool is_alone, struct reply_record *to);

#endif
