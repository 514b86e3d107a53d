/* Inside store/: removals in a snapshot stream, one record for each bucket (docs/internals/FORMATS.md, section Snapshot
 * stream).
 */
#ifndef LOCKSTEP_STORE_SNAPSHOT_REMOVALS_H
#define LOCKSTEP_STORE_SNAPSHOT_REMOVALS_H

#include <stddef.h>

#include "store/keyspace/watch/removals.h"

/* Room for any such record. */
#define SNAPSHOT_REMOVALS_MAX (16u + 8u * REMOVALS_PER_BUCKET)

/* Gives the end. */
uint8_t *snapshot_removals_encode(uint8_t *to, const struct removals *removals, unsigned bucket);
/* Length of the record that begins with these 16 bytes; 0: it can't be right. */
size_t snapshot_removals_bytes(const uint8_t *from);
/* Reads a whole record into `removals`, which begin with the first one. `revision` is that of the snapshot. NULL, or
 * what is wrong. */
const char *snapshot_removals_decode(const uint8_t *from, struct removals *removals, uint64_t revision);

#endif
