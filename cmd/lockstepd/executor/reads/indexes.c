#include "cmd/lockstepd/executor/reads/indexes.h"

#include "cmd/lockstepd/executor/internal.h"

static bool reserve_cb(void *account, uint64_t held, uint64_t more)
{
    return account_reserve(account, held, more);
}

void indexes_init(struct executor *ex)
{
    store_search_set_reserve(ex->config.store, reserve_cb, ex->config.account);
}

/* A transaction's queries are not computed in advance, since their results might never all be ready at once. */
enum store_readiness indexes_check(struct executor *ex, const struct store_request *in, uint64_t since)
{
    enum store_readiness readiness = STORE_QUERY_READY;

    if (ex->work.kind == WORK_ENTRY || !store_has_indexes(ex->config.store)) {
        return readiness;
    }
    for (unsigned i = 0; i < store_request_count(in) && readiness == STORE_QUERY_READY; i++) {
        const struct store_request one = store_request_at(in, i);
        if (one.command != NULL && one.argc > 1) {
            readiness = store_search_prepare(ex->config.store, &one, in->command != NULL, since);
        }
    }
    if (indexes_park_reason(readiness) != EXEC_UNDECIDED) {
        ex->reads.await_index = true;
        executor_schedule(ex);
    }
    return readiness;
}

enum exec_outcome indexes_check_parked(struct executor *ex, const struct exec_request *read,
                                       const struct store_request *in)
{
    return read->outcome == EXEC_QUERY_RUNS || read->outcome == EXEC_INDEX_LAGS
               ? indexes_park_reason(indexes_prepare(ex, in, read->history.since))
               : EXEC_UNDECIDED;
}

enum exec_outcome indexes_check_answer(struct executor *ex, struct exec_request *read, const struct store_request *in)
{
    const uint64_t now = store_search_moment(ex->config.store);

    read->history.since = read->history.since == 0 || read->history.since > now ? now : read->history.since;
    return indexes_park_reason(indexes_check(ex, in, read->history.since));
}

/* A write waits for a long query of its session, which could not restart if it were piggybacked on the entry. Writes
 * also wait if they would take the memory that an index needs to be rebuilt after a restart. */
enum exec_outcome indexes_check_at_leader(struct executor *ex, const struct exec_request *request,
                                          const struct store_request *in)
{
    struct exec_session *s = request->session;

    s->has_long_query = s->has_long_query && !list_empty(&s->reads);
    if (!exec_is_logged(request)) {
        s->has_long_query |= in->command != NULL && (in->command->categories & CATEGORY_SEARCH) != 0 &&
                             (ex->work.kind == WORK_ENTRY || store_search_has_long_queries(ex->config.store));
    } else if (s->has_long_query) {
        return EXEC_BEHIND;
    } else if (ex->reads.unbuilt_bytes > 0 && !s->is_internal && admission_competes(ex, in, ex->reads.unbuilt_bytes)) {
        ex->route.wakes_each_iteration = true;
        return EXEC_INDEX_LAGS;
    }
    const enum store_readiness readiness = indexes_prepare(ex, in, request->history.since);
    s->has_long_query |= readiness == STORE_QUERY_IS_EARLY;
    return indexes_park_reason(readiness);
}

void indexes_poll(struct executor *ex)
{
    if (ex->work.kind == WORK_ENTRY) {
        return;
    }
    const enum store_backfill backfill = store_search_step(ex->config.store);
    ex->reads.has_indexes = store_has_indexes(ex->config.store);
    ex->reads.unbuilt_bytes = store_search_unbuilt_bytes(ex->config.store);
    if (backfill != STORE_BACKFILL_IDLE) {
        executor_schedule(ex);
    }
    if (backfill != STORE_BACKFILL_BUSY && ex->reads.await_index) {
        ex->reads.await_index = false;
        queues_wake(&ex->queues);
    }
}
