/* Hash fields, and holds and refusals of ledgers, whose deadlines have passed, but which the bounded expiry work of log
 * entries has not reached yet (docs/internals/EXPIRY.md). An *expiry op* (step) is a command that only expires some of
 * them in one key.
 *
 * This header is for the store's owner, which logs expiry ops: a read can't execute one, and a write must not stall the
 * group while it releases a million holds. Called from the store's thread, also while an entry is paused. */
#ifndef LOCKSTEP_STORE_OVERDUE_H
#define LOCKSTEP_STORE_OVERDUE_H

#include "store/store.h"

#define STORE_EXPIRY_OP_ARGS_MAX 7u
/* Builds an expiry op, at any feature level, for a ledger or all overdue fields of a hash. Borrows `argv`, `name`. */
struct store_request store_overdue_op(struct iovec argv[STORE_EXPIRY_OP_ARGS_MAX], unsigned database, struct iovec name,
                                      bool is_hash);

/* True if the store may have a ledger; false is always certain. Takes a few instructions. */
bool store_may_have_ledgers(const struct store *store);

/* The work that is due in a ledger or hash. It is zeroed for other keys, and if the slot or prefix is not open. */
struct store_backlog {
    uint64_t overdue; /* overdue holds and refusals; 1 for any number of fields */
    bool trims;       /* retention has work, too */
    bool is_unknown;  /* a paused entry is changing the key */
    bool is_hash;
};
struct store_backlog store_key_backlog(const struct store *store, unsigned database, struct iovec name,
                                       uint64_t time_ms);

/* For store_observer.settled: calls `each` for the keys in which the running entry may have left expired parts that it
 * has not reclaimed. Returns false if the backlog is too long to list: then any key may be affected. */
bool store_each_unreported_expiry(const struct store *store, void (*each)(void *ctx, struct iovec name), void *ctx);

/* Calls `each` for every key that the request names or watches, with the database that is selected for it. */
void store_request_each_key(const struct store_request *request,
                            void (*each)(void *ctx, unsigned database, struct iovec name), void *ctx);

#endif
