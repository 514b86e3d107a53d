/* Inside store/search/: counts the visible matches of a query in one group, and selects the first of them. With KNN
 * those are the nearest, whatever SORTBY says. */
#ifndef LOCKSTEP_STORE_SEARCH_QUERY_SELECT_H
#define LOCKSTEP_STORE_SEARCH_QUERY_SELECT_H

#include "store/search/query/order.h"
#include "store/search/query/query.h"

struct selected {
    struct order_key key;
    uint32_t id;
};

struct selection {
    uint64_t total;
    struct selected *rows; /* in order */
    uint32_t n;
};

/* Gives `rows`, also after a failure: free(). */
struct selection select_rows(struct query *query);
/* A document's key for the query's SORTBY. Its text is borrowed until the query's scratch is used again. */
struct order_key select_sort_key(struct query *query, uint32_t id);

#endif
