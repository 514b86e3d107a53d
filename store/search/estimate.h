/* Inside store/search/: predicts from a sample of documents whether an index still fits with further fields. */
#ifndef LOCKSTEP_STORE_SEARCH_ESTIMATE_H
#define LOCKSTEP_STORE_SEARCH_ESTIMATE_H

#include "store/search/index/index.h"

/* About what the fields of the stored definition `altered` from number `first` on add to the charge of its index; with
 * 0, the whole charge. A small sample errs on the high side for text, whose dictionary grows ever more slowly. So the
 * sample grows while the result exceeds `free_bytes`. Documents that can be evicted don't count. May pause. */
uint64_t search_estimate_growth(struct store *store, struct iovec altered, unsigned first, uint64_t free_bytes);
/* The part of store_charged_memory that eviction can't free. Examines a few thousand keys of each database. */
uint64_t search_estimate_lasting(const struct store *store);

#endif
