/* Inside store/search/: decides how each clause is checked. A word has postings in the order of ids, which windows
 * (window.h) read as they go. A clause with many terms has its ids *collected* beforehand, unless other clauses leave
 * so few candidates that checking their records is cheaper. */
#ifndef LOCKSTEP_STORE_SEARCH_QUERY_PLAN_H
#define LOCKSTEP_STORE_SEARCH_QUERY_PLAN_H

#include "store/search/query/query.h"

/* Estimates all clauses, and notes the statistics for scores. The query must have a root. */
void plan_estimate(struct query *query);
/* Collects the clauses' ids. Returns false if the slice is over; then call it again. */
bool plan_collect(struct query *query);
/* Counts the matches of a root that is `*`, or that has one posting for each match. Leaving out hidden keys takes time,
 * but none of the budget: a move of slots must not make queries fail. */
uint64_t plan_count(struct query *query);

#endif
