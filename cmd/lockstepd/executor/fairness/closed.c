#include "cmd/lockstepd/executor/fairness/closed.h"

#include <assert.h>

#include "cmd/lockstepd/executor/internal.h"

void closed_fini(struct closed *closed)
{
    assert(closed->holds.n == 0);
    buckets_fini(&closed->holds.by_key);
}

void closed_hold(const struct exec_request *write)
{
    struct closed *closed = &write->session->executor->closed;
    struct store_request_reader reader = {0};

    if (store_request_read(&reader, write->record->bytes)) {
        key_holds_add(&closed->holds, &write->session->holder, &reader.request);
    }
    store_request_reader_fini(&reader);
}

void closed_release(struct exec_session *s)
{
    key_holds_release(&s->executor->closed.holds, &s->holder);
    while (!list_empty(&s->holder.waiters)) {
        queue_make_due(LIST_OWNER(s->holder.waiters.next, struct exec_session, link));
    }
}

enum exec_outcome closed_check(const struct exec_request *write, const struct store_request *in)
{
    struct exec_session *s = write->session;
    struct key_holder *holder =
        exec_is_of_node(write) ? NULL : key_holds_find(&s->executor->closed.holds, &s->holder, in, write->arrival);

    if (holder == NULL) {
        return EXEC_UNDECIDED;
    }
    if (list_empty(&s->link)) {
        list_push(&holder->waiters, &s->link);
    } else {
        queue_make_due(s); /* it may have replies to deliver, and is checked again after that */
    }
    return EXEC_AFTER_CLOSED;
}
