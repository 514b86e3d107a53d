/* Inside store/: a copy-on-write view of a store. Scripts run on it before their effects are logged. Keys are copied in
 * when a command names them, so commands read and change the overlay as if it were the whole dataset. The store beneath
 * must not change meanwhile. Knows nothing of Lua.
 *
 * A command costs here what it costs in the store itself:
 *
 * - A large collection shares its tree with the store beneath.
 * - A long string is copied only in the pages that commands use (ranges.h).
 * - Commands on all keys, such as SCAN, and keyspace_borrow read the store beneath (store/keyspace/overlay_base.h). */
#ifndef LOCKSTEP_STORE_SPECULATION_OVERLAY_H
#define LOCKSTEP_STORE_SPECULATION_OVERLAY_H

#include "store/growth.h"
#include "store/keyspace/overlay_base.h"
#include "store/keyspace/locks/tokens.h"
#include "store/lifespan.h"
#include "store/search/measure.h"
#include "store/store.h"

/* Allocations below this size need no call of store_script_host.reserve. */
#define SCRIPT_RESERVE_BYTES_MIN ((size_t)1024 * 1024)

struct buffer;
struct overlay_pages;

/* A name that was touched. Whether the key exists, and its value, are in the overlay's own store. */
struct overlay_name {
    uint64_t hash;
    size_t at; /* the offset in the overlay's `bytes` plus one, or 0 if this table slot is free */
    size_t len;
    uint64_t indexed_bytes; /* the result of search_measure_key, once the key is changed */
    unsigned database;
    bool changed;                /* a command has changed the key since it was copied in */
    struct overlay_pages *pages; /* the pages of a long string, or NULL if the whole value is here */
};

struct overlay_indexes {
    struct search_measure measure;
    int64_t document_bytes; /* by how much the changes have raised search_key_bytes */
    /* What FT.DROPINDEX has deleted: for each prefix, the database beneath, the type of keys, and the prefix. */
    struct buffer *deleted;
};

struct guard;

/* The state of an overlay that lasts for one speculation. overlay_begin resets all of it. */
struct overlay_state {
    /* public, read only */
    uint64_t changes;         /* the number of mutations by commands so far */
    uint64_t copied;          /* bytes of store_memory that were copied from the store beneath */
    uint64_t shared;          /* the part of `copied` in large collections and blank pages: no memory here */
    uint64_t copied_resident; /* as `copied`, in terms of store_resident_memory */
    bool has_hidden;          /* with `only_measures`: a command has deleted a key without seeing it */
    bool ahead;       /* a guard named a revision that the log has not reached yet (guard_names_future_revision) */
    bool conflicts;   /* a command depends on an unapplied entry; no further command is executed */
    bool anticipates; /* something has expired here that has not yet by the time of the store beneath */
    /* public */
    /* What the changes add outside `store`: forgotten keys, and estimates for the cells beneath. */
    struct store_added elsewhere;
    /* Called before a key of the selected database is used that has expiry ops due (store/overdue.h). `key` is borrowed
     * until the first overlay_run_expiry_op. If this is NULL, keys are used as they are. */
    void (*expire_due)(void *speculation, const struct key *key, struct iovec name);
    /* Called before each megabyte or so is copied in or mapped; may be NULL. If it returns false, the key is left out,
     * and the speculation must not continue. */
    bool (*reserve_mapping)(void *speculation, uint64_t bytes);
    uint64_t unreserved; /* the bytes that were copied since `reserve_mapping` was last called */
    /* A copy of store_script_host.is_pending. If it is NULL, no entry is missing beneath. */
    bool (*is_pending)(void *ctx, uint64_t hash);
    /* private */
    /* True for a database that was flushed, so that its keys beneath are no longer visible. */
    bool flushed[STORE_DATABASES];
    uint64_t hidden[STORE_DATABASES];       /* keys beneath whose names were touched */
    uint64_t copied_from[STORE_DATABASES];  /* bytes of the keys that were copied in */
    uint64_t forgotten_in[STORE_DATABASES]; /* bytes of the keys that overlay_forget has dropped */
    /* True for a bucket whose fills (GETFILL) were copied in. Nothing more is copied once all fills have ended. */
    bool fills_copied[FILL_BUCKETS];
};

