/* Secondary indexes, as the owner of a store sees them (docs/internals/SEARCH.md). Definitions are replicated content.
 * Postings are derived from the keys by each replica. Knows nothing of other groups: the owner collects their partial
 * results. Loop thread. */
#ifndef LOCKSTEP_STORE_SEARCH_H
#define LOCKSTEP_STORE_SEARCH_H

#include "store/reply_record.h"
#include "store/store.h"

/* The setting that limits the work of a query, in estimated microseconds of CPU time. */
#define STORE_SEARCH_BUDGET "search-budget"
#define STORE_SEARCH_BUDGET_US 20000u

/* --- Definitions -------------------------------------------------------------------------------------------------- */

/* Everything is borrowed until the next entry is applied. */
struct store_index {
    const struct iovec *argv; /* the FT.CREATE that made it; argv[1] is the name */
    unsigned argc;
    const struct iovec *prefixes; /* at least one; an empty one covers all keys */
    unsigned n_prefixes;
    uint64_t version;     /* a hash of the arguments: equal in all groups with this definition */
    struct iovec aliases; /* each after its length, for store_index_next_alias */
    uint64_t digest;      /* a hash of the arguments and the aliases */
};
/* In the order of names. False: there are no more. */
bool store_index_at(const struct store *store, unsigned i, struct store_index *index);
/* By its name, or by an alias. */
bool store_index_find(const struct store *store, struct iovec name, struct store_index *index);
bool store_has_indexes(const struct store *store);

/* --- Results of several groups ------------------------------------------------------------------------------------ */

/* These commands take the arguments of FT.SEARCH and FT.INFO, and reply with one group's partial result. */
#define STORE_SEARCH_PART_COMMAND "lockstep.search"
#define STORE_SEARCH_INFO_PART_COMMAND "lockstep.searchinfo"
#define STORE_SEARCH_OTHER_VERSION "TRYAGAIN the index is being created or dropped: retry"

/* Give the reply of FT.SEARCH or FT.INFO, from at least one whole reply of the commands above. If one of them is an
 * error, that is the reply. If their definitions differ, the reply is STORE_SEARCH_OTHER_VERSION. Any thread. */
void store_search_merge(const struct reply_reader *parts, unsigned n, struct store_reply *to);
void store_search_merge_info(const struct reply_reader *parts, unsigned n, struct store_reply *to);

/* --- Memory ------------------------------------------------------------------------------------------------------- */

/* What counts against maxmemory: store_memory, and this replica's postings. Allowed at any time. */
uint64_t store_charged_memory(const struct store *store);
/* What indexes that are being built again, as after a restart, will add to it. The estimate errs upward. */
uint64_t store_search_unbuilt_bytes(const struct store *store);
/* A backfill that takes store_charged_memory above `bytes` is discarded, and begins again when there is room. 0: no
 * limit. */
void store_search_set_limit(struct store *store, uint64_t bytes);
/* May an aggregation that has `held` bytes allocate `more`? Otherwise it fails. NULL: always. */
typedef bool store_search_reserve(void *ctx, uint64_t held, uint64_t more);
void store_search_set_reserve(struct store *store, store_search_reserve *reserve, void *ctx);

/* --- Background work ---------------------------------------------------------------------------------------------- */

/* Runs a function on a thread of its own, which nobody waits for. False: there is none. */
typedef bool store_search_spawn(void *(*run)(void *arg), void *arg);
/* Without threads the store builds no HNSW graphs, and all vector searches are exact. */
void store_search_set_spawn(struct store *store, store_search_spawn *spawn);

enum store_readiness {
    STORE_QUERY_READY,   /* or the read is no query */
    STORE_QUERY_LAGS,    /* its index is not up to date, even after one more step of backfill */
    STORE_QUERY_RUNS,    /* it takes long, and runs ahead in store_search_step. Its budget ends that at last */
    STORE_QUERY_IS_EARLY /* an aggregation, which begins only once it has a `since` */
};
/* A query that runs ahead is dropped unless it is prepared again about so often. */
#define STORE_SEARCH_RENEWAL_MS 200u
/* Executing a query that is not ready holds up writes, and may exceed the budget. Allowed when store_read is.
 *
 * An aggregation reads a *view*: the documents as of one moment. `since` is the earliest moment that the read accepts,
 * which is the first at which it could have been executed. 0: not known yet. */
enum store_readiness store_search_prepare(struct store *store, const struct store_request *read, bool may_run_ahead,
                                          uint64_t since);
/* The present moment. It is above 0, and grows whenever the store's content or time changes. */
uint64_t store_search_moment(const struct store *store);
/* Gives that `since` to the next store_read. Set it back to 0 afterwards. */
void store_search_set_since(struct store *store, uint64_t since);
/* Does any query run ahead, or wait for its command after that? */
bool store_search_has_long_queries(const struct store *store);
enum store_backfill {
    STORE_BACKFILL_IDLE, /* there was nothing to do */
    STORE_BACKFILL_BUSY,
    STORE_BACKFILL_ENDED /* for one index or query; others may go on */
};
/* About a millisecond of backfill or sweeping, and a slice of a query. They take turns. Allowed when store_read is. */
enum store_backfill store_search_step(struct store *store);
/* Every 100 ms or so: free what is unused, and compare some postings with their keys, for about 0.2 ms. A corrupt index
 * is rebuilt. Not while work is paused. */
void store_search_verify(struct store *store);
/* Why an index was last discarded, once; else NULL. Borrowed until the next call of the store. */
const char *store_search_take_warning(struct store *store);

#endif
