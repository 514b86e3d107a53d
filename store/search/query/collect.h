/* Inside store/search/: reads the postings of a clause's terms into the ids of its sink. It continues from a term and
 * an id, so the index may change between two calls. */
#ifndef LOCKSTEP_STORE_SEARCH_QUERY_COLLECT_H
#define LOCKSTEP_STORE_SEARCH_QUERY_COLLECT_H

#include "store/search/query/query.h"

/* Both return false if the slice is over; call them again. If they give up, the sink's `is_collected` is false. */
bool collect_pairs(struct query *query, struct clause *clause);
/* As collect_pairs, for words. Also adds the postings to the estimate, and gives up above `postings_max`. */
bool collect_words(struct query *query, struct clause *clause, uint64_t postings_max);

#endif
