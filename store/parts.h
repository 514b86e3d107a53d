/* An entry that is too large for the log is logged in *parts*: consecutive entries that each carry a range of its
 * bytes. The store only collects them, and applies the whole entry with the last part. Any other entry discards what
 * was collected, so a leader that is lost between the parts leaves nothing behind.
 *
 * Format: docs/internals/FORMATS.md, section Parts. Called from the store's thread. */
#ifndef LOCKSTEP_STORE_PARTS_H
#define LOCKSTEP_STORE_PARTS_H

#include "store/store.h"

/* The largest entry that may be logged in parts, without its request ids. Replicas check it, and snapshots copy it,
 * without a pause: at this size that takes less than 100 ms. */
#define STORE_WHOLE_BYTES_MAX ((size_t)64 * 1024 * 1024)

struct store_part {
    void *data; /* an entry, malloc'd; NULL: out of memory */
    size_t len;
    size_t end; /* the offset in the whole entry at which the next part begins */
};
/* Returns the part of a sealed entry that begins at `offset`. It has at most `bytes_max` bytes, and at most 1 MiB. */
struct store_part store_part_new(struct iovec whole, size_t offset, size_t bytes_max);

/* True if this checked entry is a part. */
bool store_entry_is_part(const void *data);
/* Returns the most that store_join allocates for this unchecked entry: 0 unless it is a part. */
size_t store_join_bytes(const void *data, size_t len);
/* Applies a checked part. For the last part, returns the whole entry, checked but not applied, which the caller must
 * free(). Otherwise `iov_base` is NULL. store_apply does this itself; this is for owners that inspect the entry. */
struct iovec store_join(struct store *store, const void *data, size_t len);

#endif
