/* Inside store/: what a table of slots holds of transactions across shards (store/prepared.h). */
#ifndef LOCKSTEP_STORE_PREPARED_STATE_H
#define LOCKSTEP_STORE_PREPARED_STATE_H

#include "store/prepared.h"

/* Snapshots and reports hold these bytes as they are. */
struct batch_ids {
    uint64_t era;
    struct store_batch_id last; /* the last batch that this shard has prepared */
    /* The last committed batch, by shard. The coordinator tracks all participants, and its own element holds the last
     * batch with a checksum mismatch. A participant tracks only itself, as of its last `finish`. */
    struct store_batch_id committed[STORE_SHARDS_MAX];
};

/* Starts as zeros. */
struct prepared {
    /* Replicated state */
    struct batch_ids ids;
    struct store_prepared batch; /* owns its effects. All zeros: there is none */
    /* Derived */
    uint64_t digest; /* 0: there never was a batch */
    bool flushes;    /* one of the effects is a flush */
    bool is_finishing;
    struct parked_key *parked; /* locked keys that have become due */
};

static inline bool prepared_has_batch(const struct prepared *prepared)
{
    return prepared->batch.effects.iov_base != NULL;
}

/* --- state.c: for a store with a table ---------------------------------------------------------------------------- */

void prepared_fini(struct prepared *prepared);
/* Recompute the derived fields after the replicated state has changed. */
void prepared_refresh(struct store *store);
/* Store a copy of a batch whose effects are valid. The store must not hold a batch yet. */
void prepared_set_batch(struct store *store, const struct store_prepared *batch);
/* Applies or discards the batch, and unlocks its slots. Pauses. */
void prepared_end(struct store *store, bool commits);

/* --- locks.c ------------------------------------------------------------------------------------------------------ */

/* Notes a key of the selected database that slots_park parks because of its lock. */
void prepared_park(struct store *store, const struct key *key);
/* Make the keys that prepared_park has noted due again. Pauses. */
void prepared_unpark(struct store *store);
void prepared_forget_parked(struct prepared *prepared);

/* --- format.c: docs/internals/FORMATS.md, section Prepared batches ------------------------------------------------ */

enum { PREPARE_NUMBERS = 2, PREPARE_LOCKS, PREPARE_EFFECTS, PREPARE_ARGC };

/* Parse a STORE_BATCH_COMMAND, from which `batch` borrows. False: it is not a valid `prepare`. */
bool prepared_read(struct store_prepared *batch, const struct iovec *argv, unsigned argc);

struct snapshot_record;
size_t prepared_snapshot_bytes(const struct prepared *prepared);
uint8_t *prepared_snapshot_encode(uint8_t *to, const struct prepared *prepared);
/* One record. `*loaded` is 0 at first, and counts the bytes of effects. False: it is not valid. */
bool prepared_snapshot_decode(struct store *store, const struct snapshot_record *record, const uint8_t *payload,
                              size_t *loaded);
/* After the last record of any snapshot. False: the effects are incomplete, or not valid. */
bool prepared_snapshot_end(struct store *store, size_t loaded);

#endif
