/* Inside store/: the parts of an entry that have been applied so far (store/parts.h). They are the same on all
 * replicas, and snapshots hold them. They are not in the dataset, so its digest and logical size omit them. */
#ifndef LOCKSTEP_STORE_ENTRY_PARTS_H
#define LOCKSTEP_STORE_ENTRY_PARTS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* The struct starts zeroed. */
struct parts {
    uint8_t *data;
    size_t len, capacity;
};
/* Discard the collected parts. */
void parts_fini(struct parts *parts);

/* True if the body of an entry with ENTRY_IS_PART is valid. */
bool part_is_valid(const uint8_t *entry, size_t len);

/* These encode the parts as records of a snapshot stream: parts_bytes returns their size, parts_encode their end. */
size_t parts_bytes(const struct parts *parts);
uint8_t *parts_encode(uint8_t *to, const struct parts *parts);
struct snapshot_record;
/* Add the next record. Returns false if it is not valid. */
bool parts_decode(const struct snapshot_record *record, const uint8_t *payload, struct parts *parts);

#endif
