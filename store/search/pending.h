/* Inside store/: queries that run ahead of their commands, in slices between log entries (docs/internals/SEARCH.md,
 * section Long queries). FT.SEARCH takes the result over and rechecks only the documents that have changed since, so
 * its reply is as if it had run at that moment. FT.AGGREGATE takes a whole reply, computed from a view. */
#ifndef LOCKSTEP_STORE_SEARCH_PENDING_H
#define LOCKSTEP_STORE_SEARCH_PENDING_H

#include "store/search/catalog.h"
#include "store/search/query/query.h"

enum pending_kind {
    PENDING_NONE,
    PENDING_SEARCH,
    PENDING_AGGREGATION,
    PENDING_AGGREGATION_PART,
    PENDING_AGGREGATION_PACKED
};

struct pending_call {
    struct search_index *index; /* must be ready and up to date */
    enum pending_kind kind;
    const struct iovec *argv;
    unsigned argc;
    uint64_t since; /* see store_search_prepare */
};

/* Starts the query ahead of its command, unless an equal one is running. */
enum store_readiness pending_prepare(struct store *store, const struct pending_call *call);
/* Runs one slice of one pending query. */
enum store_backfill pending_step(struct store *store);
/* Drops the queries that nobody asks for. Call every 100 ms or so, but not while work is paused. */
void pending_tick(struct search_catalog *catalog);
/* Drops the pending queries of an index. Call before the index is freed. */
void pending_drop_all(struct search_catalog *catalog, const struct search_index *index);

/* Lends the prepared query, which may have failed. Returns NULL if there is none. */
struct query *pending_take(struct store *store, const struct pending_call *call);
void pending_give_back(struct query *query);

#endif
