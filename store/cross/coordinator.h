/* Inside store/: how a speculation executes requests with STORE_REACH_CLUSTER (store/cross.h).
 *
 *   coordinator  finds the shards of a command; guards, and texts of scripts
 *   kinds        commands whose keys are in several shards, by enum store_cross
 *   copy         those with CROSS_COPY, and the scratch store
 *   send         transfers between ledgers
 *   all_keys     commands about all keys
 *   transfers    refused requests that may be retries of ledger transfers
 *   exchange     frames and replies
 *   transcript   replies without waiting (store/transcript.h)
 *   operation    what each shard executes */
#ifndef LOCKSTEP_STORE_CROSS_COORDINATOR_H
#define LOCKSTEP_STORE_CROSS_COORDINATOR_H

#include "store/cross/exchange.h"
#include "store/cross_admission.h"
#include "store/guards/idmp_record.h"

struct cross {
    struct exchange exchange;
    const struct store_cross_admission *admission; /* NULL: the host has set no admission rules */
    struct store *scratch;                         /* NULL until first needed; empty between commands */
    bool checks_first;                             /* set from a STORE_FAILURE_AGAIN until a speculation succeeds */
    /* State of the current speculation. */
    uint64_t all_shards; /* bitmap of the shards; 0: the speculation has not locked all slots */
    /* State of the running request. */
    size_t first_gap;
    bool uses_tokens, uses_reserve;
};

/* One command of a client or script. All pointers are borrowed. */
struct cross_call {
    struct store_scripts *scripts;
    struct store_request request;
    unsigned flags;  /* the enum operation_flags of its operations */
    bool may_refuse; /* lack of memory becomes the command's error reply, which a script can catch */
    struct reply_record *reply;
};

/* --- coordinator -------------------------------------------------------------------------------------------------- */

void cross_request_begin(struct store_scripts *s);
/* Executes a command in the shards that own its keys. If `may_defer`, the reply may be left as a gap to fill later. */
void cross_command(struct cross_call *call, bool may_defer);
/* True if all keys of the command are in this shard. */
bool cross_is_local(struct store_scripts *s, const struct store_request *command);
/* Returns the key's shard. If unknown, fails the speculation and returns this shard. `scripts` is a store_scripts. */
unsigned cross_shard_of(void *scripts, struct iovec key);
/* Sends an operation to the owner of the key argv[1]. */
void cross_send(const struct cross_call *call, struct operation operation, unsigned flags);

/* Checks the running request's idempotency record, watched keys and conditions in one exchange. Returns false if the
 * request was aborted or has been answered. */
bool cross_guards_pass(struct store_scripts *s, const struct guard *guard, const struct idmp_record *receipt,
                       struct store_reply *reply);
/* Sends an IDMP_RECORD_COMMAND to the shard of the record. */
void cross_write_idmp_record(struct store_scripts *s, const struct idmp_record *receipt,
                             const struct store_request *command);
/* Sends a transaction's change of scripts or functions to all shards. No effect for other requests or another reach. */
void cross_share_texts(struct store_scripts *s, const struct store_queued *words);

/* --- kinds, copy and all_keys ------------------------------------------------------------------------------------- */

void cross_spread(const struct cross_call *call);
/* Sends a probe for each key. Returns the first ticket. */
size_t cross_probe_keys(const struct cross_call *call);
/* Waits for the tickets from `first` up to `end`, and returns true if all succeeded. Otherwise the request was aborted,
 * or has the first error as its reply. */
bool cross_all_succeed(const struct cross_call *call, size_t first, size_t end);

void cross_copy(const struct cross_call *call);
/* Checks the command as if none of its keys existed. Returns false after an error reply or an aborted request. */
bool cross_syntax_ok(const struct cross_call *call);

void cross_ledger_send(const struct cross_call *call);

void cross_all_keys(const struct cross_call *call);
/* Makes all shards participants, and returns a bit for each. The speculation fails unless every slot is open in one. */
uint64_t cross_lock_all(struct store_scripts *s);
/* True unless the request may write, and so would make the speculation's earlier reads of all keys lock all slots. */
bool cross_accepts_request(const struct store_scripts *s, const struct store_request *request);

/* --- transfers ---------------------------------------------------------------------------------------------------- */

/* Executes a request of store_idmp_lookup_init that has transfers. */
void cross_lookup_transfers(struct store_scripts *s, const struct store_request *recall, struct store_reply *reply);
/* `check` is the answered ticket of an OPERATION_IDMP_LOOKUP. Returns true if that check refused a request with ledger
 * transfers; the reply has then been written. */
bool cross_idmp_lookup_refused(struct store_scripts *s, size_t check, struct store_reply *reply);

#endif
