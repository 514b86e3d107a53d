/* Inside store/: queries that run ahead of their commands, in slices between log entries (docs/internals/SEARCH.md,
 * section Long queries). The command takes the result over, and checks only the documents that have changed since. So
 * it replies what it would have found alone at that moment. */
#ifndef LOCKSTEP_STORE_SEARCH_PENDING_H
#define LOCKSTEP_STORE_SEARCH_PENDING_H

#include "store/search/catalog.h"
#include "store/search/query/query.h"

/* The index is ready and current. Begins the query, unless an equal one has. True: its command may run now. */
bool pending_prepare(struct store *store, struct search_index *index, const struct iovec *argv, unsigned argc);
/* One slice of one query. */
enum store_backfill pending_step(struct store *store);
/* Every 100 ms or so, and not while work is paused: drops results that nobody has taken. */
void pending_tick(struct search_catalog *catalog);
/* Before the index is freed. */
void pending_drop_all(struct search_catalog *catalog, const struct search_index *index);

/* The index is ready and current. Lends the prepared query with these arguments, which may have failed. NULL: there is
 * none. */
struct query *pending_take(struct store *store, struct search_index *index, const struct iovec *argv, unsigned argc);
void pending_give_back(struct query *query);

#endif
