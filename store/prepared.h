/* The replicated state of transactions across shards (docs/internals/TRANSACTIONS.md).
 *
 * A *prepared batch* consists of effects that are logged and not applied, and of locks on the slots that its
 * speculation has used. An entry executes no request that meets a lock, and locked keys neither expire nor are evicted.
 * Each batch comes from a *source*, which is one lane of a coordinator. A participant holds at most one batch of each
 * source, and their slots are disjoint. The coordinator keeps a *mark* for each source and participant: the id of the
 * last batch that it has committed there.
 *
 * Source 0 has the first shard's interactive batches, and is the only one below LEVEL_ONE_SHOT.
 *
 * All this is replicated state, and belongs to the table of slots (store/slots.h). Locks change neither
 * store_slot_state nor store_slots_digest. Knows nothing of speculations or of the network. Called from the store's
 * thread. */
#ifndef LOCKSTEP_STORE_PREPARED_H
#define LOCKSTEP_STORE_PREPARED_H

#include "store/parts.h"
#include "store/slots.h"

#define STORE_BATCH_COMMAND "lockstep.batch"
/* The size limit for the effects of one batch at one participant. */
#define STORE_PREPARED_BYTES_MAX (STORE_WHOLE_BYTES_MAX - 4096)

#define STORE_BATCH_LANES 4u
#define STORE_BATCH_SOURCES (STORE_SHARDS_MAX * STORE_BATCH_LANES)
#define STORE_BATCH_SOURCE_SHIFT 56u

/* The ids of one source are ordered by their fields. A zeroed id stands for no batch. */
struct store_batch_id {
    uint64_t era; /* store_batch_era of the coordinator, since terms begin again when it is recovered */
    uint64_t term;
    uint64_t number; /* its highest byte is the source */
};
/* Returns a number below, at or above 0, like memcmp. */
int store_batch_id_compare(struct store_batch_id a, struct store_batch_id b);

static inline unsigned store_batch_source(struct store_batch_id id)
{
    return (unsigned)(id.number >> STORE_BATCH_SOURCE_SHIFT);
}

static inline unsigned store_batch_coordinator(struct store_batch_id id)
{
    return store_batch_source(id) / STORE_BATCH_LANES;
}

/* A mark records that a one-shot batch is committed at `shard`. That shard, too, keeps the mark when it applies the
 * batch. Snapshots and reports hold these bytes as they are. */
struct store_batch_mark {
    struct store_batch_id id;
    uint32_t shard;
    uint32_t is_doubted; /* 1 if the coordinator's own effects differed from its speculation */
};
#define STORE_BATCH_MARKS_MAX (2 * STORE_BATCH_SOURCES)

struct store_prepared {
    struct store_batch_id id;
    struct slot_set locks; /* the locked slots; all of them after a command about all keys */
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

/* Build the `prepare` command; borrows the effects. Its entry must have the speculation's time, and must directly
 * follow the state on which the speculation ran, or the entries that a pipelined one has missed. Earlier records of the
 * entry must not use the batch's slots. The entry may be logged in parts (store/parts.h). The command is refused, and
 * changes nothing, unless store_may_prepare and the slots are unlocked. */
void store_batch_op_prepare(struct store_batch_op *step, const struct store_prepared *batch);
/* Build the `commit` command, for the entry with the coordinator's own effects. `participants` is a bitmap. */
void store_batch_op_commit(struct store_batch_op *step, struct store_batch_id id, uint64_t participants);
/* Build the `finish` command. The batch of the horizon's source, if below `horizon`, is applied at its speculation's
 * time if its id is `committed`, and else discarded. Other batches, and a recovering store, are left alone. The command
 * is never refused, so it may be repeated or late. */
void store_batch_op_finish(struct store_batch_op *step, struct store_batch_id horizon, struct store_batch_id committed);
/* Makes the batch's idempotency records keep -UNKNOWN, not the speculated replies. Needs LEVEL_CHECKSUMS. */
void store_batch_op_doubt(struct store_batch_op *finish);

/* --- What the owner may ask: of any store, also while an entry is paused ------------------------------------------ */

/* Returns the i-th oldest prepared batch, or NULL past the last. It is borrowed until the next entry is applied. */
const struct store_prepared *store_prepared_at(const struct store *store, unsigned i);
/* These return the oldest batch, the batch of a source, and the batch that locks a slot, or NULL if there is none. */
const struct store_prepared *store_prepared(const struct store *store);
const struct store_prepared *store_prepared_of(const struct store *store, unsigned source);
const struct store_prepared *store_prepared_with(const struct store *store, unsigned slot);
/* Returns the cluster time at which the batch was prepared. */
uint64_t store_prepared_time_ms(const struct store_prepared *batch);
/* Returns the sum of the batches' growth. */
uint64_t store_prepared_growth(const struct store *store);
/* Returns the locks of all batches. The store must have a slot table. */
const struct slot_set *store_locks(const struct store *store);
/* True if the store has a slot table, is not recovering, holds no batch of that source, and has not seen this id. */
bool store_may_prepare(const struct store *store, struct store_batch_id id);

/* Returns the coordinator's era. The era and the committed ids are not final while it recovers (store/recovery.h), so
 * it must then announce no horizon. */
uint64_t store_batch_era(const struct store *store);
/* Returns the era of one-shot batches. It also rises with each move to this shard, so a shard that has the number of a
 * removed one repeats none of its ids. */
uint64_t store_one_shot_era(const struct store *store);
/* Returns the mark of the source's last committed batch at `shard`. Its id is zeroed if there is no such batch. */
struct store_batch_mark store_committed(const struct store *store, unsigned source, unsigned shard);
/* Returns all marks of one-shot batches. Borrowed until the next entry is applied. */
const struct store_batch_mark *store_batch_marks(const struct store *store, unsigned *n);

bool store_slot_is_locked(const struct store *store, unsigned slot);
/* Returns the number of locked slots among those that the shard owns. */
unsigned store_locked_slots(const struct store *store);
/* True if the request names or watches a key of a locked slot, or is about all keys while a batch is prepared. */
bool store_request_meets_lock(const struct store *store, const struct store_request *request);
/* True if the request is about all keys. */
bool store_request_meets_any_lock(const struct store_request *request);
/* As store_request_meets_lock, for the locks of a batch that is about to be prepared. */
bool store_request_meets_slots(const struct store *store, const struct store_request *request,
                               const struct slot_set *locks);
/* True if a slot of the move is locked. It may be frozen, but `finish` still changes its keys and the move's checksum,
 * and `give` is refused. */
bool store_move_meets_lock(const struct store *store);

/* --- Backups ------------------------------------------------------------------------------------------------------ */

/* A set of sources. A zeroed struct is empty. */
struct store_sources {
    bool has[STORE_BATCH_SOURCES];
};

/* Applies or discards the source's prepared batch, if any, bypassing the log. For restoring a point-in-time backup:
 * `commits` is true if the coordinator had committed the batch at that instant. */
void store_prepared_resolve(struct store *store, unsigned source, bool commits);
void store_prepared_resolve_all(struct store *store, const struct store_sources *commits);

#endif
