/* Inside store/: the hash chain of a ledger with KEEP. Each entry has the hash of all that leads up to it, and the head
 * has that of the trimmed ones. */
#ifndef LOCKSTEP_STORE_VALUE_LEDGER_LEDGER_CHAIN_H
#define LOCKSTEP_STORE_VALUE_LEDGER_LEDGER_CHAIN_H

#include "store/value/ledger/ledger.h"

/* Starts the chain with the present balances. Changes `head`, which the caller writes. Pauses. */
void ledger_chain_start(const struct value_change *ledger, struct ledger_head *head);
/* Gets the chain's hash after entry `n`. Returns false if it is unknown, or no longer known. */
bool ledger_chain_at(const struct value *ledger, const struct ledger_head *head, uint64_t n, struct ledger_hash *hash);

#endif
