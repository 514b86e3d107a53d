/* Inside store/: long strings have a digest that is a sum over numbered chunks (docs/internals/FORMATS.md, section
 * Digest of the dataset). So a change costs as much as the chunks in which it lies, and not as the whole string.
 * Strings that were written last below feature level LEVEL_CHUNKS have the digest of short ones. */
#ifndef LOCKSTEP_STORE_KEYSPACE_DIGEST_CHUNKS_H
#define LOCKSTEP_STORE_KEYSPACE_DIGEST_CHUNKS_H

#include "store/keyspace/key.h"

#define DIGEST_CHUNK_BYTES ((size_t)4096)
/* Strings longer than this are digested in chunks. */
#define DIGEST_CHUNKS_ABOVE (2 * DIGEST_CHUNK_BYTES)

static inline bool key_is_chunked(const struct key *key)
{
    return (key->info & (KEY_TYPE_MASK | KEY_LARGE)) == (KEYSPACE_STRING | KEY_CHUNKED);
}

/* Returns the type to pass to key_header_write for a string that is being written. */
unsigned chunks_type(const struct store *store, size_t value_len);
/* Computes XXH3 with the processor's widest vectors. For long input, this is faster than the inlined version. */
uint64_t chunks_hash(const void *bytes, size_t len);
/* Returns the sum of the chunks in `bytes`, the first of which has the number `piece`. */
uint64_t chunks_sum_from(size_t piece, const uint8_t *bytes, size_t len);
/* Sums those chunks of a value of `len` bytes that overlap the range from `from` up to, but not including, `to`. */
uint64_t chunks_sum(const uint8_t *value, size_t len, size_t from, size_t to);
/* For a caller that reads name and value incrementally, returns the sum of the chunks that end between `from` and `to`,
 * which are offsets into name and value concatenated. */
uint64_t chunks_sum_between(const struct key_view *view, size_t from, size_t to);
/* As chunks_sum, but counts as work of the store, and may pause. */
uint64_t chunks_sum_changing(struct store *store, const uint8_t *value, size_t len, size_t from, size_t to);

#endif
