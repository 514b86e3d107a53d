/* Inside store/: prefetches into the CPU cache what the next transfers will read, while earlier commands execute.
 * Results don't depend on it. */
#ifndef LOCKSTEP_STORE_VALUE_LEDGER_LEDGER_PREFETCH_H
#define LOCKSTEP_STORE_VALUE_LEDGER_LEDGER_PREFETCH_H

#include "store/value/value.h"

struct ledger_prefetch {
    const struct large *ledger;
    uint64_t accounts[2];
    uint32_t id; /* hash of the transfer's id */
};
/* Starts prefetching for a transfer. `arguments` are its id, its source account and its destination account. */
void ledger_prefetch_begin(struct ledger_prefetch *ahead, const struct large *ledger, const struct iovec arguments[3]);
/* Runs the second stage; call it a little later. Returns how many `searches` it has filled in for tree_prefetch. */
unsigned ledger_prefetch_end(const struct ledger_prefetch *ahead, const struct nodes *nodes,
                             struct tree_prefetch_item searches[2]);

#endif
