/* Inside store/: tokens and fills in a snapshot stream (docs/internals/FORMATS.md, section Snapshot stream). */
#ifndef LOCKSTEP_STORE_SNAPSHOT_TOKENS_H
#define LOCKSTEP_STORE_SNAPSHOT_TOKENS_H

#include "store/keyspace/locks/tokens.h"
#include "store/snapshot/format.h"

/* Returns the length of all records, or 0 if there has been no token. */
size_t snapshot_tokens_bytes(const struct tokens *tokens);
/* Encodes the tokens and fills, and returns the end of the records. */
uint8_t *snapshot_tokens_encode(uint8_t *to, const struct tokens *tokens);
/* Reads one record, and returns false if it is not valid. The record of the last token comes before all fills. */
bool snapshot_tokens_decode(const struct snapshot_record *record, const uint8_t *payload, struct tokens *tokens);

#endif
