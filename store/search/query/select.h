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

/* Does all remaining work. The caller frees `rows` with free(), also after a failure. */
struct selection select_rows(struct query *query);
/* Instead of select_rows, when no work is left: all matches of a query without KNN. Free them with id_set_fini. */
struct id_set select_take_matches(struct query *query);
/* Instead of select_rows, when no work is left: lends the selected rows, unsorted and perhaps with some more. */
struct selection select_unsorted_rows(const struct query *query);
/* A document's key for the query's SORTBY. Its text is borrowed until the query's scratch is used again. */
struct order_key select_sort_key(struct query *query, uint32_t id);

/* Does a slice of the selection's work. True: none is left, or the query has failed. Between slices the index may
 * change; what was found for the changed documents is then wrong, until select_revise has got them. */
bool select_step(struct query *query);
/* Call when no work is left. False: too few rows would remain without these documents, so the query must restart. */
bool select_can_revise(const struct query *query, const struct id_set *changed);
/* Returns as select_can_revise. If true, it takes the ids, and schedules checking those documents again. */
bool select_revise(struct query *query, struct id_set *changed);
/* Frees the query's selector. Called by query_fini. */
void select_fini(struct query *query);

#endif
