/* Compares values, whatever encoding they have in the RDB format: by the number of their elements, and a digest of
 * them. The digest is the same on all machines. */
#ifndef LOCKSTEP_LOCKSTEP_REDIS_DIGEST_H
#define LOCKSTEP_LOCKSTEP_REDIS_DIGEST_H

#include "store/rdb.h"

struct value_digest {
    uint64_t elements; /* the count of elements; of bytes for a string or JSON document; 0 for a Bloom filter */
    uint64_t digest;
};
/* Digests the value at `reader`, which stands after the type byte. Fields that have expired at `now_ms` don't count.
 * Returns false if the value is malformed. */
bool value_digest(struct rdb_reader *reader, const struct rdb_type *type, uint64_t now_ms, struct value_digest *digest);
/* Like value_digest, for the reply of a DUMP. */
bool value_digest_dumped(struct iovec payload, uint64_t now_ms, struct value_digest *digest);

/* These digest a value that is read in chunks, starting from a zeroed `digest`. The digest of a string is XXH3 of its
 * bytes, and likewise for the text of a document and the chunks of a filter. */
void value_digest_add(struct value_digest *digest, enum rdb_kind kind, const struct rdb_element *element);
void value_digest_add_entry(struct value_digest *digest, const struct rdb_entry *entry);
/* Adds the entries of a stream, without its consumer groups. Returns false if it is malformed. */
bool value_digest_entries(struct rdb_reader *reader, struct value_digest *digest);

#endif
