/* Inside store/: the block of a key whose value is in the scratch file. It has the key's name, type, revision and
 * deadline, and KEY_COLD in its subtype (store/keyspace/key.h). In place of the value, a *narrow* stub has:
 *
 *   place         8 bytes: the value's length in the low 21 bits, and its offset in the file above them
 *   hash          8 bytes: XXH3 of name and value. Verifies each read, and is the digest of a short string
 *   sum           8 bytes, only for collections and long strings: their sum in the digest (digest/digest.h)
 *   plain length  4 bytes, only for compressed strings
 *
 * A large collection, a hash with deadlines of fields, and a value in several *extents* of the file have a *wide* stub:
 * a place of 0, a `struct stub`, and the extents. So digests, sizes and deadlines need no I/O. Pure functions. */
#ifndef LOCKSTEP_STORE_TIER_STUB_H
#define LOCKSTEP_STORE_TIER_STUB_H

#include "store/keyspace/key.h"

/* The longest values that count as spillable. One of up to twice that is *oversized*: it is spilled only if memory
 * overflows, so a short write can't make the node hold more than was admitted. */
#define STUB_STRING_BYTES_MAX (16u << 20)
#define STUB_COLLECTION_BYTES_MAX (1u << 20)
#define STUB_NAME_BYTES_MAX 1024u
#define STUB_EXTENT_BYTES_MAX (1u << 20)
#define STUB_EXTENTS_MAX (2 * STUB_STRING_BYTES_MAX / STUB_EXTENT_BYTES_MAX)
/* About the bytes that a stub takes in place of its value, with its longer header: narrow, and wide with one extent. */
#define STUB_COST_BYTES 20u
#define STUB_WIDE_COST_BYTES 96u
/* A tree and its flat form together take at most about this many times the flat form's bytes. */
#define STUB_TREE_TIMES 3u

/* A part of a value that lies in one segment. The hash is that of its bytes, or the `hash` of a narrow stub. */
struct stub_extent {
    uint64_t offset, hash;
    uint32_t len;
};

struct stub {
    uint64_t offset; /* the file offset of the first extent */
    uint64_t hash;   /* for a collection with a wide stub, the hash of the first extent */
    uint64_t sum;
    uint64_t due_ms, emptied_ms; /* when the first field expires, and when none is left; or KEYSPACE_NO_DEADLINE */
    uint32_t len, plain_len;
    uint32_t n_elements, derived_bytes; /* set only for a large collection, which is stored flat (value/flat.h) */
    uint32_t n_extents;
    uint32_t is_wide;
};
#define STUB_BYTES_MAX (sizeof(uint64_t) + sizeof(struct stub) + 2 * sizeof(uint64_t) * STUB_EXTENTS_MAX)

struct stub stub_of(const struct key *key);
struct stub_extent stub_extent_at(const struct key *key, unsigned i);
/* Writes what the stub of `key` has in place of the value, and returns its length. */
size_t stub_encode(uint8_t to[STUB_BYTES_MAX], const struct key *key, const struct stub_extent *extents, unsigned n);
/* As stub_encode, for a string that consists of one extent of a wide stub, so that the extent can be read alone. */
size_t stub_encode_extent(uint8_t to[STUB_BYTES_MAX], struct stub_extent extent);
/* Records that extent `i` was copied to `offset`. */
void stub_move(struct key *key, unsigned i, uint64_t offset);

/* True if the value's type and size allow a stub. */
bool stub_is_possible(const struct key *key);
/* True if the key, cold or not, needs a wide stub. Below LEVEL_WIDE_STUBS, some replicas can't spill it. */
bool stub_is_wide(const struct key *key);
/* The bytes that the key's value has in the scratch file, or would have. */
size_t stub_value_bytes(const struct key *key);
uint64_t stub_saving_slow(const struct key *key);

#define STUB_SHAPE_MASK (KEY_LONG_NAME | 3u << KEY_VALUE_WIDTH_SHIFT)
/* A quick test: true if the key may be a stub, or the value in its block may be long enough for one. */
static inline bool stub_is_concerned(const struct key *key)
{
    return (key->info & STUB_SHAPE_MASK) != 0;
}

/* A quick test: true if the key is not a stub, and has a value of 256 bytes to 64 KiB that suits a narrow stub. */
static inline bool stub_is_common(const struct key *key)
{
    const unsigned last_type = key_has_deadline(key) ? KEYSPACE_ZSET : KEYSPACE_HASH;

    return (key->info & STUB_SHAPE_MASK) == 1u << KEY_VALUE_WIDTH_SHIFT && (key->info & KEY_TYPE_MASK) <= last_type;
}

static inline uint64_t stub_common_saving(const struct key *key)
{
    uint16_t len;

    memcpy(&len, key->rest + 1, sizeof len);
    return len - STUB_COST_BYTES;
}

/* Returns the stub_saving of a large collection of this type with a short name, whose flat form has `len` bytes. */
static inline uint64_t stub_tree_saving(unsigned type, uint64_t len)
{
    const bool may_spill = type <= KEYSPACE_HASH || type == KEYSPACE_JSON;

    return may_spill && len > UINT8_MAX && len <= STUB_COLLECTION_BYTES_MAX ? len - STUB_WIDE_COST_BYTES : 0;
}

/* What a key, cold or not, adds to store_spillable_memory: the memory that its stub saves, unless the value has fewer
 * than 256 bytes, or is oversized. */
static inline uint64_t stub_saving(const struct key *key)
{
    return stub_is_common(key)                                      ? stub_common_saving(key)
           : stub_is_concerned(key) || (key->info & KEY_LARGE) != 0 ? stub_saving_slow(key)
                                                                    : 0;
}

/* The memory that a stub saves for a small or oversized value, which stub_saving leaves out. */
uint64_t stub_extra_saving(const struct key *key);

#endif
