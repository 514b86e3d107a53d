/* Inside store/: prefetches into the CPU cache what the next transfers will read, while earlier commands execute.
 * Results don't depend on it. */
#ifndef LOCKSTEP_STORE_VALUE_LEDGER_LEDGER_AHEAD_H
#define LOCKSTEP_STORE_VALUE_LEDGER_LEDGER_AHEAD_H

#include "store/value/value.h"

struct ledger_ahead {
    const struct large *ledger;
    uint64_t accounts[2];
    uint32_t id; /* its hash */
};
/* Starts prefetching for a transfer. `arguments` are its id, its source account and its destination account. */
void ledger_ahead_begin(struct ledger_ahead *ahead, const struct large *ledger, const struct iovec arguments[3]);
/* The second stage, to be called a little later. Returns how many `searches` it has left for tree_prefetch. */
unsigned ledger_ahead_end(const struct ledger_ahead *ahead, const struct nodes *nodes, struct tree_ahead searches[2]);

#endif
