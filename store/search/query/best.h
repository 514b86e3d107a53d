/* Inside store/search/: the best rows of a query so far. It copies their sort keys, so the index may change meanwhile.
 * Its work counts against the query's budget. */
#ifndef LOCKSTEP_STORE_SEARCH_QUERY_BEST_H
#define LOCKSTEP_STORE_SEARCH_QUERY_BEST_H

#include "store/search/query/order.h"
#include "store/search/query/query.h"

struct selected {
    struct order_key key;
    struct iovec name;
    double score;
    uint32_t id;
};

/* Starts as zeros, except for the first three members. */
struct best {
    struct query *query;
    bool is_descending;
    uint32_t capacity; /* the best `capacity` rows are better than all dropped ones */
    /* read only */
    struct selected *rows; /* a heap with the worst one on top */
    uint32_t n, allocated;
};

/* The slow path of best_offer. */
void best_insert(struct best *best, struct selected row);

/* True if a row with this key may be among the best so far. */
static inline bool best_admits(const struct best *best, const struct order_key *key)
{
    return best->n < best->capacity || (best->n > 0 && order_compare(key, &best->rows->key, best->is_descending) <= 0);
}

/* Keeps the row if it is among the best so far. `row->name` need not be set. */
static inline void best_offer(struct best *best, const struct selected *row)
{
    if (best_admits(best, &row->key)) {
        best_insert(best, *row);
    }
}

/* Drops the rows of these documents. If the heap was full, its capacity shrinks to the rows that remain. */
void best_remove(struct best *best, const struct id_set *ids);
/* Returns the sorted rows, which borrow their texts, or NULL if the query has failed. The caller frees the array. */
struct selected *best_sorted(const struct best *best);
/* Drops all rows, and frees their memory. */
void best_clear(struct best *best);

#endif
