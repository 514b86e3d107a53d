/* Inside store/: a snapshot's *view*: the state at one revision, preserved while keys change. Owns the old
 * values that writes have replaced. Knows nothing of the stream's header, trailer or steps.
 *
 * The walk visits the keys in the order of the table. A key is in the view if its revision is not above the view's.
 * The walk emits only those keys. Before a write changes or deletes such a key that the walk has not reached, it saves
 * the old value:
 *
 * - Small keys are copied, encoded for the stream, into a queue of chunks.
 * - Blocks above MEMORY_SMALL_MAX are not copied. When the keyspace releases such a block, the view takes it over. A
 *   change in place is done by copy-on-write. When the walk reaches a large key, it puts the key into a list, to be
 *   emitted later, and continues.
 * - A huge string changes in place, and only the overwritten pages are copied (shared_string.h).
 * - Large collections are trees. The view becomes a further owner of the tree, which later writes then copy where they
 *   change it (store/value/tree/node.h).
 * - FLUSHALL hands the whole table and its memory to the view.
 *
 * A key that changes and keeps its revision is excluded from the view by its name, once its old value is saved.
 *
 * If the saved bytes pass the limit, the view fails, and writes go on. */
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
    unsigned database;            /* its number when the snapshot began */
    bool owned;                   /* no longer part of the keyspace */
    struct large *tree;           /* a collection's tree, co-owned by the view; `key` is a copy after this struct */
    struct shared_string *string; /* after cut_share; `key` is its head */
};

/* The walk goes through the tables in the order of their ids. A position is the id of a table, above a cursor in it. */
#define CUT_POSITION_END (TABLE_CURSOR_END * DATABASES_ALL)

struct cut {
    uint64_t revision; /* what belongs to the view has this or an earlier one */
    uint64_t front;    /* positions below have been walked */
    struct store *store;
    struct memory *memory; /* where blocks lie: the store's, or what was detached */
    struct table detached_tables[DATABASES_ALL];
    bool detached;
    uint8_t databases[DATABASES_ALL]; /* by table id: the database numbers when the snapshot began */
    bool failed;
    struct cut_chunk *chunks, *chunks_last;
    struct cut_chunk *spare;
    struct cut_large *saved, *saved_last; /* by writes: owned */
    struct cut_large *walked;             /* by the walk or cut_share: owned once a write has destroyed them */
    struct cut_excluded **excluded;       /* a hash table by revision; NULL: no key is */
    size_t side_bytes;                    /* of chunks, of blocks in `saved`, and of `excluded` */
    size_t excluded_bytes;                /* the part of side_bytes that is never emitted */
    size_t side_bytes_max;
    uint64_t logical_bytes, mapped_bytes; /* store_memory and memory_mapped at the view */
    /* By database: keys emitted or in chunks so far, and the sum of their digests. */
    uint64_t n_keys[DATABASES_ALL], digests[DATABASES_ALL];
};

/* Start a view of the store's current state. */
void cut_init(struct cut *cut, struct store *store, size_t side_bytes_max);
/* Hands what the view has kept to the store's allocator, which returns it to the system. */
void cut_fini(struct cut *cut);
/* If the dataset has shrunk since the snapshot began, and more than `bytes_max` of the deleted data are still mapped,
 * fail the snapshot and free them at once. Returns these bytes, or 0. */
uint64_t cut_limit_deleted(struct cut *cut, uint64_t bytes_max);

/* Call before a write changes or removes a key: copies the key if the snapshot needs it. `digest` is digest_key's. */
void cut_save(struct cut *cut, const struct key *key, uint64_t digest);
/* Exclude a key of the selected database that has changed after cut_save, but kept its revision. */
void cut_exclude(struct cut *cut, const struct key *key);
/* True if this key, which the walk has not passed yet, is unchanged since the snapshot began. */
bool cut_has(const struct cut *cut, uint32_t table_id, const struct key *key);
/* True if this block must not be modified, and must go to cut_take_block instead of being freed. */
bool cut_keeps(const struct cut *cut, const struct key *key);
/* Lets a huge string of which cut_keeps is true change in place. The caller gives it a new revision at once. */
void cut_share(struct cut *cut, struct key *key);
/* The copy-on-write state of a block after cut_share; NULL if none, or if `cut` is NULL. Valid until the next pause. */
struct shared_string *cut_shared(const struct cut *cut, const struct key *key);
/* True if the view points to this block of the keyspace, so that it must not move. */
bool cut_pins(const struct cut *cut, const struct key *key);
/* Takes a block of which cut_keeps was true. False: the snapshot has failed, and the block is still the caller's. */
bool cut_take_block(struct cut *cut, struct key *key, size_t bytes);
/* For a flush: take the tables of all databases and all of the store's memory. False if they were taken before. */
bool cut_take_content(struct cut *cut);

/* The table of this id as it belongs to the view; without segments if there is none. */
const struct table *cut_table(const struct cut *cut, uint32_t id);
/* Queue a large key or collection that the walk has reached, to be emitted later. */
void cut_remember(struct cut *cut, struct key *key, size_t bytes, unsigned database);
/* Count a key of the database that has been emitted, or copied to be emitted. */
void cut_count(struct cut *cut, unsigned database, uint64_t digest);
/* The next large block to be emitted, NULL if there is none; it stays in its list until cut_drop. */
struct cut_large *cut_next_large(const struct cut *cut);
void cut_drop(struct cut *cut, struct cut_large *large);
/* Drop the first chunk, after it has been emitted. */
void cut_drop_chunk(struct cut *cut);

#endif
