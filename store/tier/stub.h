/* Inside store/: the block of a key whose value is in the scratch file. It has the key's name, type, revision and
 * deadline, and KEY_COLD in its subtype (store/keyspace/key.h). In place of the value it has:
 *
 *   place         8 bytes: the value's length in the low 21 bits, and its offset in the file above them
 *   hash          8 bytes: XXH3 of name and value. Verifies each read, and is the digest of a short string
 *   sum           8 bytes, only for collections and long strings: their sum in the digest (digest/digest.h)
 *   plain length  4 bytes, only for compressed strings
 *
 * So digests and sizes need no I/O. Pure functions. */
#ifndef LOCKSTEP_STORE_TIER_STUB_H
#define LOCKSTEP_STORE_TIER_STUB_H

#include "store/keyspace/key.h"

#define STUB_BYTES_MAX 28u
/* About what a stub has in place of its value, with its longer header. */
#define STUB_COST_BYTES 20u
#define STUB_VALUE_BYTES_MAX (1u << 20)
#define STUB_NAME_BYTES_MAX 1024u

struct stub {
    uint64_t offset, hash, sum;
    uint32_t len, plain_len;
};

struct stub stub_of(const struct key *key);
/* Writes what the stub of `key` has in place of the value, and returns its length. */
size_t stub_encode(uint8_t to[STUB_BYTES_MAX], const struct key *key, uint64_t offset);
/* The value was copied to `offset`. */
void stub_move(struct key *key, uint64_t offset);

/* True if the value's type and size allow a stub. Values with deadlines of their own, and trees, stay in memory. */
bool stub_is_possible(const struct key *key);
uint64_t stub_saving_slow(const struct key *key);

#define STUB_SHAPE_MASK (KEY_LONG_NAME | 3u << KEY_VALUE_WIDTH_SHIFT)
/* A quick test. False: the key is no stub, and its value is too short for one. */
static inline bool stub_is_concerned(const struct key *key)
{
    return (key->info & STUB_SHAPE_MASK) != 0;
}

/* What a key, cold or not, adds to store_spillable_memory: the memory that its stub saves, if the value has 256 bytes
 * or more. */
static inline uint64_t stub_saving(const struct key *key)
{
    if (!stub_is_concerned(key)) {
        return 0;
    }
    const unsigned shape = key->info & STUB_SHAPE_MASK;
    const unsigned last_type = key_has_deadline(key) ? KEYSPACE_ZSET : KEYSPACE_HASH;
    if (shape != 1u << KEY_VALUE_WIDTH_SHIFT || (key->info & KEY_TYPE_MASK) > last_type) {
        return stub_saving_slow(key);
    }
    uint16_t len;
    memcpy(&len, key->rest + 1, sizeof len);
    return len - STUB_COST_BYTES;
}

/* The memory that a stub saves for a *small* value, which is one that stub_saving leaves out. */
static inline uint64_t stub_small_saving(size_t len)
{
    return len > STUB_BYTES_MAX && len <= UINT8_MAX ? len - STUB_COST_BYTES : 0;
}

#endif
