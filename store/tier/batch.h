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
    uint64_t revision; /* of its key; 0: no long value is being written */
    uint32_t number;   /* counts the long values */
    uint32_t len, added_len;
    unsigned n_written; /* these extents are pinned */
    struct stub_extent extents[STUB_EXTENTS_MAX];
    unsigned database;
    size_t name_len;
    uint8_t name[STUB_NAME_BYTES_MAX];
};

struct tier_batches {
    /* public, read only */
    struct tier_batch *writing; /* submitted and not committed; NULL: none is */
    size_t len;                 /* of the values in the open batch */
    uint64_t saving;            /* the memory that committing the open batch will free */
    bool is_full;               /* the open batch takes no more */
    int error;                  /* why the last write has failed, an errno; 0: it has not */
    uint32_t error_tick;
    /* private */
    struct tier_batch *open, *spare;
    struct tier_long long_value;
};

void tier_batches_fini(struct tier_batches *batches);
/* Forgets an old error once nothing is left to spill. */
void tier_batches_tick(struct tier *tier);
/* False for a second after a write has failed. */
bool tier_batch_can_write(const struct tier *tier);

/* The longest value that can be written. */
size_t tier_batch_value_bytes_max(const struct tier *tier);
/* Adds a value to the open batch, or the first extents of a long one. False: the batch is full, or the device. */
bool tier_batch_add(struct tier *tier, const struct key *key, unsigned database);
/* The same for a loaded fetch of one extent, which moves. */
bool tier_batch_add_move(struct tier *tier, struct tier_fetch *fetch, unsigned database);
/* Adds further extents of the long value, which fill the batch. False: none is being written. */
bool tier_batch_continue_long(struct tier *tier);
void tier_batch_abort_long(struct tier *tier);
/* Writes the open batch, if it has values. With `blocks` it is committed, too; without, no other may be in flight. */
void tier_batch_write(struct tier *tier, bool blocks);
/* Commits the batch in flight if its write has ended. Replaces keys. */
void tier_batch_poll(struct tier *tier);

#endif
