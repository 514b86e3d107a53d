/* Inside store/search/: counts the visible matches of a query in one group, and selects the first of them. With KNN
 * those are the nearest, whatever SORTBY says. */
#ifndef LOCKSTEP_STORE_SEARCH_QUERY_SELECT_H
#define LOCKSTEP_STORE_SEARCH_QUERY_SELECT_H

#include "store/search/query/best.h"

struct selection {
    uint64_t total;
    struct selected *rows; /* in order; they borrow from the query */
    uint32_t n;
};

/* Does all work that is left. Gives `rows`, also after a failure: free(). */
struct selection select_rows(struct query *query);
/* Instead of that, when no work is left. Gives all matches of a query without KNN: id_set_fini. */
struct id_set select_take_matches(struct query *query);
/* Likewise lends the selected rows, in any order and perhaps with some more. */
struct selection select_unsorted_rows(const struct query *query);
/* A document's key for the query's SORTBY. Its text is borrowed until the query's scratch is used again. */
struct order_key select_sort_key(struct query *query, uint32_t id);

/* Does a slice of that work. True: none is left, or the query has failed. Between slices the index may change; what was
 * found for the changed documents is then wrong, until select_revise has got them. */
bool select_step(struct query *query);
/* No work is left. False: without these documents too few rows would be, so the query has to start over. */
bool select_can_revise(const struct query *query, const struct id_set *changed);
/* The same. Otherwise it takes the ids, and adds the work of checking them again. */
bool select_revise(struct query *query, struct id_set *changed);
/* For query_fini. */
void select_fini(struct query *query);

#endif
