/* Inside store/: the checksum of the replies to a request's effects, by which apply is compared with the speculation
 * (docs/internals/FORMATS.md, section Effects). Pure. */
#ifndef LOCKSTEP_STORE_ENTRY_CHECKSUM_H
#define LOCKSTEP_STORE_ENTRY_CHECKSUM_H

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "store/store.h"

/* A sink that hashes the reply of one command on its way to another sink. */
struct reply_hash {
    struct store_reply reply; /* must be first: &hash.reply is the sink */
    uint64_t value;
    /* private */
    struct store_reply *to;
    size_t left; /* bytes of a bulk string that arrives in chunks */
    XXH3_state_t pieces;
};
/* `to` is the next sink, and may be NULL. */
void reply_hash_init(struct reply_hash *hash, struct store_reply *to);

/* Adds the hash of a command's reply to a checksum, which begins as 0. The result has 24 bits. It stays 0 only until a
 * command counts. All commands count, except the one that writes an idempotency record. */
uint32_t checksum_add(uint32_t checksum, const struct store_command *command, uint64_t reply_hash);
bool checksum_counts(const struct store_command *command);

#endif
