/* IDMP for the owner of a store: a command behind it is executed once, however often it is sent. So before the
 * owner refuses such a request, it must ask whether the command was
 * executed before. The same holds for transfers of ledgers, which have ids of their own. Any thread. */
#ifndef LOCKSTEP_STORE_ONCE_H
#define LOCKSTEP_STORE_ONCE_H

#include "store/store.h"

/* Errors of a retry, which are no replies of the command. */
#define STORE_IDMPDONE "IDMPDONE executed; its reply was too large to keep"
#define STORE_TRANSFERDONE                                                                                             \
    "TRANSFERDONE a transfer of this transaction was made before; there is no memory to execute the rest now"
#define STORE_MISMATCH "UNKNOWN internal error: the command was executed, but its result is not known; read its keys"
#define STORE_IDREUSED "IDREUSED this producer has used this id for another command; nothing was executed"

/* Is there an IDMP before the command or transaction? */
bool store_request_is_once(const struct store_request *request);
/* For how long the IDMP before the request keeps the reply, in milliseconds; 0: there is no IDMP. */
uint64_t store_request_keep_ms(const struct store_request *request);

/* Nodes of 0.2.0 put an IDMP of their own before forwarded writes, which keeps the reply for at most so long. */
#define STORE_ONCE_KEEP_MS 30000u

/* The producer in a guard, or in a guarded command. False: there is no IDMP, or the store refuses the guard. */
bool store_guard_producer(const struct iovec *argv, unsigned argc, struct iovec *producer);

/* May a record tell that the request was executed before? IDMP and ledgers keep such records, and a script may use a
 * ledger. If the owner can't look, the outcome of such a request is unknown, also when this try was refused. */
bool store_request_has_id(const struct store_request *request);

/* What the kept replies add to store_memory. */
uint64_t store_receipt_bytes(const struct store *store);

/* Transfers of one transaction that are looked for. A transaction is executed as a whole, so more are not needed. */
#define STORE_RECALL_TRANSFERS 16u

/* A request for the log in the place of one that is refused. It gives the reply of the first run, or else `refusal`,
 * and adds nothing to the content. Its place is behind all that is on its way, also behind the first run. */
struct store_recall {
    struct store_request request; /* borrows from the refused one, from `refusal` and from this struct */
    /* private */
    struct iovec argv[8 + 4 * STORE_RECALL_TRANSFERS];
    unsigned n_transfers;
    char numbers[STORE_RECALL_TRANSFERS][2][24];
    char receipt[3][24]; /* numbers, too */
};
/* False: there is neither an IDMP before it nor a transfer in it. */
bool store_recall_init(struct store_recall *recall, const struct store_request *refused, const char *refusal);
/* For a request behind IDMP: ask for its receipt only. The names of ledgers may be too long for the log. */
void store_recall_shorten(struct store_recall *recall);

#endif
