/* Inside store/: long strings have a digest that is a sum over numbered chunks (docs/internals/FORMATS.md, section
 * Digest of the dataset). So a change costs as much as the chunks in which it lies, and not as the whole string.
 * Strings that were written last below feature level STORE_LEVEL_CHUNKS have the digest of short ones. */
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

/* The type for key_header_write of a string that is being written. */
unsigned chunks_type(const struct store *store, size_t value_len);
/* XXH3 with the widest vectors of the processor: for long input, it beats the inlined one. */
uint64_t chunks_hash(const void *bytes, size_t len);
/* The sum of the chunks in `bytes`, the first of which has the number `piece`. */
uint64_t chunks_sum_from(size_t piece, const uint8_t *bytes, size_t len);
/* The sum of those chunks of a value of `len` bytes that have bytes from `from` up to, but not including, `to`. */
uint64_t chunks_sum(const uint8_t *value, size_t len, size_t from, size_t to);
/* For reading name and value incrementally: the sum of the chunks that end between `from` and `to`, which are offsets
 * into name and value concatenated. */
uint64_t chunks_sum_between(const struct key_view *view, size_t from, size_t to);
/* As chunks_sum, but counts as work of the store, and may pause. */
uint64_t chunks_sum_changing(struct store *store, const uint8_t *value, size_t len, size_t from, size_t to);

#endif
