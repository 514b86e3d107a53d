/* Inside store/: what the hashes of a ledger's chain cover. Part of the format. Pure. */
#ifndef LOCKSTEP_STORE_VALUE_LEDGER_LEDGER_HASH_H
#define LOCKSTEP_STORE_VALUE_LEDGER_LEDGER_HASH_H

#include "store/value/ledger/ledger_journal.h"

struct ledger_identity ledger_identity_of(struct iovec key, uint64_t time_ms);
/* Adds an account's balance to the hash. A balance of 0 leaves the hash as it is. */
void ledger_hash_balance(struct ledger_hash *hash, struct iovec account, int128 balance);
void ledger_hash_entry(struct ledger_hash *hash, const struct ledger_entry *entry);

#endif