struct overlay {
    /* public, read only */
    struct store *store; /* holds the touched keys, with their changes */
    struct overlay_state state;
    struct lifespan lifespan; /* the lifespan of the keys that were looked up beneath, or were written */
    /* public, read only: these describe the last command */
    bool has_only_demanded;    /* it was a decrement that failed, and asked other regions for units */
    bool is_refused;           /* `reserve` has refused, so overlay_run has not executed it */
    size_t ended_churn;        /* memory_churn of `store` when the last speculation had ended */
    uint64_t allocated_before; /* memory_bytes of `store` when it began to execute */
    uint64_t source_bytes;     /* with `is_tiered`: what it must load if all its values are cold */
    uint64_t target_bytes;     /* with `only_measures`: the size of the keys that it may replace */
    enum store_event event;    /* the event of the last change */
    uint64_t event_bytes;      /* the size of the value of the last change */
    /* public */
    bool is_tiered;     /* see store_resident_memory */
    bool only_measures; /* the replies of the running request are not used */
    /* Called with `view.speculation` before much of a long string is copied in. If it is NULL, no command is refused.
     */
    bool (*reserve)(void *speculation, uint64_t bytes);
    void *pending_ctx; /* for state.is_pending */
    /* private */
    struct store *beneath; /* the overlay changes only its record of key accesses */
    struct overlay_base view;
    struct store_observer observer;
    struct overlay_indexes indexes;
    bool copying;   /* a key is being copied in, so mutations don't count as changes */
    bool shares;    /* the overlay shares large collections with the store beneath */
    bool has_pages; /* some name has had `pages` */
    bool reads;     /* the running command only reads, so it may be aborted */
    bool flushes_all;
    bool fills_ended;
    /* The number that each database has beneath; SWAPDB exchanges them. `names` and `state` use that number. */
    unsigned origins[STORE_DATABASES];
    struct overlay_name *names;
    size_t n_names, names_capacity; /* the capacity is a power of two */
    uint8_t *bytes;                 /* the bytes of the names */
    size_t bytes_len, bytes_capacity;
};

/* Initializes an overlay of `beneath`. Returns false if memory is exhausted. */
bool overlay_init(struct overlay *overlay, struct store *beneath);
void overlay_fini(struct overlay *overlay);
/* Starts with the dataset of the store beneath, as an entry of this feature level will find it at `time_ms`. */
void overlay_begin(struct overlay *overlay, uint64_t time_ms, unsigned level);
/* Discards all changes and copied keys. */
void overlay_end(struct overlay *overlay);

/* Executes a command of the store, whose arity must have been checked. */
void overlay_run(struct overlay *overlay, const struct store_command *command, const struct store_queued *words,
                 unsigned level, struct store_reply *reply);
/* Executes an expiry op for state.expire_due, without counting it in `changes`. Returns true if it changed data. */
bool overlay_run_expiry_op(struct overlay *overlay, const struct store_request *step, struct store_reply *reply);
/* Copies in what a guard reads (store/guards/guard.h): the keys of its conditions, and its idempotency record. */
void overlay_touch_guard(struct overlay *overlay, const struct guard *guard);
/* Frees a key, unless it is a ledger. Its size still counts, and no command may use it afterwards. */
void overlay_forget(struct overlay *overlay, unsigned database, struct iovec name);
/* True if the key has not changed since the client's WATCH. */
bool overlay_is_unchanged(struct overlay *overlay, const struct store_watch *watch, unsigned level);
/* Ends `lifespan` at the deadline of data that the speculation has seen, but only after the overlay's own time. */
void overlay_depends_on(struct overlay *overlay, uint64_t deadline_ms);
/* Returns the key's key_value_bytes, or 0 if there is no such key. Copies no long value. */
uint64_t overlay_value_bytes(struct overlay *overlay, unsigned database, struct iovec name);
/* Returns store_database.bytes as it will be when the changes are applied. */
uint64_t overlay_database_bytes(const struct overlay *overlay, unsigned database);
/* The approximate memory of what the overlay has copied from the store beneath. */
uint64_t overlay_bytes(const struct overlay *overlay);

#endif
