/* Inside store/search/: one group's share of FT.AGGREGATE and FT.TAGVALS (docs/internals/AGGREGATION.md). */
#ifndef LOCKSTEP_STORE_SEARCH_AGGREGATE_AGGREGATE_H
#define LOCKSTEP_STORE_SEARCH_AGGREGATE_AGGREGATE_H

#include "store/search/aggregate/load.h"

/* What the node that merges partial results may spend. Other merges wait meanwhile. */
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
/* The first call comes when the query has found the present matches. Does all other work, or a slice of it if the query
 * is sliced. Between slices the store may change: see agg_loader_save. True: none is left. */
bool agg_step(struct aggregation *aggregation);
/* At any time, before query_fini. NULL is fine. */
void agg_fini(struct aggregation *aggregation);

/* Records a reply as above. Of the query it needs only the store and the index, which is ready. May pause. */
void agg_list_tags(struct query *query, struct iovec field_name, bool is_alone, struct reply_record *to);

#endif
