/* Inside store/: declares `struct store`. Commands use keyspace.h instead of this header. */
#ifndef LOCKSTEP_STORE_KEYSPACE_STATE_H
#define LOCKSTEP_STORE_KEYSPACE_STATE_H

#include "store/snapshot/view.h"
#include "store/keyspace/overlay_base.h"
#include "store/entry/parts.h"
#include "store/entry/request_id_table.h"
#include "store/keyspace/databases/database.h"
#include "store/keyspace/databases/deadline.h"
#include "store/keyspace/keyspace.h"
#include "store/keyspace/memory.h"
#include "store/keyspace/shortage/compaction.h"
#include "store/keyspace/shortage/headroom.h"
#include "store/keyspace/shortage/uses.h"
#include "store/keyspace/watch/removals.h"
#include "store/keyspace/settings.h"
#include "store/keyspace/databases/table.h"
#include "store/keyspace/locks/tokens.h"
#include "store/commands/popped.h"
#include "store/database_rules.h"
#include "store/eviction.h"
#include "store/prefixes/table.h"
#include "store/script/texts.h"
#include "store/value/tree/node.h"

/* Memory that goes back to the system at a time. */
#define STORE_GIVE_BACK_BYTES ((size_t)256 * 1024)
/* Nodes of deleted collections that are freed at a time: at most some 30 us. */
#define STORE_GIVE_BACK_NODES 256u

/* The totals of the dataset that store/store.h reports. */
struct dataset_totals {
    uint64_t revision, time_ms, key_digests, settings_digests, prefix_digests, script_digests, token_digests,
        slot_digests, n_keys, hidden_keys, logical_bytes;
    struct database_sums others; /* the other databases; the key totals above are of database 0 */
};

struct compressed_sums {
    uint64_t n_keys, saved_bytes;
};

struct merge;
struct merge_sink;
struct search_catalog;
struct slots;
struct store_call;
struct store_migration;
struct tier;

#define STORE_HLL_COUNTS 256u

/* State that is not replicated, and so may differ between replicas. Such a difference must never affect what an entry
 * changes in the dataset. */
struct store_local {
    /* Memory and snapshots */
    uint64_t discards; /* times that all nodes were freed with the allocator */
    struct compaction compaction;
    struct headroom headroom;
    struct tier *tier;         /* store/tier/state.h; NULL: all values stay in memory */
    struct snapshot_view *cut; /* the running snapshot's view; NULL if there is none */
    /* Eviction */
    enum store_policy policy;
    struct uses *uses;      /* NULL: the policy is neither LRU nor LFU */
    uint64_t victim_random; /* state of keyspace_victim_random */
    uint32_t victim_bar;    /* the score that LRU and LFU look for in a victim */
    uint64_t *chosen;       /* marks of victims (shortage/eviction.c); NULL: there was none */
    size_t n_chosen;        /* the places in `chosen`, a power of two */
    uint16_t chosen_round;  /* marks of other rounds don't count */
    struct store_database_rules rules;
    /* Reads and statistics */
    uint64_t read_random;  /* state of keyspace_read_random */
    uint64_t read_time_ms; /* see store_set_read_time */
    struct store_stats stats;
    uint64_t evicted[DATABASES_ALL]; /* stats.evicted, by database */
    /* The owner's hooks */
    struct store_observer *observers;
    struct store_migration *migration; /* the running migration, or NULL */
    struct merge_sink *merge_sink;     /* store/merge/crdt_delta.h; NULL: no merger listens */
    /* Long work: see pause.h */
    struct store_pause pause;
    uint64_t work;         /* work since the last call of pause.ask */
    uint64_t earlier_work; /* work of all commands, up to the last store_pause.ask */
    uint64_t peak_bytes;   /* see store_take_peak */
    uint64_t applied_work; /* work of all entries, up to the last store_pause.ask */
    /* Indexes: see store/search/catalog.h */
    struct search_catalog *search;                                   /* NULL if there are no indexes */
    uint64_t search_limit_bytes;                                     /* see store_search_set_limit */
    bool (*search_spawn)(void *(*run)(void *arg), void *arg);        /* see store_search_set_spawn */
    bool (*search_reserve)(void *ctx, uint64_t held, uint64_t more); /* see store_search_set_reserve */
    void *search_reserve_ctx;
    uint64_t search_since; /* see store_search_set_since */
    /* Caches and buffers */
    uint64_t *ledger_marks; /* see ledger_marks.h; may be NULL */
    bool changes_large;     /* recent entries changed large collections (store/entry/prefetch.h) */
    struct iovec *argv;     /* reused by apply */
    unsigned argv_capacity;
    struct store_request_reader requests; /* reused by apply, in a group with prefixes or slots */
    struct known_count {
        uint64_t hash, count;
    } hll_counts[STORE_HLL_COUNTS]; /* the cache of PFCOUNT */
};

