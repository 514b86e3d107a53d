/* Inside store/search/: one group's share of FT.AGGREGATE and FT.TAGVALS (docs/internals/AGGREGATION.md). */
#ifndef LOCKSTEP_STORE_SEARCH_AGGREGATE_AGGREGATE_H
#define LOCKSTEP_STORE_SEARCH_AGGREGATE_AGGREGATE_H

#include "store/search/aggregate/load.h"

#define AGG_CURSOR_ALONE "ERR cursors can't be used in a transaction: send the command on its own"

/* What a group replies with: the command's reply, or a partial result (store/search_shared.h). */
enum agg_output { AGG_REPLY, AGG_PART, AGG_PACKED_PART };

/* The state of an aggregation. It lives in the memory of its query (query.aggregation), and shares its error. */
struct aggregation {
    /* public, read only */
    struct loader *loader;
    struct reply_record reply; /* the reply before packing; meaningless after an error */
    /* private */
    enum agg_output output;
    bool has_ended;
    struct agg_pipeline pipeline;
    struct agg_work work;
};

/* As query_read, for the arguments of FT.AGGREGATE. */
bool agg_read(struct query *query, const struct iovec *argv, unsigned argc, enum agg_output output);
/* Does the aggregation's remaining work, or one slice if the query is sliced. Call it once the query has found its
 * current matches. The store may change between slices: see agg_loader_save. Returns true when done. */
bool agg_step(struct aggregation *aggregation);
/* Frees the aggregation, which may be NULL or unfinished. Call it before query_fini. */
void agg_fini(struct aggregation *aggregation);

/* Records FT.TAGVALS' reply, partial unless `is_alone`. Uses only the query's store and ready index. May pause. */
void agg_list_tags(struct query *query, struct iovec field_name, bool is_alone, struct reply_record *to);

/* Ends a merge, and returns its result as store_search_merge_aggregate does. */
bool agg_merge_end(struct store_search_merger *merge, struct agg_work *work);

#endif
