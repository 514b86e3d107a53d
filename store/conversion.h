/* The store's part in a *conversion*, which migrates a prefix with its keys to another group, or to the merge groups
 * (docs/internals/CONVERSION.md). Knows nothing of nodes and shards. Called from the store's thread, between entries.
 *
 * Each group that takes part has a *marker* with the prefix and the number of the attempt. While it has one, its keys
 * of prefixes that are away are hidden. The commands are for the nodes themselves, and reply the store's revision:
 *
 *   lockstep.convert claim PREFIX FLOOR [RECEIVER]    the reply is a new attempt, above FLOOR
 *   lockstep.convert mark PREFIX ATTEMPT [RECEIVER]   fences lower attempts
 *   lockstep.convert complete PREFIX ATTEMPT          the receiver has all keys, until the next batch
 *   lockstep.convert drop PREFIX ATTEMPT BATCH        deletes hidden keys
 *   lockstep.convert end PREFIX ATTEMPT
 *   lockstep.stage RULES PREFIX ATTEMPT BATCH         writes hidden keys in a merge group
 *   lockstep.stage records PREFIX ATTEMPT BATCH       takes hidden keys and idempotency records, as a move does */
#ifndef LOCKSTEP_STORE_CONVERSION_H
#define LOCKSTEP_STORE_CONVERSION_H

#include "store/prefixes.h"

#define STORE_CONVERT_COMMAND "lockstep.convert"
#define STORE_STAGE_COMMAND "lockstep.stage"
#define STORE_STAGE_RECORDS "records"

#define STORE_CONVERSION_BUSY "TRYAGAIN another change of prefixes has to end first, which needs all regions"
#define STORE_CONVERSION_HAS_RECORDS                                                                                   \
    "ERR keys with this prefix were used with IDMP: wait until those records have expired"
#define STORE_CONVERSION_ERROR_MAX 250u

struct store_marker {
    struct iovec prefix;   /* borrowed until the next entry is applied */
    struct iovec receiver; /* the name of a group, borrowed likewise; empty for the merge groups */
    uint64_t attempt;
    bool is_complete;
};
/* Iterates over the markers. Set `*cursor` to 0 for the first call. Returns false after the last marker. */
bool store_marker_next(const struct store *store, unsigned *cursor, struct store_marker *marker);
/* Returns the attempt of the marker with this prefix, or 0 if there is none. */
uint64_t store_marker_attempt(const struct store *store, struct iovec prefix);
/* Counts the prefixes that are open or away. Shards of a group that have seen the same assignments agree on it. */
unsigned store_count_unfrozen_prefixes(const struct store *store);

/* --- Passes over the keys of a prefix ----------------------------------------------------------------------------- */

enum store_pass_kind {
    STORE_PASS_CHECK, /* fails at its end if there are keys that can't be merged, and names some */
    STORE_PASS_COPY,  /* gives batches for `stage`: all keys, and then their changes */
    STORE_PASS_SWEEP  /* gives batches for `drop` */
};

/* The pass borrows everything that this refers to until store_pass_free. */
struct store_pass_config {
    enum store_pass_kind kind;
    struct store *store;
    const struct store *giver; /* the source group; a pass skips the longer prefixes that have rows there */
    struct iovec prefix;
    unsigned rules; /* bits of enum store_merge_rule; 0: the receiver is not a merge group */
    size_t entry_bytes_max;
    uint64_t seed; /* the seed of hash tables; clients must not know it */
};

struct store_pass_status {
    const char *error;  /* NULL unless the pass has failed; it then gives no more batches */
    bool has_caught_up; /* the pass has visited all keys, and more rounds would hardly shorten the backlog */
    bool is_drained;    /* the pass has visited all keys, and has no backlog */
    bool has_records;   /* the last batch is for STORE_STAGE_RECORDS, in all receivers */
    uint64_t keys;      /* the keys of the prefix that were visited so far */
};

/* Starts a pass, which is not replicated. Returns NULL if out of memory. Free the pass before its store. */
struct store_pass *store_pass_new(const struct store_pass_config *config);
/* May be called at any time, and accepts NULL. */
void store_pass_free(struct store_pass *pass);
/* Does a bounded amount of work. Returns the next batch, which may be empty; it is borrowed until the next call. */
struct iovec store_pass_next(struct store_pass *pass);
/* Filters the last batch of store_pass_next to the keys that `wants` accepts. An empty key stands for a key in any
 * slot. The result is borrowed until the next call of either function. */
struct iovec store_pass_select(struct store_pass *pass, bool (*wants)(void *ctx, struct iovec key), void *ctx);
/* Call when clients can no longer change the keys. From then on, expiring keys don't keep the copy from draining. */
void store_pass_seal(struct store_pass *pass);
struct store_pass_status store_pass_status(const struct store_pass *pass);

#endif
