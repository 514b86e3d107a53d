/* Inside store/search/: counts the visible matches of a query in one group, and selects the first of them. With KNN
 * those are the nearest, whatever SORTBY says. */
#ifndef LOCKSTEP_STORE_SEARCH_QUERY_SELECT_H
#define LOCKSTEP_STORE_SEARCH_QUERY_SELECT_H

#include "store/search/query/best.h"

struct selection {
    uint64_t total;
    struct selected *rows; /* the rows in order; they borrow from the query */
    uint32_t n;
};

/* Does all remaining work. The caller frees `rows` with free(), also after a failure. */
struct selection select_rows(struct query *query);
/* Replaces select_rows once no work is left. Gives all matches of a query without KNN; free them with id_set_fini. */
struct id_set select_take_matches(struct query *query);
/* Replaces select_rows once no work is left. Lends the selected rows, unsorted and perhaps with some extra ones. */
struct selection select_unsorted_rows(const struct query *query);
/* Returns a document's key for SORTBY. Its text is borrowed until the query's scratch is used again. */
struct order_key select_sort_key(struct query *query, uint32_t id);

/* Does a slice of the selection's work. Returns true if none is left, or the query has failed. The index may change
 * between slices; the results for the changed documents are then wrong until their ids are passed to select_revise. */
bool select_step(struct query *query);
/* True if enough rows remain without the `changed` documents; else the query must restart. No work may be left. */
bool select_can_revise(const struct query *query, const struct id_set *changed);
/* Takes the ids and schedules those documents to be checked again, if select_can_revise is true. Returns its result. */
bool select_revise(struct query *query, struct id_set *changed);
/* Frees the query's selector. Called by query_fini. */
void select_fini(struct query *query);

#endif
