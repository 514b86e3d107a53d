/* Inside store/search/: a hash index over a list of cells, which finds an item by its first cells. It serves groups and
 * distinct values. The list may only grow; after any other change, set its lookup to NULL. */
#ifndef LOCKSTEP_STORE_SEARCH_AGGREGATE_LOOKUP_H
#define LOCKSTEP_STORE_SEARCH_AGGREGATE_LOOKUP_H

#include "store/search/aggregate/cell.h"

struct agg_keyed_list {
    struct agg_pool *pool;      /* the pool in which the lookup is allocated */
    struct agg_lookup **lookup; /* begins as NULL, and stays so while the list is short */
    struct cell list;
    unsigned n_keys; /* the number of leading cells (as cell_item counts them) that are an item's keys */
};

/* Returns the position of the item with the same keys as `wanted`, or else the length of the list. The caller must then
 * append such an item, unless the aggregation has failed. No key may be a list. */
uint32_t agg_lookup_find(struct agg_work *work, const struct agg_keyed_list *in, struct cell wanted);

#endif
