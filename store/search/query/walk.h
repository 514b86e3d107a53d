/* Inside store/search/: reads documents in the order of the result. If many documents match, this finds the first rows
 * sooner than ranking them all. */
#ifndef LOCKSTEP_STORE_SEARCH_QUERY_WALK_H
#define LOCKSTEP_STORE_SEARCH_QUERY_WALK_H

#include "store/search/query/best.h"

/* True if the index has the order of the result. */
bool walk_is_possible(const struct query *query);
/* True if the root is a range of the sort field, and each document has one value there. */
bool walk_is_in_range(const struct query *query);
/* Fills `best` with the first of `matches`, or if that is NULL, with the records that match the root, which must be a
 * leaf. Returns false, and empties `best`, if the walk is too expensive for `total` matches. */
bool walk_rows(struct best *best, const struct id_set *matches, uint64_t total);

#endif
