/* Inside store/merge/: the forms of STORE_MERGE_COMMAND that the merger proposes (docs/internals/FORMATS.md, section
 * Merge prefixes), and applying them.
 *
 *   lockstep.merge apply PAYLOAD [SCOPE]
 *   lockstep.merge stage NUMBER BYTES        a chunk of a payload that is too long for one command, numbered from 0
 *   lockstep.merge staged CHECKSUM [SCOPE]   applies these chunks
 *
 * SCOPE is the scope_digest for which the payload was made, unless that is 0. */
#ifndef LOCKSTEP_STORE_MERGE_PAYLOAD_H
#define LOCKSTEP_STORE_MERGE_PAYLOAD_H

#include "store/merge/state.h"

/* The first byte of a payload. */
enum payload_kind {
    PAYLOAD_HEARTBEAT = 'H',
    PAYLOAD_DELTAS = 'S',
    PAYLOAD_BEGIN = 'C', /* begins a comparison */
    PAYLOAD_BATCH = 'B',
    PAYLOAD_SEAL = 'L',
    PAYLOAD_PURGE = 'P',
    PAYLOAD_TIDY = 'T'
};

uint64_t payload_checksum(struct iovec payload);
/* Applies a payload, whose bytes must not be in the store. Returns NULL or an error. After an error nothing has
 * changed, except by the deltas before the refused one. */
const char *payload_apply(struct merge *merge, struct iovec payload);
/* For a checked command, whose payload may be malformed: calls `each` with the keys whose visible values it may change.
 * Returns false if it may change other keys, too. Only heartbeats and deltas are inspected, since other forms are
 * rare. */
bool payload_command_keys(const struct iovec *argv, unsigned argc,
                          void (*each)(void *ctx, struct iovec key, unsigned use), void *ctx);

#endif