/* The state of the entry or command that is being executed. No snapshot contains it. */
struct store_running {
    /* The entry */
    bool applying;                /* an entry is being applied: nothing else may read or change the dataset */
    unsigned level;               /* its feature level, which stays until the next entry; 0: there was none */
    uint64_t origin_ms;           /* see keyspace_deadline_after; 0, except during a batch across shards */
    struct dataset_totals before; /* the totals before the running entry */
    uint8_t peak;                 /* entry_header.peak */
    uint64_t expected_bytes;      /* see store_expected_bytes */
    uint64_t held_bytes;          /* memory_bytes when the entry began */
    bool has_mismatch;            /* effects in the running entry did not match their logged checksum */
    struct expansion *expansion;  /* the expanded running record (entry/expansion.h); NULL if it is plain */
    /* The command, for store/effect.h */
    const struct store_call *call; /* the command that is being executed; NULL: none is */
    /* While observers are notified: the range of the string that was written. Length 0 means the whole string. */
    size_t written_at, written_len;
    struct popped popped;
    /* The key whose large value is being changed: see keyspace_is_changing. */
    const struct key *changing;
    /* Reads */
    bool given_up;                       /* the running read was aborted */
    const bool *enough;                  /* inside an entry, the running read aborts once this is true; may be NULL */
    const struct store_reply *read_sink; /* the sink of the read that an entry executes, or NULL */
};

/* The fields at the top level hold the replicated dataset, its totals and its allocators, or an overlay's view of them.
 * Most code uses these, so they have no part of their own. All other state belongs in `local` or `running`. */
struct store {
    /* The selected database: see databases/database.h */
    struct table table;
    struct deadlines deadlines;
    uint64_t key_digests;   /* sum of the digests of its keys */
    uint64_t logical_bytes; /* what its keys add to store_memory */
    unsigned selected;      /* its number */
    unsigned n_databases;   /* no database from this number on was ever selected */
    struct database_sums others;
    struct database databases[DATABASES_ALL]; /* the state of the unselected databases */

    struct memory *memory;
    struct nodes nodes;       /* the tree nodes of large collections */
    uint64_t spillable_bytes; /* the result of store_spillable_memory */
    uint64_t wide_bytes;      /* the part of spillable_bytes that needs wide stubs (tier/stub.h) */
    uint64_t derived_bytes;   /* bytes of large collections' second trees and maps, as if no copy shared them */
    struct settings settings;
    struct prefixes prefixes;
    struct slots *slots;   /* store/slots/table.h; NULL: the store is not sharded */
    uint64_t slot_digests; /* what the table adds to the digest of the dataset */
    uint64_t hidden_keys;  /* keys of other shards, in all databases */
    bool is_part;          /* has only a part of the cluster's keys, even without prefixes: keyspace_is_whole */
    struct merge *merge;   /* store/merge/state.h; NULL: the store does not merge */
    struct script_texts scripts;
    struct removals removals;
    struct tokens tokens;
    struct request_id_table stamps;
    struct parts parts;
    uint64_t time_ms;
    uint64_t revision;
    unsigned format_level;                            /* see store_snapshot_note_level */
    uint64_t n_collections;                           /* keys that are not strings, in all databases */
    uint64_t n_chunked;                               /* strings with KEY_CHUNKED, in all databases */
    struct compressed_sums compressed;                /* compressed strings, in all databases */
    uint64_t n_protected, protected[STORE_DATABASES]; /* ledgers that hold money: in all databases, and in each */
    uint64_t idmp_bytes[IDMP_SCOPES]; /* what the idempotency records of each scope add to store_memory */

    /* A speculation's overlay (store/speculation/overlay.h) sees its base store here. A replica leaves these zero. */
    bool is_speculative;                         /* this store is an overlay */
    const struct overlay_base *beneath;          /* the base store's keys */
    const struct settings *settings_beneath;     /* the base store's settings */
    const struct slots *slots_beneath;           /* the base store's slot table */
    uint64_t base_revision;                      /* the base store's revision */
    uint64_t protected_beneath[STORE_DATABASES]; /* protected ledgers not copied from the base store */
    bool has_indexes_beneath;                    /* the base store has indexes */

    struct store_running running;
    struct store_local local;
};

/* Move the database's table and queue into the store's own fields. Pointers to keys stay valid. Database 0 is selected
 * on entry to the store, and must be selected again on return. */
static inline void database_select(struct store *store, unsigned number)
{
    if (number != store->selected) {
        database_select_other(store, number);
    }
}

/* True if `evict-databases` leaves the database out, by the rules set in this process. */
static inline bool database_is_protected(const struct store *store, unsigned number)
{
    return (store->local.rules.protected_databases >> number & 1) != 0;
}

/* Returns `logical_bytes`, a logical size of the store, less the bytes of cold values. */
uint64_t keyspace_resident_bytes(const struct store *store, uint64_t logical_bytes);

/* Returns what settings, prefixes, slots, scripts and tokens add to the digest of the dataset. */
uint64_t tables_digests(const struct store *store);

void keyspace_init(struct store *store, const struct store_config *config);
void keyspace_fini(struct store *store);
/* Take the dataset of `loaded`, which is left empty; revision, time and sums are left to the caller. */
void keyspace_replace(struct store *store, struct store *loaded);
/* Drop all keys without a mutation. `heir`, or else the system, gets their memory and all that waits to be freed. */
void keyspace_drop(struct store *store, struct memory *heir);
/* Does a bounded amount of defragmentation; call it between commands. Invalidates pointers to keys. */
void keyspace_tidy(struct store *store);
/* The memory_move of keys and slots; `ctx` is the store. */
memory_move keyspace_move_block;

#endif
