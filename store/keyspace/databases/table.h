/* Inside store/: finds keys by the hash of their name, and walks them in the order of that hash. Owns the slots, not
 * the keys. Knows nothing of values, deadlines or revisions.
 *
 * Linear hashing over segments: as keys are added, the table splits one segment at a time, in turn. So no step touches
 * more than a few hundred keys. A client can choose names that all go into one segment, which then grows as large as
 * they need. A segment is an open-addressing array that grows by a few per cent at a time, so the table stays more than
 * 85 % full. A slot is a pointer with 16 bits of the hash in its unused upper bits. A lookup reads a key only if these
 * bits match.
 *
 * The hash with its bits reversed is the key's *point*. Segment i of depth d holds the keys whose hash has the same low
 * d bits as i. So their points begin with these bits, reversed. Within a segment, slots are in the order of the next 16
 * bits. So the order of points does not depend on how often segments were split or merged. Scan cursors are points, and
 * so is the position of a snapshot's walk. */
#ifndef LOCKSTEP_STORE_KEYSPACE_DATABASES_TABLE_H
#define LOCKSTEP_STORE_KEYSPACE_DATABASES_TABLE_H

#include "store/keyspace/key.h"
#include "store/keyspace/memory.h"

struct segment {
    uint64_t *slots; /* preceded by 8 bytes for table_slots_moved: the table's id and the segment's index */
    uint32_t n, capacity;
};

struct table {
    struct memory *memory; /* borrowed */
    uint64_t seed;
    uint32_t id; /* distinguishes the tables that share one allocator */
    struct segment **chunks;
    uint32_t n_chunks, chunks_capacity;
    uint32_t n_segments;
    unsigned depth; /* n_segments is in [2^depth, 2^(depth + 1)) */
    uint64_t n_keys;
    size_t slot_bytes;
};

void table_init(struct table *table, struct memory *memory, uint64_t seed, uint32_t id);
/* Make an empty table as large as `n_keys` will need, so that it need not grow under them. */
void table_reserve(struct table *table, uint64_t n_keys);
/* Grow any table by one step towards `n_keys`, moving `*moved` keys. Returns false if the table is large enough. */
bool table_enlarge(struct table *table, uint64_t n_keys, uint32_t *moved);
/* The slots are not freed one by one, but with their allocator (memory_discard). */
void table_fini(struct table *table);

uint64_t table_hash(const struct table *table, const void *name, size_t len);
struct key *table_find(const struct table *table, uint64_t hash, const void *name, size_t len);
/* Prefetches what table_find will read for up to TABLE_PREFETCH_MAX hashes: their slots, and the first
 * TABLE_PREFETCH_BYTES of their keys' blocks. */
#define TABLE_PREFETCH_MAX 32u
#define TABLE_PREFETCH_BYTES 192u
void table_prefetch(const struct table *table, const uint64_t *hashes, unsigned n);
/* Returns the address of the key that most likely has this hash, without reading its block, or 0 if none has. */
uintptr_t table_likely_block(const struct table *table, uint64_t hash);
/* Prefetch only the slots of these hashes, for table_insert or table_remove. */
void table_prefetch_slots(const struct table *table, const uint64_t *hashes, unsigned n);
/* Add a key that is not there. */
void table_insert(struct table *table, uint64_t hash, struct key *key);
/* Replace `old`, which is in the table, by `key`, which has the same name. */
void table_replace(struct table *table, uint64_t hash, const struct key *old, struct key *key);
void table_remove(struct table *table, uint64_t hash, const struct key *key);
/* True if this block is in the table. Dereferences no key. */
bool table_contains(const struct table *table, uint64_t hash, const struct key *key);

/* Returns the table that the block of slots belongs to. */
uint32_t table_id_of_slots(const void *block);
/* Reports that the block of a segment's slots was moved to `block`. */
void table_slots_moved(struct table *table, void *block);

/* Visits the keys of at least one point from `cursor` on, unless its segment has none left. Returns the next cursor, or
 * 0 at the end. */
uint64_t table_scan(const struct table *table, uint64_t cursor, void (*each)(void *ctx, struct key *key), void *ctx);
/* table_cursor returns the cursor at which a key with this hash is visited. It is below TABLE_CURSOR_END. */
#define TABLE_CURSOR_END (UINT64_C(1) << 48)
uint64_t table_cursor(uint64_t hash);
/* Visit keys in the order of their cursors, from `cursor` on, at most to the end of its segment. After `each` has
 * returned false, only the other keys of the same point are visited. Returns the next cursor, TABLE_CURSOR_END at the
 * end. Keys that stay in the table are visited exactly once, however the table grows and shrinks between the calls. */
uint64_t table_walk(const struct table *table, uint64_t cursor, bool (*each)(void *ctx, struct key *key), void *ctx);
/* Returns the key in a slot chosen by `random`, or NULL if that slot is empty. */
struct key *table_pick(const struct table *table, uint64_t random);
size_t table_bytes(const struct table *table);

#endif
