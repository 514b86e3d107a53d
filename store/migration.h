/* The keys of a move of slots (store/slots.h), for the leaders of its two shards. Nothing here is replicated: it lives
 * in one process, and ends with the leadership. Called from the store's thread, between entries.
 *
 * A migration walks the tables, and encodes the keys of the moving slots as batches for STORE_ARRIVE_COMMAND. It also
 * encodes every later change to keys that it has passed, the slots' idempotency records, and the loaded scripts. */
#ifndef LOCKSTEP_STORE_MIGRATION_H
#define LOCKSTEP_STORE_MIGRATION_H

#include "store/slots.h"

struct store_migration;

struct store_migration_progress {
    bool is_broken;         /* the dataset was replaced or flushed, or memory is exhausted: abort the move */
    bool has_walked;        /* every key was encoded at least once, and only the backlog is left */
    bool waits;             /* further steps do nothing until cold values have been read (store/tier.h) */
    uint64_t backlog_bytes; /* an estimate of the changes that are still to be encoded; 0 only if there are none */
    uint64_t memory_bytes;  /* what the names of the changed keys take */
    uint64_t keys, bytes;   /* the totals encoded so far */
};

/* Starts encoding the slots that the store is sending; one migration at a time. Returns NULL if out of memory. */
struct store_migration *store_migration_begin(struct store *store);
/* Work for about 0.2 ms at most, and add to the open batch until it has `bytes_max`. Its last record may pass that by
 * half as much, or by a small collection, a script or an idempotency record, and by the name of a key. */
void store_migration_step(struct store_migration *migration, size_t bytes_max);
/* Returns the open batch, borrowed until the next step. It is empty if nothing was added. */
struct iovec store_migration_batch(const struct store_migration *migration);
/* Call after the batch was sent, to start a new one. */
void store_migration_clear(struct store_migration *migration);
/* Fills `progress`. May be called at any time. */
void store_migration_progress(const struct store_migration *migration, struct store_migration_progress *progress);
/* Ends the migration. May be called at any time, and must be called before the store is freed. */
void store_migration_end(struct store_migration *migration);

/* Counts the keys that a move left behind in slots that are away; the leader drops them. May be called at any time. */
uint64_t store_leftover_keys(const struct store *store);

#define STORE_LEFTOVERS_MAX 512u
/* The struct starts zeroed. */
struct store_leftovers {
    /* public: `lockstep.slots drop`, with names that are borrowed until the next entry; argc is 0 if none was found */
    unsigned argc;
    struct iovec argv[3 + STORE_LEFTOVERS_MAX];
    uint64_t bytes; /* what these keys count in store_memory */
    /* private */
    unsigned database;
    uint64_t cursor;
    char number[4];
};
/* Scans for leftover keys for about 0.2 ms at most. Returns false at the end; the next call starts a new scan. */
bool store_leftovers_next(const struct store *store, struct store_leftovers *found);

#endif
