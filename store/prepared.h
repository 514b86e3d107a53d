/* The replicated state of transactions across shards (docs/internals/TRANSACTIONS.md).
 *
 * A participant holds at most one *prepared batch*: effects that are logged and not applied, and locks on the slots
 * that its trial has used. An entry executes no request that meets a lock, and locked keys neither expire nor are
 * evicted. The coordinator, shard 0, holds the id of the last batch that it has committed for each participant.
 *
 * All this is content, and belongs to the table of slots (store/slots.h). Locks change neither store_slot_state nor
 * store_slots_digest. Knows nothing of trials or of the network. Called from the store's thread. */
#ifndef LOCKSTEP_STORE_PREPARED_H
#define LOCKSTEP_STORE_PREPARED_H

#include "store/parts.h"
#include "store/slots.h"

#define STORE_BATCH_COMMAND "lockstep.batch"
#define STORE_LEVEL_PREPARED 9u
/* Of the effects of one batch at one participant. */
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
    struct iovec effects;  /* a sealed entry without stamps, with the trial's time. It may have no records */
};

/* --- What is logged ----------------------------------------------------------------------------------------------- */

/* A STORE_BATCH_COMMAND. `request` points into the struct, which therefore must not be copied. */
struct store_batch_step {
    struct store_request request;
    /* private */
    struct iovec argv[5];
    uint64_t words[6];
    uint8_t locks[sizeof(struct slot_set)];
};

/* Borrows the effects. The request must be alone in an entry that has the trial's time, and that directly follows the
 * state on which the trial ran, or the entries that an early trial has missed. That entry may be logged in parts
 * (store/parts.h). It is refused, and changes nothing, unless store_may_prepare. */
void store_step_prepare(struct store_batch_step *step, const struct store_prepared *batch);
/* For the entry that has the coordinator's own effects. `participants` has a bit for each shard. */
void store_step_commit(struct store_batch_step *step, struct store_batch_id id, uint64_t participants);
/* If the prepared batch is below `horizon`, it is applied at its trial's time if it is `committed`, and else discarded.
 * Otherwise nothing changes, nor while the store recovers. Never refused, so it may be repeated, and come late. */
void store_step_finish(struct store_batch_step *step, struct store_batch_id horizon, struct store_batch_id committed);
/* From STORE_LEVEL_CHECKSUMS on: the batch's idempotency records keep -UNKNOWN in place of the trial's replies. */
void store_step_doubt(struct store_batch_step *finish);

/* --- What the owner may ask: of any store, also while an entry is paused ------------------------------------------ */

/* NULL: there is none. Borrowed until the next entry is applied. */
const struct store_prepared *store_prepared(const struct store *store);
/* True if the store has a table, does not recover, holds no batch, and has prepared only lower ids. */
bool store_may_prepare(const struct store *store, struct store_batch_id id);

/* At the coordinator. While it recovers (store/recovery.h) these are not final: it must announce no horizon. */
uint64_t store_batch_era(const struct store *store);
struct store_batch_id store_committed(const struct store *store, unsigned shard);
/* True if the coordinator's own effects of that batch, or of a later one, have differed from their trial. */
bool store_commit_is_doubted(const struct store *store, unsigned shard);

bool store_slot_is_locked(const struct store *store, unsigned slot);
/* How many of the shard's own slots are. */
unsigned store_locked_slots(const struct store *store);
/* True if the request names or watches a key of a locked slot, or is about all keys while a batch is prepared. */
bool store_request_meets_lock(const struct store *store, const struct store_request *request);
/* The same for the locks of a batch that is about to be prepared. */
bool store_request_meets_slots(const struct store *store, const struct store_request *request,
                               const struct slot_set *locks);
/* True if a slot of the move is locked. It may be frozen, but `finish` still changes its keys and the move's checksum,
 * and `give` is refused. */
bool store_move_meets_lock(const struct store *store);

/* --- Backups ------------------------------------------------------------------------------------------------------ */

/* Applies or discards the prepared batch, if there is one. This is no entry of a log: it is for a copy of one instant,
 * whose batch counts if the coordinator had committed it at that instant. */
void store_prepared_resolve(struct store *store, bool commits);

#endif
