#include "cmd/lockstepd/executor/writes/rerun.h"

#include <assert.h>

#include "base/levels.h"
#include "cmd/lockstepd/executor/transactions/state.h"
#include "cmd/lockstepd/executor/writes/substitute.h"
#include "consensus/plant.h"
#include "store/arg.h"

/* True if an earlier request of the session has left its batch, and may be executed later. */
static bool would_overtake(const struct exec_request *request)
{
    const struct exec_request *before = queue_before(request);

    while (before != NULL && before->state == EXEC_DONE && before->outcome < EXEC_BEHIND) {
        before = queue_before(before);
    }
    return before != NULL && (before->state == EXEC_PARKED || before->state == EXEC_DONE) &&
           !request->session->is_internal && !PLANT(PLANT_BATCH_OVERTAKES);
}

static enum exec_outcome outcome_of(struct executor *ex, struct exec_request *write,
                                    const struct store_failure *failure)
{
    switch (failure->kind) {
    case STORE_FAILURE_REFUSED:
        if (failure->needed_bytes == 0 || write->only_here || queue_is_abandoned(write->session)) {
            return EXEC_REFUSED;
        }
        write->history.needed_bytes = failure->needed_bytes; /* admission_check evicts keys for that, or refuses it */
        ex->route.wakes_each_iteration = true;
        return EXEC_NOT_READY;
    case STORE_FAILURE_AGAIN:
        ex->route.wakes_each_iteration |= write->history.is_held_back;
        return write->history.is_held_back ? EXEC_NOT_READY : EXEC_UNDECIDED;
    case STORE_FAILURE_FOREIGN:
        if (write->session->is_proxy && !PLANT(PLANT_BATCH_OVERTAKES)) {
            proxy_decline_later(write->session);
        }
        return EXEC_FOREIGN_KEY;
    case STORE_FAILURE_BUSY:
        if (write->reach != EXEC_REACH_ONE_SHOT) {
            reservations_meet_lock(ex, write,
                                   (failure->slot < KEY_SLOTS ? lanes_owner(ex, failure->slot) : failure->shard) %
                                       STORE_SHARDS_MAX);
        }
        return blocked_writes_await_slot(ex, write, failure->slot);
    case STORE_FAILURE_BROKEN:
        return blocked_writes_await_shard(ex, write, failure->shard);
    case STORE_FAILURE_BACKLOG:
        write->history.has_met_backlog = true;
        return EXEC_BACKLOG;
    default:
        return EXEC_UNDECIDED;
    }
}

/* As in write_submit, a write that lacks memory or disk space is replaced with its substitute. */
static void refuse(struct exec_batch *to, struct exec_request *write, const struct store_request *in, const char *error)
{
    const enum error_code code = error_code_find(error);
    const unsigned full = store_full_database_of(arg_of(error));
    const bool is_oom = code == ERROR_CODE(ERROR_OOM);
    const bool lacks_space = is_oom || code == ERROR_CODE(ERROR_NOSPACE) || full < STORE_DATABASES;
    union substitute substitute;

    error = is_oom && in->command == NULL ? ERROR_EXEC_OOM : error;
    error = full < STORE_DATABASES ? store_full_database_error(full, in->command == NULL) : error;
    const bool is_admission = lacks_space && (exec_reach_crosses(write->reach) || write->write.is_measured);
    const struct store_request *instead =
        is_admission ? substitute_init(&substitute, in, error, replica_feature_level(to->executor->replica)) : NULL;
    write->write.is_measured = false;
    allowance_forget(to->executor, write);
    if (instead == NULL) {
        queue_refuse(write, error);
    } else if (batch_add(to, write, instead) != STORE_OK) {
        queue_refuse(write, ERROR_NO_MEMORY);
    }
}

/* Move the write to the batch `to`, or else park or refuse it. `failure` is NULL unless this write has failed. */
static void keep_or_park_write(struct exec_batch *to, struct exec_request *write, const struct store_request *in,
                               const struct store_failure *failure)
{
    struct executor *ex = to->executor;
    enum exec_outcome outcome = would_overtake(write) ? EXEC_BEHIND
                                : failure != NULL     ? outcome_of(ex, write, failure)
                                                      : EXEC_UNDECIDED;

    if (outcome == EXEC_UNDECIDED && ex->closed.holds.n > 0) {
        outcome = closed_check(write, in);
    }
    if (outcome == EXEC_UNDECIDED && exec_reach_crosses(write->reach)) {
        outcome = blocked_writes_check(ex, write, in);
    }
    if (outcome == EXEC_UNDECIDED && ex->reclaims.is_needed) {
        outcome = reclaims_check(ex, write, in);
    }
    write->clears = 0;
    write->write.is_answered = false;
    if (outcome == EXEC_REFUSED && failure != NULL) {
        refuse(to, write, in, failure->error);
    } else if (outcome != EXEC_UNDECIDED) {
        (void)exec_keep_record(write, in);
        queue_report(write, outcome);
    } else if (batch_add(to, write, in) != STORE_OK) {
        queue_refuse(write, ERROR_NO_MEMORY);
    }
}

struct requeueing {
    enum rerun_scope scope;
    struct list firsts; /* the first request of each session that has left */
};

