/* Compares values, whatever encoding they have in the RDB format: by the number of their elements, and a digest of
 * them. The same on all machines. */
#ifndef LOCKSTEP_LOCKSTEP_REDIS_DIGEST_H
#define LOCKSTEP_LOCKSTEP_REDIS_DIGEST_H

#include "store/rdb.h"

struct value_digest {
    uint64_t elements; /* of a string or a JSON document: its bytes; of a Bloom filter: 0 */
    uint64_t digest;
};
/* `reader` stands after the type byte. Fields that have expired at `now_ms` don't count. False: malformed. */
bool value_digest(struct rdb_reader *reader, const struct rdb_type *type, uint64_t now_ms, struct value_digest *digest);
/* Like value_digest, for the reply of a DUMP. */
bool value_digest_dumped(struct iovec payload, uint64_t now_ms, struct value_digest *digest);

/* For values that are read in chunks. `digest` begins as zeros. That of a string is XXH3 of its bytes, and likewise for
 * the text of a document and the chunks of a filter. */
void value_digest_add(struct value_digest *digest, enum rdb_kind kind, const struct rdb_element *element);
void value_digest_add_entry(struct value_digest *digest, const struct rdb_entry *entry);
/* Adds the entries of a stream, without its consumer groups. False: malformed. */
bool value_digest_entries(struct rdb_reader *reader, struct value_digest *digest);

#endif
