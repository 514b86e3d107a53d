/* Snapshots: a store's dataset at one instant as a stream of bytes. One half of this header produces the stream, chunk
 * by chunk, while writes go on. The other half loads it. Owns the old values that writes have replaced since that
 * instant. Knows nothing of files, compression and checksums. Called from the store's thread. Stores share nothing, so
 * one thread may load a store while another one serves the store that it will replace. Format:
 * docs/internals/FORMATS.md, section Snapshot stream. */
#ifndef LOCKSTEP_STORE_SNAPSHOT_H
#define LOCKSTEP_STORE_SNAPSHOT_H

#include "store/store.h"

/* --- Producing ---------------------------------------------------------------------------------------------------- */

/* A sensible side_bytes_max. */
#define STORE_SNAPSHOT_SIDE_BYTES ((size_t)64 * 1024 * 1024)

struct store_snapshot;

/* The instant that a snapshot shows. */
struct store_view {
    uint64_t revision, time_ms;
    uint64_t keys;
    uint64_t logical_bytes; /* store_memory */
    uint64_t digest;        /* store_digest: the same on all replicas at the same index */
};

enum store_snapshot_state {
    STORE_SNAPSHOT_MORE,     /* more of the stream is to come */
    STORE_SNAPSHOT_DONE,     /* the stream is complete */
    STORE_SNAPSHOT_OVERFLOW, /* saved old values exceeded side_bytes_max: end the snapshot, retry later */
    STORE_SNAPSHOT_BROKEN    /* the emitted keys don't match the digest: a memory fault or a bug here */
};

/* Tells the store that its values may be in the formats of this feature level, on which the version of its snapshots
 * depends. store_apply and the loader do so themselves. Call it if keys were copied from a store of a higher level. */
void store_snapshot_note_level(struct store *store, unsigned level);
/* False if `level` is below 12, and the dataset may have ledgers or records of tenants in the formats of level 12. */
bool store_fits_level(const struct store *store, unsigned level);

/* Starts a snapshot of the state after the last applied entry. Costs microseconds, and a copy of the parts of an
 * unfinished entry (store/parts.h). A store has one snapshot at a time, which must end before the store is freed.
 * Returns NULL if memory is exhausted.
 *
 * Data of the view that a write changes or deletes is kept until it has been emitted. Keys up to 4 KiB are copied.
 * Larger blocks are kept as they are, and freed later. A change in place, such as APPEND, first copies such a block:
 * once per key and snapshot, at about 0.5 ms per MB.
 *
 * This takes at most side_bytes_max, plus one block, plus the block that is being emitted. If a write needs more, the
 * snapshot fails, not the write. To prevent this, call store_snapshot_step after each entry until
 * store_snapshot_pending is small.
 *
 * FLUSHALL hands the memory of all keys to the snapshot. This memory does not count towards side_bytes_max. store_apply
 * and store_tidy free it after the snapshot has ended. The snapshot itself needs another 400 KiB or so. */
struct store_snapshot *store_snapshot_begin(struct store *store, size_t side_bytes_max);

/* Emits about bytes_max (at least 1) of the stream, and at most 8 KiB more. It may emit nothing, where most keys are
 * newer than the snapshot. Takes about 0.1 ms per 64 KiB. Once it has returned a state other than MORE, it returns that
 * state again and does nothing. `data` is borrowed until emit returns. emit must not touch the store. */
enum store_snapshot_state store_snapshot_step(struct store_snapshot *snapshot, size_t bytes_max,
                                              void (*emit)(void *ctx, const void *data, size_t len), void *ctx)
    __attribute__((warn_unused_result));

/* Ends and frees the snapshot, at any time. The memory that it kept goes back to the system as store_tidy describes.
 * Costs microseconds, or up to about 1 ms if side_bytes_max is full of blocks of 4 KiB. */
void store_snapshot_end(struct store_snapshot *snapshot);

void store_snapshot_view(const struct store_snapshot *snapshot, struct store_view *cut);
/* True if the last step has ended early, since it waits for cold values (store/tier.h). */
bool store_snapshot_waits(const struct store_snapshot *snapshot);
/* Returns the number of keys emitted so far. */
uint64_t store_snapshot_keys(const struct store_snapshot *snapshot);
/* Bytes of old values that writes have replaced, and that the snapshot has yet to emit. */
size_t store_snapshot_pending(const struct store_snapshot *snapshot);
/* All memory that this snapshot holds: pending bytes, buffers, and what FLUSHALL handed over. */
size_t store_snapshot_bytes(const struct store_snapshot *snapshot);

/* --- Consuming ---------------------------------------------------------------------------------------------------- */

struct store_loader;

/* Creates a loader for `store`, or returns NULL if memory is exhausted. `store` must be as store_new made it, and is
 * borrowed until store_loader_free. After any error it holds a part of the dataset, and may only be freed.
 *
 * `stream_bytes` is the length of the stream or an upper bound of it, 0 if unknown. The table is sized in advance for
 * no more keys than such a stream can hold (a million if unknown). So a damaged header can't ask for all memory. */
struct store_loader *store_loader_new(struct store *store, uint64_t stream_bytes);
/* Loads the next bytes of the stream, split anywhere. The first call sizes the table (some 10 ns for each key of the
 * header). On failure returns STORE_MALFORMED, or STORE_VERSION for a stream of a newer version; then
 * store_loader_error has the details, and only store_loader_free may follow. */
enum store_status store_loader_feed(struct store_loader *loader, const void *data, size_t len)
    __attribute__((warn_unused_result));
/* Call at the end of the stream. Checks that it is complete, and that the loaded keys have the number, size and digest
 * in its header. After STORE_OK the store has the snapshot's dataset, revision and time. */
enum store_status store_loader_finish(struct store_loader *loader) __attribute__((warn_unused_result));
/* Returns the description of the error, or "" if there is none. It is valid until store_loader_free. */
const char *store_loader_error(const struct store_loader *loader);
/* Returns the number of keys loaded so far. `*keys_total` is 0 until the header has been read. */
uint64_t store_loader_keys(const struct store_loader *loader, uint64_t *keys_total);
void store_loader_free(struct store_loader *loader);

/* Frees memory for a load: `store` loses all keys, and `loading`, which nothing was fed to yet, gets their memory. The
 * loader reuses that, or gives it back to the system, faster than it takes new memory. Revision, time, settings,
 * prefixes and scripts stay, and observers are not notified. Until store_replace, nothing may be applied to `store`,
 * and its digest means nothing. No snapshot may be running. It costs microseconds. If `loading` is NULL, the system
 * gets the memory at once, which takes longer. */
void store_displace(struct store *store, struct store *loading);
/* Installs a snapshot: replaces the dataset, revision and time of `store` by those of `loaded`, which it takes. Both
 * must have the same hash seed. It costs microseconds. The old memory goes back to the system as after FLUSHALL, and a
 * running snapshot keeps using it. Statistics stay. */
void store_replace(struct store *store, struct store *loaded);

#endif
