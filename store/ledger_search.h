/* Finds the ledgers of a store without a walk over all keys. Changes no data. Loop thread. */
#ifndef LOCKSTEP_STORE_LEDGER_SEARCH_H
#define LOCKSTEP_STORE_LEDGER_SEARCH_H

#include "store/store.h"

struct store_ledger_search {
    /* Borrows the name, and may read the store. */
    void (*each)(void *ctx, unsigned database, struct iovec name);
    void *ctx;
    uint32_t cursor; /* begins as 0 */
};

/* Runs one step of a pass, which examines about `keys_max` keys. A ledger that exists throughout a pass is visited
 * once; those of other shards are not. Returns true if the pass is complete; the next step then begins another. Does
 * nothing while an entry is being applied. */
bool store_ledger_search(struct store *store, struct store_ledger_search *search, uint64_t keys_max);
/* True if the key holds a ledger. May also be called while an entry is being applied. */
bool store_has_ledger(const struct store *store, unsigned database, struct iovec name);

#endif
