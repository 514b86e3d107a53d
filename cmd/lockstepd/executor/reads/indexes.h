/* Inside the executor: builds indexes and runs long queries between entries, and parks their requests meanwhile. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_READS_INDEXES_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_READS_INDEXES_H

#include "cmd/lockstepd/executor/request.h"
#include "store/command.h"
#include "store/search.h"

void indexes_init(struct executor *ex);

static inline bool indexes_concern(const struct store_request *in)
{
    return in->command == NULL || (in->command->categories & CATEGORY_SEARCH) != 0;
}

/* The slow path of indexes_prepare. */
enum store_readiness indexes_check(struct executor *ex, const struct store_request *in, uint64_t since);

/* Calls store_search_prepare for each query of the request. While an entry is applied a query's readiness is unknown,
 * and a query that runs inside an entry has to finish the backfill, which holds up all writes. */
static inline enum store_readiness indexes_prepare(struct executor *ex, const struct store_request *in, uint64_t since)
{
    return indexes_concern(in) ? indexes_check(ex, in, since) : STORE_QUERY_READY;
}

/* Returns why to park the request, or EXEC_UNDECIDED. A query that has not begun goes on to indexes_check_answer. */
static inline enum exec_outcome indexes_park_reason(enum store_readiness readiness)
{
    return readiness == STORE_QUERY_RUNS   ? EXEC_QUERY_RUNS
           : readiness == STORE_QUERY_LAGS ? EXEC_INDEX_LAGS
                                           : EXEC_UNDECIDED;
}

/* Check a parked read before it is routed again. If released too early, it would be parked and released without end. */
enum exec_outcome indexes_check_parked(struct executor *ex, const struct exec_request *read,
                                       const struct store_request *in);
/* Check a request at the leader, before it enters a batch as a write or a piggybacked read. */
enum exec_outcome indexes_check_at_leader(struct executor *ex, const struct exec_request *request,
                                          const struct store_request *in);
/* Check a read that uses indexes and could otherwise be executed now. Sets its `since`. */
enum exec_outcome indexes_check_answer(struct executor *ex, struct exec_request *read, const struct store_request *in);

/* Call once in each loop iteration. */
void indexes_poll(struct executor *ex);

#endif
