/* Inside store/: frees the overlay's copy of a key after the last command of a transaction that names it. So a
 * transaction can be measured although its values don't fit into memory together. */
#ifndef LOCKSTEP_STORE_SPECULATION_LAST_USES_H
#define LOCKSTEP_STORE_SPECULATION_LAST_USES_H

#include "store/speculation/overlay.h"

/* Starts as zeros, for each transaction. */
struct last_uses {
    unsigned *by_hash; /* the last command that names a key with this hash; a collision only keeps a key */
    size_t n_hashes;
    unsigned last_unnamed; /* the last command that may use keys which it does not name */
    unsigned n_done;       /* commands whose keys were considered */
};

/* Call it after the transaction's command number `at` has run. */
void last_uses_forget(struct last_uses *uses, struct overlay *overlay, const struct store_request *transaction,
                      unsigned at);
void last_uses_clear(struct last_uses *uses);

#endif
