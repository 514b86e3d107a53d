#include "cmd/lockstepd/executor/transactions/state.h"

static bool has_begun(const struct exec_batch *batch)
{
    return batch->executor->scripts.batch == batch || batch->effects != NULL;
}

/* Returns the first queued batch, starting at `from`, that belongs to no lane, or NULL if there is none. */
static const struct exec_batch *skip_lanes(const struct executor *ex, const struct list *from)
{
    for (; from != &ex->writes.queue; from = from->next) {
        if (LIST_OWNER(from, const struct exec_batch, link)->lane == NULL) {
            return LIST_OWNER(from, const struct exec_batch, link);
        }
    }
    return NULL;
}

/* True if ordinary writes wait to be proposed. The round that runs has left the queue. */
static bool has_writes(const struct executor *ex)
{
    const struct exec_batch *first = skip_lanes(ex, ex->writes.queue.next);

    return ex->writes.open != NULL ||
           (first != NULL && (first != ex->transactions->rounds.next || skip_lanes(ex, first->link.next) != NULL));
}

void rounds_enqueue(struct executor *ex, struct exec_batch *batch)
{
    struct exec_batch *next = ex->transactions->rounds.next;

    writes_insert(ex, batch, next != NULL && !has_begun(next) ? next : NULL);
}

/* Waiting for the log to drain lets more records share the round's entry, but must not hold up other writes. */
bool rounds_may_skip_drain(const struct exec_batch *batch)
{
    const struct executor *ex = batch->executor;

    return batch->is_shared && batch == ex->transactions->rounds.next && has_writes(ex) &&
           branches_work(ex) != BRANCHES_ADMITTED_FRAMES;
}

void rounds_fill(struct executor *ex, struct store_batch *entry)
{
    struct rounds *r = &ex->transactions->rounds;
    struct exec_batch *batch = ex->scripts.batch;
    const bool is_next = r->next != NULL && (batch == r->next || skip_lanes(ex, ex->writes.queue.next) == r->next);

    if (!has_writes(ex)) {
        branches_admit(ex);
    }
    branches_fill(ex, batch, entry, !ex->scripts.speculation.is_early && (is_next || !has_writes(ex)));
}

void rounds_poll(struct executor *ex)
{
    struct rounds *r = &ex->transactions->rounds;

    if (r->next != NULL && r->next->proposed) {
        r->next = NULL;
    }
    if (r->next != NULL && has_begun(r->next)) {
        return;
    }
    const enum branches_work work = branches_work(ex);
    const bool is_first = r->next != NULL && ex->writes.queue.next == &r->next->link;
    if (r->next != NULL && (work == BRANCHES_IDLE || (work == BRANCHES_NEW_FRAMES && is_first && has_writes(ex)))) {
        writes_withdraw(ex, r->next);
    }
    if (r->next == NULL && work != BRANCHES_IDLE) {
        eviction_keep_headroom(ex);
        r->next = writes_add_speculation(ex);
        if (r->next != NULL) {
            r->next->drains = true;
            branches_admit(ex);
        }
    }
}

void rounds_batch_ends(struct exec_batch *batch, bool is_freed)
{
    struct executor *ex = batch->executor;
    struct rounds *r = &ex->transactions->rounds;

    branches_carrier_ends(ex, batch);
    r->next = is_freed && r->next == batch ? NULL : r->next;
}
