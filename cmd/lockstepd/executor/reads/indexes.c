#include "cmd/lockstepd/executor/reads/indexes.h"

#include "cmd/lockstepd/executor/internal.h"
#include "store/search.h"

/* The queries of a transaction don't run ahead: the results of all of them might never be there at once. */
enum exec_outcome indexes_check(struct executor *ex, const struct store_request *in)
{
    if (ex->work.kind == WORK_ENTRY || !store_has_indexes(ex->config.store)) {
        return EXEC_UNDECIDED;
    }
    for (unsigned i = 0; i < store_request_count(in); i++) {
        const struct store_request one = store_request_at(in, i);
        const enum store_readiness readiness = one.command != NULL && one.argc > 1
                                                   ? store_search_prepare(ex->config.store, &one, in->command != NULL)
                                                   : STORE_QUERY_READY;
        if (readiness != STORE_QUERY_READY) {
            ex->reads.await_index = true;
            executor_turn_again(ex);
            return readiness == STORE_QUERY_RUNS ? EXEC_QUERY_RUNS : EXEC_INDEX_LAGS;
        }
    }
    return EXEC_UNDECIDED;
}

void indexes_turn(struct executor *ex)
{
    if (ex->work.kind == WORK_ENTRY) {
        return;
    }
    const enum store_backfill backfill = store_search_step(ex->config.store);
    if (backfill != STORE_BACKFILL_IDLE) {
        executor_turn_again(ex);
    }
    if (backfill != STORE_BACKFILL_BUSY && ex->reads.await_index) {
        ex->reads.await_index = false;
        queues_wake(&ex->queues);
    }
}
