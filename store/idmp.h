/* Idempotency, as the store's owner sees it. A command wrapped in IDMP is executed once, however often it is sent. So
 * before the owner refuses such a request, it must check whether an earlier attempt was executed. The same holds for
 * ledger transfers, which have ids of their own. Any thread. */
#ifndef LOCKSTEP_STORE_IDMP_H
#define LOCKSTEP_STORE_IDMP_H

#include "store/store.h"

/* Errors that a retry may get instead of the command's original reply. */
#define STORE_IDMPDONE "IDMPDONE executed; its reply was too large to keep"
#define STORE_TRANSFERDONE                                                                                             \
    "TRANSFERDONE a transfer of this transaction was made before; there is no memory to execute the rest now"
#define STORE_MISMATCH "UNKNOWN internal error: the command was executed, but its result is not known; read its keys"
#define STORE_IDREUSED "IDREUSED this producer has used this id for another command; nothing was executed"

/* True if the command or transaction is wrapped in IDMP. */
bool store_request_has_idmp(const struct store_request *request);
/* Returns for how many milliseconds the request's IDMP keeps the reply, or 0 if there is no IDMP. */
uint64_t store_request_keep_ms(const struct store_request *request);

/* Nodes of 0.2.0 wrap forwarded writes in an IDMP of their own, which keeps the reply for at most this long. */
#define STORE_IDMP_KEEP_MS 30000u

/* Finds the producer of a guard or guarded command. Returns false if there is no IDMP, or the guard is refused. */
bool store_guard_producer(const struct iovec *argv, unsigned argc, struct iovec *producer);

/* True if the store may have a record of an earlier execution of the request. IDMP and ledgers keep such records, and a
 * script may use a ledger. If the owner can't check them, the outcome is unknown even if this attempt was refused. */
bool store_request_is_deduplicated(const struct store_request *request);

/* Returns what the kept replies add to store_memory. */
uint64_t store_idmp_record_bytes(const struct store *store);
/* Returns the database to which the request's idempotency record is charged. */
unsigned store_idmp_database(const struct store_request *request);
/* Returns the part of store_idmp_record_bytes that is charged to this database. Without tenants, that is all of it. */
uint64_t store_idmp_charged_bytes(const struct store *store, unsigned database);

/* How many of a transaction's transfers a lookup checks. A transaction is atomic, so more are not needed. */
#define STORE_IDMP_LOOKUP_TRANSFERS 16u

/* An idempotency lookup, logged instead of a refused request. It replies as the first execution did, or else with
 * `refusal`, and adds nothing to the dataset. The log orders it after all writes in flight, the first attempt
 * included. */
struct store_idmp_lookup {
    struct store_request request; /* borrows from the refused one, from `refusal` and from this struct */
    /* private */
    struct iovec argv[8 + 4 * STORE_IDMP_LOOKUP_TRANSFERS];
    unsigned n_transfers;
    char numbers[STORE_IDMP_LOOKUP_TRANSFERS][2][24];
    char receipt[3][24]; /* the numeric arguments about the idempotency record */
};
/* Builds the lookup. Returns false if `refused` has neither an IDMP nor a transfer, and so nothing to look up. */
bool store_idmp_lookup_init(struct store_idmp_lookup *recall, const struct store_request *refused, const char *refusal);
/* For an IDMP request: look up only its idempotency record, as ledger names may be too long for the log. */
void store_idmp_lookup_shorten(struct store_idmp_lookup *recall);

#endif
