/* Inside store/: what a table of slots holds of transactions across shards (store/prepared.h). */
#ifndef LOCKSTEP_STORE_PREPARED_STATE_H
#define LOCKSTEP_STORE_PREPARED_STATE_H

#include "store/prepared.h"

/* The era, and the ids of source 0. Snapshots and reports hold these bytes as they are. */
struct batch_ids {
    uint64_t era;
    struct store_batch_id last; /* the last batch that this shard has prepared */
    /* The last committed batch, by shard. The coordinator tracks all participants, and its own element holds the last
     * batch with a checksum mismatch. A participant tracks only itself, as of its last `finish`. */
    struct store_batch_id committed[STORE_SHARDS_MAX];
};

struct held_batch {
    struct store_prepared batch; /* owns its effects */
    uint64_t digest;
    bool flushes;              /* one of the effects is a flush */
    struct parked_key *parked; /* locked keys that have become due */
};

/* The struct starts zeroed. */
struct prepared {
    /* Replicated state */
    struct batch_ids ids;
    struct held_batch *held[STORE_BATCH_SOURCES]; /* ordered by time, and then by source */
    unsigned n_held;
    struct store_batch_mark marks[STORE_BATCH_MARKS_MAX]; /* in the order in which source and shard first had one */
    unsigned n_marks;
    /* Derived */
    struct slot_set locks;
    uint64_t growth;
    uint64_t digest; /* 0: there never was a batch */
    bool flushes;    /* an effect of some batch is a flush */
    bool is_finishing;
};

static inline bool prepared_has_batch(const struct prepared *prepared)
{
    return prepared->n_held > 0;
}

/* True if there is state that only LEVEL_ONE_SHOT has. */
bool prepared_has_one_shots(const struct prepared *prepared);

/* --- state.c: for a store with a table ---------------------------------------------------------------------------- */

void prepared_fini(struct prepared *prepared);
/* Recompute the derived fields after the replicated state has changed. */
void prepared_refresh(struct store *store);
/* Stores a batch, and takes its valid effects. The store must hold no batch of that source. */
void prepared_add(struct store *store, const struct store_prepared *batch);
/* As prepared_add, but copies the effects. */
void prepared_add_copy(struct store *store, const struct store_prepared *batch, uint64_t time_ms);
/* Applies or discards the source's batch, which must exist, and unlocks its slots. May pause. */
void prepared_end(struct store *store, unsigned source, bool commits);
/* Replaces the mark of that source and shard. Returns false unless it is a one-shot's mark from or for this shard. */
bool prepared_mark(struct store *store, const struct store_batch_mark *mark);

/* --- locks.c ------------------------------------------------------------------------------------------------------ */

/* Returns the batch that locks the slot, or NULL if it is not locked. */
struct held_batch *prepared_holder(const struct prepared *prepared, unsigned slot);
/* Notes a key of the selected database that slots_park parks because of its lock. */
void prepared_park(struct store *store, const struct key *key);
/* Make the keys that prepared_park has noted due again. May pause. */
void prepared_unpark(struct store *store, struct held_batch *held);
void prepared_forget_parked(struct held_batch *held);

/* --- format.c: docs/internals/FORMATS.md, section Prepared batches ------------------------------------------------ */

enum { PREPARE_NUMBERS = 2, PREPARE_LOCKS, PREPARE_EFFECTS, PREPARE_ARGC };

/* Parse a STORE_BATCH_COMMAND, from which `batch` borrows. Returns false if it is not a valid `prepare`. */
bool prepared_read(struct store_prepared *batch, const struct iovec *argv, unsigned argc);

struct snapshot_record;
size_t prepared_snapshot_bytes(const struct prepared *prepared);
uint8_t *prepared_snapshot_encode(uint8_t *to, const struct store *store);

/* The batch whose effects are being loaded. The struct starts zeroed; free the effects if the load fails. */
struct prepared_loader {
    struct store_prepared batch;
    size_t loaded;
};
/* Decodes one record. Returns false if it is not valid. */
bool prepared_snapshot_decode(struct store *store, const struct snapshot_record *record, const uint8_t *payload,
                              struct prepared_loader *loader);
/* Call after the last record of any snapshot. Returns false if some effects are incomplete. */
bool prepared_snapshot_end(struct store *store, const struct prepared_loader *loader);

#endif
