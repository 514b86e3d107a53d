#include "cmd/lockstepd/executor/reads/indexes.h"

#include "cmd/lockstepd/executor/internal.h"
#include "store/search.h"

bool indexes_check(struct executor *ex, const struct store_request *in)
{
    if (ex->work.kind == WORK_ENTRY || !store_has_indexes(ex->config.store)) {
        return false;
    }
    for (unsigned i = 0; i < store_request_count(in); i++) {
        const struct store_request one = store_request_at(in, i);
        if (one.command != NULL && one.argc > 1 && !store_search_prepare(ex->config.store, &one)) {
            ex->reads.await_index = true;
            executor_turn_again(ex);
            return true;
        }
    }
    return false;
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
