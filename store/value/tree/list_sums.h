/* Inside store/value/: updates the digest sums (sum.h) of a list's nodes while one leaf changes. */
#ifndef LOCKSTEP_STORE_VALUE_TREE_LIST_SUMS_H
#define LOCKSTEP_STORE_VALUE_TREE_LIST_SUMS_H

#include "store/value/tree/sum.h"
#include "store/value/tree/tree.h"

struct list_sums {
    bool known; /* the change is at the list's head or tail, so the new sums follow from the old ones */
    enum sum_change change;
    uint64_t element;
};

/* Call this before tree_change, with the same arguments. */
struct list_sums list_sums_at(const struct cursor *cursor, bool erase, const struct chunks *add);
/* The new sum of a node that had the sum `sum` and `n` elements before the change. */
uint64_t list_sum_next(const struct list_sums *sums, uint64_t sum, uint64_t n);

#endif
