/* The replicated state of transactions across shards (docs/internals/TRANSACTIONS.md).
 *
 * A participant holds at most one *prepared batch*: effects that are logged and not applied, and locks on the slots
 * that its speculation has used. An entry executes no request that meets a lock, and locked keys neither expire nor are
 * evicted. The coordinator, shard 0, holds the id of the last batch that it has committed for each participant.
 *
 * All this is replicated state, and belongs to the table of slots (store/slots.h). Locks change neither
 * store_slot_state nor store_slots_digest. Knows nothing of speculations or of the network. Called from the store's
 * thread. */
#ifndef LOCKSTEP_STORE_PREPARED_H
#define LOCKSTEP_STORE_PREPARED_H

#include "store/parts.h"
#include "store/slots.h"

#define STORE_BATCH_COMMAND "lockstep.batch"
#define STORE_LEVEL_PREPARED 9u
/* The size limit for the effects of one batch at one participant. */
#define STORE_PREPARED_BYTES_MAX (STORE_WHOLE_BYTES_MAX - 4096)

/* Ordered by its fields. All zeros: none. */
struct store_batch_id {
    uint64_t era; /* store_batch_era of the coordinator, since terms begin again when it is recovered */
    uint64_t term, number;
};
/* Below, at or above 0, like memcmp. */
int store_batch_id_compare(struct store_batch_id a, struct store_batch_id b);

struct store_prepared {
    struct store_batch_id id;
    struct slot_set locks; /* all slots, after a command about all keys */
    uint64_t growth;       /* bytes that the effects will add to store_memory: they are reserved */
    struct iovec effects;  /* a sealed entry without request ids, with the speculation's time. It may have no records */
};

/* --- What is logged ----------------------------------------------------------------------------------------------- */

/* A STORE_BATCH_COMMAND. `request` points into the struct, which therefore must not be copied. */
struct store_batch_op {
    struct store_request request;
    /* private */
    struct iovec argv[5];
    uint64_t words[6];
    uint8_t locks[sizeof(struct slot_set)];
};

/* Build the `prepare` command; borrows the effects. It must be alone in an entry that has the speculation's time, and
 * that directly follows the state on which the speculation ran, or the entries that a pipelined one has missed. That
 * entry may be logged in parts (store/parts.h). It is refused, and changes nothing, unless store_may_prepare. */
void store_batch_op_prepare(struct store_batch_op *step, const struct store_prepared *batch);
/* Build the `commit` command, for the entry with the coordinator's own effects. `participants`: a bit per shard. */
void store_batch_op_commit(struct store_batch_op *step, struct store_batch_id id, uint64_t participants);
/* Build the `finish` command. A prepared batch below `horizon` is applied at its speculation's time if its id is
 * `committed`, and else discarded. Other batches, and a recovering store, are left alone. The command is never refused,
 * so it may be repeated or late. */
void store_batch_op_finish(struct store_batch_op *step, struct store_batch_id horizon, struct store_batch_id committed);
/* From STORE_LEVEL_CHECKSUMS on: the batch's idempotency records keep -UNKNOWN in place of the speculation's
 * replies. */
void store_batch_op_doubt(struct store_batch_op *finish);

/* --- What the owner may ask: of any store, also while an entry is paused ------------------------------------------ */

/* The prepared batch, or NULL. Borrowed until the next entry is applied. */
const struct store_prepared *store_prepared(const struct store *store);
/* True if the store has a slot table, is not recovering, holds no batch, and has prepared only lower ids. */
bool store_may_prepare(const struct store *store, struct store_batch_id id);

/* The coordinator's era and committed ids. They are not final while it recovers (store/recovery.h), so it must then
 * announce no horizon. */
uint64_t store_batch_era(const struct store *store);
struct store_batch_id store_committed(const struct store *store, unsigned shard);
/* True if the coordinator's own effects of the store_committed batch, or a later one, differed from speculation. */
bool store_commit_is_doubted(const struct store *store, unsigned shard);

bool store_slot_is_locked(const struct store *store, unsigned slot);
/* The number of locked slots among those that the shard owns. */
unsigned store_locked_slots(const struct store *store);
/* True if the request names or watches a key of a locked slot, or is about all keys while a batch is prepared. */
bool store_request_meets_lock(const struct store *store, const struct store_request *request);
/* As store_request_meets_lock, for the locks of a batch that is about to be prepared. */
bool store_request_meets_slots(const struct store *store, const struct store_request *request,
                               const struct slot_set *locks);
/* True if a slot of the move is locked. It may be frozen, but `finish` still changes its keys and the move's checksum,
 * and `give` is refused. */
bool store_move_meets_lock(const struct store *store);

/* --- Backups ------------------------------------------------------------------------------------------------------ */

/* Apply or discard the prepared batch, if any, bypassing the log. For restoring a point-in-time backup: `commits` is
 * true if the coordinator had committed the batch at that instant. */
void store_prepared_resolve(struct store *store, bool commits);

#endif
