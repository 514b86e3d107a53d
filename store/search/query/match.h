/* Inside store/search/: decides whether one document matches a query, mostly from its record. All work counts against
 * the query's budget, and results are meaningless once the query has failed. */
#ifndef LOCKSTEP_STORE_SEARCH_QUERY_MATCH_H
#define LOCKSTEP_STORE_SEARCH_QUERY_MATCH_H

#include "store/search/query/query.h"

/* True if a clause accepts this term from its range. */
bool match_term(struct query *query, const struct clause *clause, struct iovec term);
/* The distance of the document's nearest vector. The vectors of `ahead_id` are prefetched. False: it has none. */
bool match_distance(struct query *query, const struct clause *clause, uint32_t id, uint32_t ahead_id, float *distance);
/* Leaves the document's score in the root clause. `proven` is a clause that is known to match, or NULL. */
bool match_document(struct query *query, uint32_t id, uint32_t ahead_id, const struct clause *proven);

#endif
