/* The hash chain of a ledger (docs/reference/ledger.md), for programs that recompute it. Pure. */
#ifndef LOCKSTEP_STORE_LEDGER_CHAIN_H
#define LOCKSTEP_STORE_LEDGER_CHAIN_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/uio.h>

struct ledger_hash {
    uint8_t bytes[32];
};
struct ledger_identity {
    uint8_t bytes[16];
};

/* The values of an entry as clients see them, in this order. */
#define STORE_LEDGER_FIELDS                                                                                            \
    "entry", "n", "kind", "id", "from", "to", "amount", "from-balance", "to-balance", "left", "data", "reverses"
#define STORE_LEDGER_FIELDS_N 12u
/* The further values that XRANGE has with WITHTERMS. The chain does not cover them. */
#define STORE_LEDGER_TERMS "seconds", "deadline", "metadata"
#define STORE_LEDGER_TERMS_N 3u
/* Adds the entry to the hash. Returns false if the values are not those of a valid entry. */
bool store_ledger_hash_entry(struct ledger_hash *hash, const struct iovec values[STORE_LEDGER_FIELDS_N]);

/* Returns the initial hash of a chain that starts after entry `n`. The caller adds the balances to it, ordered by the
 * rank of their accounts, then by name. */
struct ledger_hash store_ledger_hash_start(const struct ledger_identity *identity, uint64_t n);
bool store_ledger_hash_balance(struct ledger_hash *hash, struct iovec account, struct iovec balance);
uint64_t store_ledger_account_rank(struct iovec account);

#endif
