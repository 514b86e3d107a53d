/* Inside store/search/: predicts from a sample of documents whether an index still fits with further fields. */
#ifndef LOCKSTEP_STORE_SEARCH_ESTIMATE_H
#define LOCKSTEP_STORE_SEARCH_ESTIMATE_H

#include "store/search/index/index.h"

/* Estimates what the fields of the stored definition `altered`, from number `first` on, add to its index's charge. A
 * small sample overestimates text, whose dictionary grows ever more slowly, so the sample grows while the result
 * exceeds `free_bytes`. With `first` 0, the result is the whole charge. Evictable documents don't count. May pause. */
uint64_t search_estimate_growth(struct store *store, struct iovec altered, unsigned first, uint64_t free_bytes);
/* Estimates the part of store_charged_memory that eviction can't free, from a few thousand keys of each database. */
uint64_t search_estimate_lasting(const struct store *store);

#endif