/* True if the write may leave its batch and be queued again. A node's own commands can't be parked. */
static bool may_requeue(const struct exec_request *write, const struct store_request *in, enum rerun_scope scope)
{
    const bool is_in_scope = scope == RERUN_ALL ? batch_needs_speculation(write, in) || admission_has_growth_rule(in)
                                                : batch_needs_speculation(write, in) && write->reach != EXEC_REACH_SLOT;

    return scope == RERUN_LANE ||
           ((is_in_scope || scope == RERUN_CLIENTS) && !exec_is_of_node(write) && !PLANT(PLANT_BATCH_OVERTAKES));
}

/* Takes the write out of its batch, to be queued again. Time in the backlog must not count as waiting for a move, or as
 * silence of the leader. */
static void requeue(struct exec_request *write, const struct store_request *in, struct list *firsts)
{
    if (!would_overtake(write)) {
        list_push(firsts, &write->link);
        queue_keep_requests(write->session);
    }
    if (write->session->is_proxy) {
        (void)proxy_keep_waiting(write, exec_now_us(write->session->executor));
    }
    if (write->history.awaited == 0 && write->reach != EXEC_REACH_ONE_SHOT) {
        write->history.parked_until_us = 0;
    }
    write->clears = 0;
    (void)exec_keep_record(write, in);
    queue_report(write, EXEC_BEHIND);
}

/* Rebuild the sealed batch from the requests that stay. `leaving` may be NULL. */
static void rebuild_batch(struct exec_batch *batch, const struct store_failure *failure, struct requeueing *leaving)
{
    struct store_entry_reader reader;
    struct exec_request *request;
    struct list requests;
    void *data = batch->data;

    store_entry_reader_init(&reader, data, batch->len);
    list_take(&requests, &batch->requests);
    batch->data = NULL;
    batch->bytes = 0;
    admission_release(batch, batch->growth);
    batch_drop_work(batch, batch->work_ns);
    batch->scripts = batch->clients = batch->tags = 0;
    for (unsigned i = 0; (request = exec_first(&requests)) != NULL;) {
        list_remove(&request->link);
        if (request->state == EXEC_PIGGYBACKED && would_overtake(request)) {
            queue_report(request, EXEC_BEHIND);
        } else if (request->state == EXEC_PIGGYBACKED && batch->executor->reclaims.is_needed &&
                   reclaims_block_piggybacked(batch->executor, request)) {
            queue_report(request, EXEC_BACKLOG);
        } else if (request->state == EXEC_PIGGYBACKED) {
            list_push(&batch->requests, &request->link);
        } else if (reader.no_memory || !store_entry_next(&reader)) {
            queue_refuse(request, ERROR_NO_MEMORY);
        } else if (leaving != NULL &&
                   (may_requeue(request, &reader.request, leaving->scope) || would_overtake(request))) {
            request->history.has_had_turn = leaving->scope != RERUN_ALL && leaving->scope != RERUN_CLIENTS;
            requeue(request, &reader.request, &leaving->firsts);
        } else {
            const bool is_blamed = failure != NULL && (i++ == failure->request || PLANT(PLANT_REFUSAL_SPREADS));
            keep_or_park_write(batch, request, &reader.request, is_blamed ? failure : NULL);
        }
    }
    store_entry_reader_fini(&reader);
    free(data);
}

static void rebuild_queue(struct executor *ex, const struct store_failure *failure, struct requeueing *leaving)
{
    struct writes *w = &ex->writes;

    assert(w->open == NULL);
    for (struct list *l = w->queue.next, *next; l != &w->queue; l = next, failure = NULL) {
        struct exec_batch *batch = LIST_OWNER(l, struct exec_batch, link);
        next = l->next;
        if (list_empty(&batch->requests) || (batch->lane != NULL && failure == NULL)) {
            continue;
        }
        w->queue_bytes -= batch->bytes;
        if (!batch_seal(batch, 0, STORE_LEVEL_MAX)) {
            list_remove(l);
            batch_fail(batch, ERROR_CODE(ERROR_NO_MEMORY));
            continue;
        }
        rebuild_batch(batch, failure, leaving);
        w->queue_bytes += batch->bytes;
        if (list_empty(&batch->requests)) {
            writes_withdraw(ex, batch);
        }
    }
}

void rerun_prepare(struct executor *ex, const struct store_failure *failure)
{
    assert(!list_empty(&ex->writes.queue));
    LIST_OWNER(ex->writes.queue.next, struct exec_batch, link)->run_max =
        failure->kind == STORE_FAILURE_LATER ? failure->request : 0;
    rebuild_queue(ex, failure, NULL);
}

static void route_soon(struct list *firsts)
{
    for (struct exec_request *first; (first = exec_first(firsts)) != NULL;) {
        list_remove(&first->link);
        queue_make_due(first->session);
    }
}

void rerun_dissolve(struct exec_batch *batch)
{
    struct requeueing leaving = {.scope = RERUN_LANE};

    if (!batch_seal(batch, 0, STORE_LEVEL_MAX)) {
        batch_fail(batch, ERROR_CODE(ERROR_NO_MEMORY));
        return;
    }
    list_init(&leaving.firsts);
    rebuild_batch(batch, NULL, &leaving);
    route_soon(&leaving.firsts);
    batch_free(batch);
}

void rerun_requeue(struct executor *ex, enum rerun_scope scope)
{
    struct requeueing leaving = {.scope = scope};

    assert(ex->scripts.batch == NULL);
    list_init(&leaving.firsts);
    rebuild_queue(ex, NULL, &leaving);
    route_soon(&leaving.firsts);
}
