/* Inside store/: removals in a snapshot stream, one record for each bucket (docs/internals/FORMATS.md, section Snapshot
 * stream). */
#ifndef LOCKSTEP_STORE_SNAPSHOT_REMOVALS_H
#define LOCKSTEP_STORE_SNAPSHOT_REMOVALS_H

#include <stddef.h>

#include "store/keyspace/watch/removals.h"

/* The largest size of a removals record. */
#define SNAPSHOT_REMOVALS_MAX (16u + 8u * REMOVALS_PER_BUCKET)

/* Encodes one bucket, and returns the end of the record. */
uint8_t *snapshot_removals_encode(uint8_t *to, const struct removals *removals, unsigned bucket);
/* Returns the length of the record that begins with these 16 bytes, or 0 if they are invalid. */
size_t snapshot_removals_bytes(const uint8_t *from);
/* Reads a whole record into `removals`, which the first record initializes. `revision` is that of the snapshot. Returns
 * NULL, or an error text. */
const char *snapshot_removals_decode(const uint8_t *from, struct removals *removals, uint64_t revision);

#endif
