/* Inside store/: the table of slots in a snapshot stream (docs/internals/FORMATS.md, section Snapshot stream). */
#ifndef LOCKSTEP_STORE_SNAPSHOT_SLOTS_H
#define LOCKSTEP_STORE_SNAPSHOT_SLOTS_H

#include "store/slots/table.h"
#include "store/snapshot/format.h"

#define SNAPSHOT_SLOTS_HEADERS_MAX ((SLOTS_BYTES_MAX / SNAPSHOT_WHOLE_MAX + 1) * SNAPSHOT_RECORD_HEADER_BYTES)
#define SNAPSHOT_SLOTS_BYTES_MAX (SNAPSHOT_SLOTS_HEADERS_MAX + SLOTS_BYTES_MAX)

/* Encodes the table of slots, and returns the end of its records. `to` must have SNAPSHOT_SLOTS_BYTES_MAX bytes. */
uint8_t *snapshot_slots_encode(uint8_t *to, const struct slots *slots);

/* Starts as zeros. */
struct slots_reader {
    uint8_t *bytes; /* the owner frees them */
    size_t len;
};
/* Decodes one record, and returns false if it is not valid. The last record installs the slot table in the store. */
bool snapshot_slots_decode(struct slots_reader *reader, const struct snapshot_record *record, const uint8_t *payload,
                           struct store *store);

#endif
