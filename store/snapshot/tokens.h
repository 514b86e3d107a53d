/* Inside store/: tokens and fills in a snapshot stream (docs/internals/FORMATS.md, section Snapshot stream). */
#ifndef LOCKSTEP_STORE_SNAPSHOT_TOKENS_H
#define LOCKSTEP_STORE_SNAPSHOT_TOKENS_H

#include "store/keyspace/locks/tokens.h"
#include "store/snapshot/format.h"

/* Length of all records; 0: there was no token. */
size_t snapshot_tokens_bytes(const struct tokens *tokens);
/* Returns the end of the records. */
uint8_t *snapshot_tokens_encode(uint8_t *to, const struct tokens *tokens);
/* Reads one record. The last token comes before all fills. False: it is not valid. */
bool snapshot_tokens_decode(const struct snapshot_record *record, const uint8_t *payload, struct tokens *tokens);

#endif
