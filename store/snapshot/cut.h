/* Inside store/: makes a snapshot a consistent cut, which is the state at one revision, while keys change. Owns the old
 * values that writes have replaced. Knows nothing of the stream's header, trailer or steps.
 *
 * The walk visits the keys in the order of the table. A key belongs to the cut if its revision is not above the cut's.
 * The walk emits only those keys. Before a write changes or deletes such a key that the walk has not reached, it saves
 * the old value:
 *
 * - Small keys are copied, encoded for the stream, into a queue of chunks.
 * - Blocks above MEMORY_SMALL_MAX are not copied. When the keyspace releases such a block, the cut takes it over. A
 *   change in place is done by copy-on-write. When the walk reaches a large key, it puts the key into a list, to be
 *   emitted later, and continues.
 * - A huge string changes in place, and only the overwritten pages are copied (shared_string.h).
 * - Large collections are trees. The cut becomes a further owner of the tree, which later writes then copy where they
 *   change it (store/value/tree/node.h).
 * - FLUSHALL hands the whole table and its memory to the cut.
 *
 * A key that changes and keeps its revision is excluded from the cut by its name, once its old value is saved.
 *
 * If the saved bytes pass the limit, the cut fails, and writes go on. */
#ifndef LOCKSTEP_STORE_SNAPSHOT_CUT_H
#define LOCKSTEP_STORE_SNAPSHOT_CUT_H

#include "store/keyspace/databases/database.h"
#include "store/keyspace/memory.h"

#define CUT_CHUNK_BYTES ((size_t)64 * 1024)

struct cut_chunk {
    struct cut_chunk *next;
    size_t begin, end; /* of what is to be emitted */
    uint8_t data[CUT_CHUNK_BYTES - 3 * sizeof(size_t)];
};

/* A block above MEMORY_SMALL_MAX, or a large collection. */
struct cut_large {
    struct cut_large *next;
    struct key *key;
    size_t bytes;
    unsigned database;            /* at the cut */
    bool owned;                   /* no longer part of the keyspace */
    struct large *tree;           /* of a collection, with the cut as an owner; `key` is a copy behind this struct */
    struct shared_string *string; /* after cut_share; `key` is its head */
};

/* The walk goes through the tables in the order of their ids. A position is the id of a table, above a cursor in it. */
#define CUT_POSITION_END (TABLE_CURSOR_END * DATABASES_ALL)

struct cut {
    uint64_t revision; /* what belongs to the cut has this or an earlier one */
    uint64_t front;    /* positions below have been walked */
    struct store *store;
    struct memory *memory; /* where blocks lie: the store's, or what was detached */
    struct table detached_tables[DATABASES_ALL];
    bool detached;
    uint8_t databases[DATABASES_ALL]; /* by the id of their tables: the numbers at the cut */
    bool failed;
    struct cut_chunk *chunks, *chunks_last;
    struct cut_chunk *spare;
    struct cut_large *saved, *saved_last; /* by writes: owned */
    struct cut_large *walked;             /* by the walk or cut_share: owned once a write has destroyed them */
    struct cut_excluded **excluded;       /* a hash table by revision; NULL: no key is */
    size_t side_bytes;                    /* of chunks, of blocks in `saved`, and of `excluded` */
    size_t excluded_bytes;                /* the part of side_bytes that is never emitted */
    size_t side_bytes_max;
    uint64_t logical_bytes, mapped_bytes; /* store_memory and memory_mapped at the cut */
    /* By database: keys emitted or in chunks so far, and the sum of their digests. */
    uint64_t n_keys[DATABASES_ALL], digests[DATABASES_ALL];
};

/* Of the store as it is now. */
void cut_init(struct cut *cut, struct store *store, size_t side_bytes_max);
/* Gives the store's memory what is to be given back to the system. */
void cut_fini(struct cut *cut);
/* If the data has shrunk since the cut, and more than `bytes_max` of that are still mapped, the cut fails and frees
 * them at once. Returns these bytes, or 0. */
uint64_t cut_limit_deleted(struct cut *cut, uint64_t bytes_max);

/* A write is about to change or remove a key: copies it if that is called for. `digest` is digest_key's. */
void cut_save(struct cut *cut, const struct key *key, uint64_t digest);
/* The key, of the selected database, has changed after cut_save, but kept its revision. */
void cut_exclude(struct cut *cut, const struct key *key);
/* Is this key, which the walk has not passed, as it was at the cut? */
bool cut_has(const struct cut *cut, uint32_t table_id, const struct key *key);
/* Must this block stay as it is, and be handed over when the keyspace is done with it? */
bool cut_keeps(const struct cut *cut, const struct key *key);
/* Lets a huge string of which cut_keeps is true change in place. The caller gives it a new revision at once. */
void cut_share(struct cut *cut, struct key *key);
/* NULL: the block is not shared, or `cut` is NULL. Valid until the next pause. */
struct shared_string *cut_shared(const struct cut *cut, const struct key *key);
/* Does the cut point to this block of the keyspace, so that it must not move? */
bool cut_pins(const struct cut *cut, const struct key *key);
/* Takes a block of which cut_keeps was true. False: it gave up, the block is still the caller's. */
bool cut_take_block(struct cut *cut, struct key *key, size_t bytes);
/* Takes the tables of all databases with everything in the store's memory, unless it has done so already: then false.
 */
bool cut_take_content(struct cut *cut);

/* The table of this id as it belongs to the cut; without segments if there is none. */
const struct table *cut_table(const struct cut *cut, uint32_t id);
/* For the walk: the key is met, and is large, or a large collection. */
void cut_remember(struct cut *cut, struct key *key, size_t bytes, unsigned database);
/* A key of the database has been emitted, or copied for that. */
void cut_count(struct cut *cut, unsigned database, uint64_t digest);
/* The next large block to be emitted, NULL if there is none; it stays in its list until cut_drop. */
struct cut_large *cut_next_large(const struct cut *cut);
void cut_drop(struct cut *cut, struct cut_large *large);
/* The first chunk has been emitted. */
void cut_drop_chunk(struct cut *cut);

#endif
