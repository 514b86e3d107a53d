/* Inside store/: how a trial executes requests with STORE_REACH_CLUSTER (store/cross.h).
 *
 *   coordinator  finds the shards of a command; guards, and texts of scripts
 *   kinds        commands whose keys are in several shards, by enum store_cross
 *   copy         those with CROSS_COPY, and the scratch store
 *   send         transfers between ledgers
 *   all_keys     commands about all keys
 *   transfers    refused requests that may be retries of ledger transfers
 *   exchange     frames and replies
 *   operation    what each shard executes */
#ifndef LOCKSTEP_STORE_CROSS_COORDINATOR_H
#define LOCKSTEP_STORE_CROSS_COORDINATOR_H

#include "store/cross/exchange.h"
#include "store/cross_admission.h"
#include "store/guards/receipt.h"

struct cross {
    struct exchange exchange;
    const struct store_cross_admission *admission; /* NULL: there are no such rules */
    struct store *scratch;                         /* NULL: not needed so far. Empty between commands */
    bool checks_first;                             /* from a STORE_FAILURE_AGAIN until a trial succeeds */
    /* The trial. */
    uint64_t all_shards; /* a bit for each; 0: it has not locked all slots */
    /* The request that runs. */
    size_t first_gap;
    bool uses_tokens, uses_reserve;
};

/* One command of a client or script. All borrowed. */
struct cross_call {
    struct store_scripts *scripts;
    struct store_request request;
    unsigned flags;  /* for its operations */
    bool may_refuse; /* lack of memory is its reply, which a script can catch */
    struct reply_record *reply;
};

/* --- coordinator -------------------------------------------------------------------------------------------------- */

void cross_request_begin(struct store_scripts *s);
/* Executes a command wherever its keys are. If `may_defer`, its reply may be a gap. */
void cross_command(struct cross_call *call, bool may_defer);
/* Are all keys of the command in this shard? */
bool cross_is_local(struct store_scripts *s, const struct store_request *command);
/* The owner of a key. If it is unknown, the trial fails, and the result is this shard. `scripts` is a store_scripts. */
unsigned cross_shard_of(void *scripts, struct iovec key);
/* Sends an operation to the owner of the key argv[1]. */
void cross_send(const struct cross_call *call, struct operation operation, unsigned flags);

/* Checks the running request's idempotency record, watched keys and conditions, in one exchange. False: it has ended,
 * or its reply is given. */
bool cross_admits(struct store_scripts *s, const struct guard *guard, const struct receipt *receipt,
                  struct store_reply *reply);
/* Sends a RECEIPT_COMMAND to the shard of the record. */
void cross_leave_receipt(struct store_scripts *s, const struct receipt *receipt, const struct store_request *command);
/* A transaction changes scripts or functions in all shards. Does nothing for other requests, or another reach. */
void cross_share_texts(struct store_scripts *s, const struct store_queued *words);

/* --- kinds, copy and all_keys ------------------------------------------------------------------------------------- */

void cross_spread(const struct cross_call *call);
/* Sends a probe for each key. Returns the first ticket. */
size_t cross_probe_keys(const struct cross_call *call);
/* Waits for the tickets from `first` up to `end`. False: the request has ended, or the first error is replied. */
bool cross_all_succeed(const struct cross_call *call, size_t first, size_t end);

void cross_copy(const struct cross_call *call);
/* False: the command is an error even if none of its keys exists, and that is replied; or the request has ended. */
bool cross_syntax_ok(const struct cross_call *call);

void cross_ledger_send(const struct cross_call *call);

void cross_all_keys(const struct cross_call *call);
/* Makes all shards participants, and returns a bit for each. The trial fails unless every slot is open in one. */
uint64_t cross_lock_all(struct store_scripts *s);
/* False: the request may write, and would then make the trial's reads of all keys lock all slots. */
bool cross_takes_request(const struct store_scripts *s, const struct store_request *request);

/* --- transfers ---------------------------------------------------------------------------------------------------- */

/* Executes a request of store_recall_init that has transfers. */
void cross_recall_transfers(struct store_scripts *s, const struct store_request *recall, struct store_reply *reply);
/* `check` is the answered ticket of OPERATION_RECALL. True: it has refused a request with transfers, whose reply is
 * given. */
bool cross_recall_refused(struct store_scripts *s, size_t check, struct store_reply *reply);

#endif
