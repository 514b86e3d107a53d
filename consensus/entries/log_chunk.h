/* A chunk of the log for an archive: committed entries as bytes with a checksum. Pure functions over memory. Format:
 * docs/internals/FORMATS.md, section Log chunk. */
#ifndef LOCKSTEP_CONSENSUS_ENTRIES_LOG_CHUNK_H
#define LOCKSTEP_CONSENSUS_ENTRIES_LOG_CHUNK_H

#include "consensus/wal/wal.h"

#define LOG_CHUNK_VERSION 1u

/* Returns the size in bytes of a chunk with these entries. */
size_t log_chunk_bytes(const struct wal_entry *entries, unsigned n);
/* Encode a chunk of consecutive entries. `last` is the newest index that the sender could supply. */
void log_chunk_encode(void *out, const struct wal_entry *entries, unsigned n, uint64_t last);

struct log_chunk {
    uint64_t last;
    unsigned left; /* entries that log_chunk_next will give */
    /* private */
    const uint8_t *at, *end;
    uint64_t index;
};
/* Check the whole chunk, and borrow `data` while it is used. Returns false if it is damaged, or not a chunk. */
bool log_chunk_open(struct log_chunk *piece, const void *data, size_t len);
/* Get the next entry, which points into the chunk. Returns false at the end. */
bool log_chunk_next(struct log_chunk *piece, struct wal_entry *entry);

#endif
