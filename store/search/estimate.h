/* Inside store/search/: predicts from a sample of documents whether an index still fits with further fields. */
#ifndef LOCKSTEP_STORE_SEARCH_ESTIMATE_H
#define LOCKSTEP_STORE_SEARCH_ESTIMATE_H

#include "store/search/index/index.h"

/* About how much more an index is charged once it has the stored definition `altered`, which has the fields of `old`
 * and further ones. A small sample errs on the high side for text, whose dictionary grows ever more slowly. So the
 * sample grows while the result exceeds `free_bytes`. May pause. */
uint64_t search_estimate_growth(struct store *store, const struct search_definition *old, struct iovec altered,
                                uint64_t free_bytes);

#endif
