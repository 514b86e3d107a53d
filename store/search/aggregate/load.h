/* Inside store/search/: reads the documents that match a query as the rows of an aggregation. */
#ifndef LOCKSTEP_STORE_SEARCH_AGGREGATE_LOAD_H
#define LOCKSTEP_STORE_SEARCH_AGGREGATE_LOAD_H

#include "store/search/aggregate/table.h"

/* Runs the query of the table's work, and adds a row for each match, in any order. May pause. */
void agg_load(const struct agg_pipeline *pipeline, struct agg_table *table);

#endif
