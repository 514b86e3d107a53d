/* Inside store/tier/: writes values to the scratch file, many at a time. A batch has copies of the values, and its keys
 * stay as they are until it is written. Then it is *committed*: each key that still has the same value becomes a stub,
 * or its stub gets the new offset. So a failed write loses nothing, and no key waits for a write.
 *
 * A *long* value needs several extents, and so several batches. One is written at a time. */
#ifndef LOCKSTEP_STORE_TIER_BATCH_H
#define LOCKSTEP_STORE_TIER_BATCH_H

#include "store/tier/stub.h"

/* A batch is written when it has this much. */
#define TIER_BATCH_BYTES ((size_t)512 * 1024)

struct tier;
struct tier_fetch;

struct tier_long {
    uint64_t revision; /* the revision of the value's key, or 0 if no long value is being written */
    uint32_t number;   /* counts the long values */
    uint32_t len, added_len;
    unsigned n_written; /* the extents that are written, and pinned */
    struct stub_extent extents[STUB_EXTENTS_MAX];
    unsigned database;
    size_t name_len;
    uint8_t name[STUB_NAME_BYTES_MAX];
};

struct tier_batches {
    /* public, read only */
    struct tier_batch *writing; /* the batch that is submitted and not yet committed, or NULL */
    size_t len;                 /* the bytes of the values in the open batch */
    uint64_t saving;            /* the memory that committing the open batch will free */
    bool is_full;               /* the open batch takes no more */
    int error;                  /* the errno of the last write if it has failed, or else 0 */
    uint32_t error_tick;
    /* private */
    struct tier_batch *open, *spare;
    struct tier_long long_value;
};

void tier_batches_fini(struct tier_batches *batches);
/* Forgets an old error once nothing is left to spill. */
void tier_batches_tick(struct tier *tier);
/* True if a write may start, which is always except for a second after a failed write. */
bool tier_batch_can_write(const struct tier *tier);

/* The longest value that can be written. */
size_t tier_batch_value_bytes_max(const struct tier *tier);
/* Adds a value, or the first extents of a long one, to the open batch. Returns false if batch or device is full. */
bool tier_batch_add(struct tier *tier, const struct key *key, unsigned database);
/* As tier_batch_add, to move the value of a loaded fetch with one extent to a new offset. */
bool tier_batch_add_move(struct tier *tier, struct tier_fetch *fetch, unsigned database);
/* Fills the batch with further extents of the long value. Returns false if no long value is being written. */
bool tier_batch_continue_long(struct tier *tier);
void tier_batch_abort_long(struct tier *tier);
/* Writes the open batch, if it has values. With `blocks`, also commits it; otherwise no other may be in flight. */
void tier_batch_write(struct tier *tier, bool blocks);
/* Commits the batch in flight if its write has ended. Replaces keys. */
void tier_batch_poll(struct tier *tier);

#endif
