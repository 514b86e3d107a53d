#include "cmd/lockstepd/executor/reads/indexes.h"

#include "cmd/lockstepd/executor/internal.h"

void indexes_await(struct executor *ex, struct exec_request *request)
{
    ex->reads.await_index = true;
    executor_turn_again(ex);
    queue_report(request, EXEC_INDEX_LAGS);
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
