/* Inside store/search/: finds a superset of a query's matches from its postings. Of each intersection it reads only the
 * operand with the fewest postings, which the counted tree tells in logarithmic time. */
#ifndef LOCKSTEP_STORE_SEARCH_QUERY_PLAN_H
#define LOCKSTEP_STORE_SEARCH_QUERY_PLAN_H

#include "store/search/query/query.h"

struct candidates {
    uint32_t *ids; /* ascending. NULL: all ids below `n`, also free and hidden ones, and those of failed records */
    uint32_t n;
    const struct clause *proven; /* a clause without a score that all of them match, or NULL */
};

/* Fills in the plan of all clauses. The query has a root. */
void plan_estimate(struct query *query);
/* The number of matches of a root that is `*`, or has one posting for each match. Leaving out hidden keys takes time,
 * but none of the budget: a move of slots must not make queries fail. */
uint64_t plan_count(struct query *query);
/* Gives `ids`: free(). After a failure there are no candidates. */
struct candidates plan_candidates(struct query *query);

#endif
