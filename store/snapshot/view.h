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
 *   change it (store/value/tree/node.h). It gives up each part as it emits it.
 * - Cold values stay in the scratch file. Writes and the walk both queue their stubs (store/tier/read_ahead.h).
 * - FLUSHALL hands the whole table and its memory to the view.
 *
 * A key that changes and keeps its revision is excluded from the view by its name, once its old value is saved.
 *
 * If the saved bytes pass the limit, the view fails, and writes go on. */
#ifndef LOCKSTEP_STORE_SNAPSHOT_VIEW_H
#define LOCKSTEP_STORE_SNAPSHOT_VIEW_H

#include "store/keyspace/databases/database.h"
#include "store/keyspace/memory.h"
#include "store/tier/read_ahead.h"
#include "store/value/tree/drain.h"

#define VIEW_CHUNK_BYTES ((size_t)64 * 1024)

struct view_chunk {
    struct view_chunk *next;
    size_t begin, end; /* the range of `data` that is yet to be emitted */
    uint8_t data[VIEW_CHUNK_BYTES - 3 * sizeof(size_t)];
};

/* A block above MEMORY_SMALL_MAX, or a large collection. */
struct view_large {
    struct view_large *next;
    struct key *key;
    size_t bytes;
    unsigned database;            /* the database's number when the snapshot began */
    bool owned;                   /* no longer part of the keyspace */
    struct large *tree;           /* co-owned until view_open_tree; `key` is then a copy after this struct */
    uint64_t n_flat, flat_sum;    /* the number and the sum of the elements, if `key` is a collection's flat form */
    struct shared_string *string; /* set by view_share; `key` is then the string's head */
};

/* The walk goes through the tables in the order of their ids. A position is the id of a table, above a cursor in it. */
#define VIEW_POSITION_END (TABLE_CURSOR_END * DATABASES_ALL)

struct snapshot_view {
    uint64_t revision; /* what belongs to the view has this or an earlier one */
    uint64_t front;    /* positions below have been walked */
    struct store *store;
    struct memory *memory; /* where blocks lie: the store's, or what was detached */
    struct table detached_tables[DATABASES_ALL];
    bool detached;
    uint8_t databases[DATABASES_ALL]; /* by table id: the database numbers when the snapshot began */
    bool failed;
    struct view_chunk *chunks, *chunks_last;
    struct view_chunk *spare;
    struct view_large *saved, *saved_last; /* queued by writes; the view owns them */
    struct view_large *walked;             /* queued by the walk or view_share; owned after a write replaces them */
    struct drain drain;                    /* the rest of the collection that is being emitted */
    struct read_ahead cold;
    struct view_excluded **excluded; /* a hash table by revision; NULL if no key is excluded */
    size_t n_excluded, n_excluded_buckets;
    size_t side_bytes;     /* the size of the chunks, of the blocks in `saved`, and of `excluded` */
    size_t excluded_bytes; /* the part of side_bytes that is never emitted */
    size_t side_bytes_max;
    uint64_t overhead_bytes;              /* store_footprint.overhead_bytes at the start */
    uint64_t logical_bytes, mapped_bytes; /* at the start: the resident part of store_memory, and memory_mapped */
    /* By database: keys emitted or in chunks so far, and the sum of their digests. */
    uint64_t n_keys[DATABASES_ALL], digests[DATABASES_ALL];
};

/* Starts a view of the store's current state. */
void view_init(struct snapshot_view *cut, struct store *store, size_t side_bytes_max);
/* Hands what the view has kept to the store's allocator, which returns it to the system. */
void view_fini(struct snapshot_view *cut);
/* Fails the snapshot, and frees what it keeps at once. Call it between two commands. */
void view_give_up(struct snapshot_view *cut);
/* Returns by how much the data in memory is smaller than at the start. */
uint64_t view_shrinkage(const struct snapshot_view *cut);
/* If the dataset has shrunk since the snapshot began, and more than `bytes_max` of the deleted data are still mapped,
 * fails the snapshot and frees them at once. Returns their size, or 0. */
uint64_t view_limit_deleted(struct snapshot_view *cut, uint64_t bytes_max);

/* Call before a write changes or removes a key: copies the key if the snapshot needs it. `digest` is digest_key's. */
void view_save(struct snapshot_view *cut, const struct key *key, uint64_t digest);
/* Excludes a key of the selected database that has changed after view_save, but kept its revision. */
void view_exclude(struct snapshot_view *cut, const struct key *key);
/* Call before a write loads a cold tree. The snapshot gets the stub, since it would keep a shared tree in memory. */
void view_save_early(struct snapshot_view *cut, const struct key *stub);
/* True if this key, which the walk has not passed yet, is unchanged since the snapshot began. */
bool view_has(const struct snapshot_view *cut, uint32_t table_id, const struct key *key);
/* True if this block must not be modified, and must go to view_take_block instead of being freed. */
bool view_keeps(const struct snapshot_view *cut, const struct key *key);
/* Lets a huge string of which view_keeps is true change in place. The caller gives it a new revision at once. */
void view_share(struct snapshot_view *cut, struct key *key);
/* Returns a block's state from view_share, valid until the next pause; NULL if it has none, or if `cut` is NULL. */
struct shared_string *view_shared(const struct snapshot_view *cut, const struct key *key);
/* True if the view points to this block of the keyspace, so that it must not move. */
bool view_pins(const struct snapshot_view *cut, const struct key *key);
/* Takes a block of which view_keeps was true. If the snapshot has failed, returns false, and the caller keeps it. */
bool view_take_block(struct snapshot_view *cut, struct key *key, size_t bytes);
/* Takes the tables of all databases and all of the store's memory, for a flush. Returns false if it did so before. */
bool view_take_dataset(struct snapshot_view *cut);

/* Returns the view's table with this id. If there is none, the result has no segments. */
const struct table *view_table(const struct snapshot_view *cut, uint32_t id);
/* Queues a large key or collection that the walk has reached, to be emitted later. */
void view_remember(struct snapshot_view *cut, struct key *key, size_t bytes, unsigned database);
/* As view_remember, for the value of a cold key, which is copied again. */
void view_remember_copy(struct snapshot_view *cut, struct tier_fetch *fetch, unsigned database);
/* Counts a key of the database that has been emitted, or copied to be emitted. */
void view_count(struct snapshot_view *cut, unsigned database, uint64_t digest);
/* Returns the next large block to be emitted, or NULL if there is none. It stays in its list until view_drop. */
struct view_large *view_next_large(const struct snapshot_view *cut);
void view_drop(struct snapshot_view *cut, struct view_large *large);
/* Moves the elements of a large collection to `drain`, and gives up its indexes. Returns the number of elements. */
uint64_t view_open_tree(struct snapshot_view *cut, struct view_large *large);
/* Returns the `nodes` for the functions of `drain`. */
struct nodes *view_nodes(const struct snapshot_view *cut);
/* Drops the first chunk, after it has been emitted. */
void view_drop_chunk(struct snapshot_view *cut);

#endif
