/* Inside store/search/: one group's share of FT.AGGREGATE and FT.TAGVALS (docs/internals/AGGREGATION.md). */
#ifndef LOCKSTEP_STORE_SEARCH_AGGREGATE_AGGREGATE_H
#define LOCKSTEP_STORE_SEARCH_AGGREGATE_AGGREGATE_H

#include "store/search/aggregate/pipeline.h"

/* What the node that merges partial results may spend. Other merges wait meanwhile. */
#define AGG_MERGE_BUDGET_NS INT64_C(100000000)

/* These record the command's reply if `is_alone`, and else a partial result. The index is ready. They may pause. After
 * an error of the query, the record is meaningless. */
void agg_run(struct query *query, struct agg_pipeline *pipeline, bool is_alone, struct reply_record *to);
/* Of the query it needs only the store and the index. */
void agg_list_tags(struct query *query, struct iovec field_name, bool is_alone, struct reply_record *to);

#endif
