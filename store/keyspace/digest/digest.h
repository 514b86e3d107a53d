/* Inside store/: digests of the dataset. A key's digest depends only on its name, type, value, deadline and revision,
 * not on its address. The digest of the dataset is made of the sum over all keys, settings, prefixes and scripts, so it
 * depends on no order. */
#ifndef LOCKSTEP_STORE_KEYSPACE_DIGEST_DIGEST_H
#define LOCKSTEP_STORE_KEYSPACE_DIGEST_DIGEST_H

#include "store/keyspace/key.h"
#include "store/prefixes.h"
#include "store/script/texts.h"
#include "store/settings.h"

/* Returns a key's digest. For a string, this takes time in proportion to the value. */
uint64_t digest_key(const struct key *key);
/* As digest_key, for a key that a command changes: counts as work, and may pause (store/keyspace/pause.h). */
uint64_t digest_key_changing(struct store *store, const struct key *key);
/* As digest_key, for a string whose XXH3 of name and value, concatenated, is already known. */
uint64_t digest_key_hashed(const struct key *key, uint64_t payload_hash);
/* As digest_key, if the sum over a collection's elements (store/value/tree/sum.h) or a long string's chunks (chunks.h)
 * is already known. */
uint64_t digest_key_summed(const struct key *key, uint64_t sum);
/* Returns the checksum of a key for its slot (store/slots.h): a digest without the revision, which is the same however
 * a long string was written. `digest` is what one of the functions above returns now. Pauses if `store` is not NULL. */
uint64_t digest_checksum(struct store *store, const struct key *key, uint64_t digest);
/* Returns what a collection's elements, whose sum is `sum`, add to digest_checksum. */
uint64_t digest_sum(struct iovec name, uint64_t sum);
uint64_t digest_setting(const struct store_setting *setting);
uint64_t digest_prefix(const struct store_prefix *row);
uint64_t digest_script(const struct script_text *text);
/* Returns the digest of the dataset. `digests` is the sum over all keys, settings, prefixes and scripts. */
uint64_t digest_dataset(uint64_t digests, uint64_t n_keys, uint64_t revision, uint64_t time_ms);

#endif
