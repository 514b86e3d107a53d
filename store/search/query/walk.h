/* Inside store/search/: reads documents in the order of the result. If many match, that finds the first rows sooner
 * than ranking them all. */
#ifndef LOCKSTEP_STORE_SEARCH_QUERY_WALK_H
#define LOCKSTEP_STORE_SEARCH_QUERY_WALK_H

#include "store/search/query/best.h"

/* True if the index has the order of the result. */
bool walk_is_possible(const struct query *query);
/* True if the root is a range of the sort field, and each document has one value there. */
bool walk_is_in_range(const struct query *query);
/* `matches` NULL: the root is a leaf, and records are checked against it. False: the walk has given up, because it is
 * too expensive for `total` matches, and `best` is empty again. */
bool walk_rows(struct best *best, const struct id_set *matches, uint64_t total);

#endif
