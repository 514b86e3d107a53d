/* Inside store/search/: one index of one replica. Keys have local ids, which no reply depends on. Owns a memory of its
 * own, so that it can be discarded at once, and holds no pointer to a key. Never pauses. Ends the process when memory
 * is exhausted. */
#ifndef LOCKSTEP_STORE_SEARCH_INDEX_INDEX_H
#define LOCKSTEP_STORE_SEARCH_INDEX_INDEX_H

#include "store/search/graph/graph.h"
#include "store/search/index/draft.h"
#include "store/search/index/id_set.h"
#include "store/search/index/postings.h"
#include "store/search/text/texts.h"

/*   UNBUILT --> BUILDING --> READY
 *    ^   ^         | out of memory  | corrupt
 *    |   +---- DISCARDED            |
 *    +------------------------------+
 */
enum search_state {
    SEARCH_UNBUILT,  /* empty, and ignores changes */
    SEARCH_BUILDING, /* has all keys before the cursor, and all that have changed since the backfill began */
    SEARCH_READY,
    SEARCH_DISCARDED /* as SEARCH_UNBUILT, until enough memory is free */
};

/* The contents of an index. A zeroed struct is empty. */
struct search_index_data {
    struct nodes nodes;
    struct tree names;     /* postings of key names */
    struct tree terms;     /* postings of terms, except words */
    struct tree deadlines; /* postings of the records' due times */
    struct texts texts;
    struct graph graphs[SEARCH_FIELDS_MAX]; /* by field; only HNSW fields have one */
    struct id_set live;                     /* the ids of documents */
    /* The next arrays are indexed by id. Free and deleted ids have a NULL record, and no vectors. */
    struct search_record **records;
    struct iovec *vectors[SEARCH_FIELDS_MAX]; /* by field; only VECTOR fields have an array */
    uint16_t *slots;                          /* a cache for hidden.h: the slot of the key plus 1, or 0 */
    uint32_t *free_ids;
    uint32_t n_ids, n_free, capacity;
    /* The range of one record's terms whose postings search_index_strip has removed. It is empty if there are none. */
    uint32_t stripped_id, stripped_from, stripped_to;
    uint64_t n_documents, n_failed;
    uint64_t charged_bytes; /* the sum of search_index_charge */
};

/* What has happened to an index since search_index_watch. */
struct search_watch {
    struct id_set changed;
    uint32_t n_changes;
    bool is_cleared;
    /* The callback of search_index_announce. The watcher may set it at any time. */
    void (*will_change)(struct search_watch *watch, uint32_t id, const struct key *key);
    struct search_watch *next; /* private */
};

/* The bytes that an index is charged for its first `n_fields` fields. */
struct search_size {
    uint64_t bytes;
    unsigned n_fields;
};

/* For search_growth: what a write may add to an index. */
struct search_rates {
    uint64_t per_key, per_byte;
    bool may_reveal; /* a write may bring values into the index that its key holds already */
};
struct search_rates search_rates_of(const struct search_definition *definition);

struct search_index {
    struct search_definition definition;
    struct search_rates rates;
    struct analyzer analyzer;
    struct search_draft draft;
    struct search_index_data content;
    enum search_state state;
    uint64_t cursor;                      /* the key table position of the backfill, later of the verification */
    uint64_t needed_bytes, keys_bytes;    /* the sizes of the index (estimated) and of database 0 when discarded */
    int64_t excess_bytes;                 /* what writes have added while the store was above its limit */
    uint64_t checked_bytes, lacked_bytes; /* the real memory at the last check, and when it was too much */
    struct search_size before;            /* during the rebuild after FT.ALTER, the size of the last ready index */
    uint64_t written_work;                /* the work of the updates by writes since search_follow_expiry */
    uint64_t n_updates;                   /* updates since a long query last ran a slice */
    uint64_t verified_id, verified_rank, verified_word;
    bool is_new;        /* a command has created the index, and it has never been ready */
    unsigned n_readers; /* queries that are paused, and may point into postings */
    struct search_watch *watches;
    struct search_error last_failure;
    char last_failed_key[65];
};

/* Creates an index from a stored definition. Returns NULL if the definition is not valid. */
struct search_index *search_index_new(struct iovec stored, uint64_t secret_seed, struct search_error *error);
/* Resets the index to SEARCH_UNBUILT. Its memory passes to `heir`, which frees it incrementally. */
void search_index_clear(struct search_index *index, struct memory *heir);
void search_index_free(struct search_index *index, struct memory *heir);

static inline struct iovec search_index_name(const struct search_index *index)
{
    return index->definition.about.argv[1];
}

/* Updates the index for a key that it covers, as of `time_ms`. `key` is NULL if it was removed. `name` may point into
 * the record. Returns the work, in the units of keyspace_should_continue. */
uint64_t search_index_update(struct search_index *index, struct iovec name, const struct key *key, uint64_t time_ms);
/* Does part of search_index_update in advance, if a large record loses terms. The update must follow before a query or
 * verification. Returns the work done, or 0 when it is time to call the update. */
uint64_t search_index_strip(struct search_index *index, struct iovec name, const struct key *key, uint64_t time_ms);
/* Removes postings of deleted documents, for about `work` units. The index must have no readers. */
void search_index_sweep(struct search_index *index, uint64_t work);
/* Borrows the watch until search_index_unwatch. */
void search_index_watch(struct search_index *index, struct search_watch *watch);
void search_index_unwatch(struct search_index *index, struct search_watch *watch);
/* Notifies the watchers that this key, or its record, is about to change. If `key` is NULL, they must look it up. */
void search_index_announce(struct search_index *index, struct iovec name, const struct key *key);
/* Finds the document id of a key, whose name the index must cover. */
bool search_index_find(const struct search_index *index, struct iovec name, uint32_t *id);
/* Returns a record that expiry may have outdated by `time_ms`, or NULL if there is none. */
const struct search_record *search_index_first_due(const struct search_index *index, uint64_t time_ms);
/* Marks a key's record, if it has one, as due immediately. Returns the work. */
uint64_t search_index_outdate(struct search_index *index, struct iovec name);
/* Leaves a key's record outdated during the slot move with id `move` (below 2^62). Returns false without a record. */
bool search_index_postpone(struct search_index *index, struct iovec name, uint64_t move);
/* Returns a record that was postponed during another move than `move` (0 if none is running), or NULL. */
const struct search_record *search_index_postponed(const struct search_index *index, uint64_t move);
/* Returns what a key counts against maxmemory. That is near its real cost, but depends on the key alone. */
uint64_t search_index_charge(const struct search_index *index, uint32_t id);
/* As search_index_charge, for the key from which the index's `draft` was last made. */
uint64_t search_index_draft_charge(const struct search_index *index);
/* The sum of search_index_charge over all keys, plus the charge for the dictionary. */
static inline uint64_t search_index_charged_bytes(const struct search_index *index)
{
    return index->content.charged_bytes + texts_charged_bytes(&index->content.texts);
}
/* The memory outside `nodes`, without graphs. */
uint64_t search_index_array_bytes(const struct search_index *index);

#endif
