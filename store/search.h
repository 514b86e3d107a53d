/* Secondary indexes, as the owner of a store sees them (docs/internals/SEARCH.md). Definitions are replicated. Postings
 * are derived from the keys by each replica. Knows nothing of other groups: the owner collects their partial results.
 * Loop thread. */
#ifndef LOCKSTEP_STORE_SEARCH_H
#define LOCKSTEP_STORE_SEARCH_H

#include "store/reply_record.h"
#include "store/store.h"

/* The setting that limits the work of a query, in estimated microseconds of CPU time. */
#define STORE_SEARCH_BUDGET "search-budget"
#define STORE_SEARCH_BUDGET_US 20000u
/* The setting with the dialect of queries that name none. */
#define STORE_SEARCH_DIALECT "search-default-dialect"
#define STORE_SEARCH_DIALECT_MAX 3u

/* --- Definitions -------------------------------------------------------------------------------------------------- */

/* Everything is borrowed until the next entry is applied. */
struct store_index {
    const struct iovec *argv; /* the FT.CREATE that made it; argv[1] is the name */
    unsigned argc;
    const struct iovec *prefixes; /* the key prefixes, at least one; an empty prefix covers all keys */
    unsigned n_prefixes;
    uint64_t version;     /* a hash of the arguments: equal in all groups with this definition */
    struct iovec aliases; /* length-prefixed names, which store_index_next_alias reads */
    uint64_t digest;      /* a hash of the arguments and the aliases */
};
/* Gets index number `i`, in the order of names. Returns false if there are no more. */
bool store_index_at(const struct store *store, unsigned i, struct store_index *index);
/* Finds an index by its name or by an alias. */
bool store_index_find(const struct store *store, struct iovec name, struct store_index *index);
bool store_has_indexes(const struct store *store);

/* --- Results of several groups ------------------------------------------------------------------------------------ */

/* These commands take the arguments of FT.SEARCH and FT.INFO, and reply with one group's partial result. */
#define STORE_SEARCH_PART_COMMAND "lockstep.search"
#define STORE_SEARCH_INFO_PART_COMMAND "lockstep.searchinfo"
#define STORE_SEARCH_OTHER_VERSION "TRYAGAIN the index is being created or dropped: retry"

/* These merge one or more complete partial results into the reply of FT.SEARCH or FT.INFO. If a part is an error, that
 * is the reply. If the parts' definitions differ, the reply is STORE_SEARCH_OTHER_VERSION. Any thread. */
void store_search_merge(const struct reply_reader *parts, unsigned n, struct store_reply *to);
void store_search_merge_info(const struct reply_reader *parts, unsigned n, struct store_reply *to);

/* --- Memory ------------------------------------------------------------------------------------------------------- */

/* Returns the bytes that count against maxmemory: store_memory plus this replica's postings. Allowed at any time. */
uint64_t store_charged_memory(const struct store *store);
/* An upper estimate of what indexes that are being rebuilt, as after a restart, will add to store_charged_memory. */
uint64_t store_search_unbuilt_bytes(const struct store *store);
/* Sets the memory limit for backfills; 0 means no limit. A backfill is discarded if eviction can't bring
 * store_charged_memory back to `bytes`, and restarts when enough memory is free. */
void store_search_set_limit(struct store *store, uint64_t bytes);
/* Lets graphs, and backfills that wait for evictions, exceed the limit of store_search_set_limit up to `bytes`. Call at
 * each tick. With `is_tiered`, the limit follows store_spillable_memory, so evicting such values gains nothing. */
void store_search_set_peak(struct store *store, uint64_t bytes, bool is_tiered);
/* True if the postings of an index were discarded for lack of memory, so that its queries fail. Any time. */
bool store_search_has_discarded(const struct store *store);
/* Returns true if an aggregation that has `held` bytes may allocate `more`. Without this callback there is no limit. */
typedef bool store_search_reserve(void *ctx, uint64_t held, uint64_t more);
void store_search_set_reserve(struct store *store, store_search_reserve *reserve, void *ctx);

/* --- Background work ---------------------------------------------------------------------------------------------- */

/* Runs a function on a new, detached thread. Returns false if no thread could be started. */
typedef bool store_search_spawn(void *(*run)(void *arg), void *arg);
/* Without threads the store builds no HNSW graphs, and all vector searches are exact. */
void store_search_set_spawn(struct store *store, store_search_spawn *spawn);

enum store_readiness {
    STORE_QUERY_READY,   /* the query can execute now, or the read is not a query */
    STORE_QUERY_LAGS,    /* its index is not up to date, even after one more step of backfill */
    STORE_QUERY_RUNS,    /* a long query, which runs ahead in store_search_step until done or out of budget */
    STORE_QUERY_IS_EARLY /* an aggregation, which begins only once it has a `since` */
};
/* A query that runs ahead is dropped unless store_search_prepare is called for it again at about this interval. */
#define STORE_SEARCH_RENEWAL_MS 200u
/* Reports whether a query is ready to execute; one that is not would delay writes, and may exceed the budget. Allowed
 * when store_read is. An aggregation reads a *view*: the documents as of one moment. `since` is the earliest moment
 * that the read accepts, which is the first at which it could have been executed; 0 if not known yet. */
enum store_readiness store_search_prepare(struct store *store, const struct store_request *read, bool may_run_ahead,
                                          uint64_t since);
/* The store's logical clock for `since`. It is above 0, and grows whenever the dataset or the time changes. */
uint64_t store_search_moment(const struct store *store);
/* Sets the `since` (see store_search_prepare) of the next store_read. Set it back to 0 afterwards. */
void store_search_set_since(struct store *store, uint64_t since);
/* True if any query is running ahead, or has finished and waits for its command. */
bool store_search_has_long_queries(const struct store *store);
enum store_backfill {
    STORE_BACKFILL_IDLE, /* there was nothing to do */
    STORE_BACKFILL_BUSY,
    STORE_BACKFILL_ENDED /* the work for one index or query has ended; others may have more */
};
/* Does about 1 ms of backfill or sweeping, and a slice of a long query, round-robin. Allowed when store_read is. */
enum store_backfill store_search_step(struct store *store);
/* Frees unused memory and compares some postings with their keys, for about 0.2 ms. A corrupt index is rebuilt. Call
 * every 100 ms or so, but not while work is paused. */
void store_search_verify(struct store *store);
/* Returns, only once, why an index was last discarded, or else NULL. The text is valid until the next store call. */
const char *store_search_take_warning(struct store *store);

#endif
