/* Inside store/search/: narrows the matches of a KNN query down to those that the field's graph proposes, and those
 * that it does not have. The caller then measures these exactly. */
#ifndef LOCKSTEP_STORE_SEARCH_QUERY_NEAREST_H
#define LOCKSTEP_STORE_SEARCH_QUERY_NEAREST_H

#include "store/search/query/query.h"

/* Returns the graph of the query's KNN field, or NULL if the query has no KNN or the field has no graph. */
const struct graph *nearest_graph(const struct query *query);

enum nearest { NEAREST_PROPOSED, NEAREST_SCAN /* all matches must be measured */, NEAREST_BUSY /* try again later */ };
/* Adds at least the graph's `wanted` nearest matches to the empty set `to`. */
enum nearest nearest_propose(struct query *query, const struct id_set *matches, uint32_t wanted, struct id_set *to);

#endif
