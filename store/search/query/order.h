/* Inside store/search/: the order of results, within one group and among several. Pure. */
#ifndef LOCKSTEP_STORE_SEARCH_QUERY_ORDER_H
#define LOCKSTEP_STORE_SEARCH_QUERY_ORDER_H

#include "store/search/term.h"

struct order_key {
    bool is_missing; /* a missing key sorts last, in both directions */
    uint64_t rank;   /* the term_rank of a number */
    struct iovec text;
};

/* Compares two sort keys, and returns as memcmp does. The caller breaks ties by the documents' key names. */
static inline int order_compare(const struct order_key *a, const struct order_key *b, bool is_descending)
{
    if (a->is_missing || b->is_missing) {
        return a->is_missing - b->is_missing;
    }
    const int order = a->rank != b->rank ? (a->rank > b->rank ? 1 : -1) : term_compare(a->text, b->text);
    return is_descending ? (order < 0) - (order > 0) : order;
}

#endif
