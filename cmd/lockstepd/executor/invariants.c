/* What holds for a session and its requests between two events, in each state of queue.h. */
#include <assert.h>

#include "cmd/lockstepd/executor/internal.h"

/* At most this many requests of a queue are checked. */
#define CHECKED_MAX 32u

static void check_request(const struct exec_request *request)
{
    const struct exec_session *s = request->session;

    assert(request->state != EXEC_NEW);
    assert(request->state == EXEC_DONE || (request->kept == NULL && request->error == NULL) ||
           executor_uses_store(s->executor));
    switch ((enum exec_state)request->state) {
    case EXEC_PARKED:
        assert(request->record != NULL);
        assert(request->outcome >= EXEC_BEHIND);
        assert(request != s->queued || request->outcome == EXEC_QUEUED);
        break;
    case EXEC_DONE:
        assert(request->outcome >= EXEC_EXECUTED);
        break;
    case EXEC_WRITE:
        assert(exec_is_logged(request));
        break;
    case EXEC_PIGGYBACKED:
    case EXEC_READ:
    case EXEC_LOCAL:
        assert(!exec_is_logged(request));
        assert(request->record != NULL);
        break;
    case EXEC_REMOTE:
        assert(!s->is_proxy);
        assert(request->record != NULL);
        assert(request->number != 0);
        break;
    case EXEC_NEW:
    case EXEC_STATES:
        break;
    }
}

void exec_session_check(const struct exec_session *s)
{
    uint64_t n = 0, away = 0, parked = 0, bytes = 0;

    for (const struct list *l = s->queue.next; l != &s->queue && n < CHECKED_MAX; l = l->next, n++) {
        const struct exec_request *request = LIST_OWNER(l, struct exec_request, queue_link);
        assert(request->session == s);
        check_request(request);
        away += request->state >= EXEC_WRITE;
        parked += request->state == EXEC_PARKED;
        bytes += request->budget_bytes;
    }
    if (n < CHECKED_MAX) {
        assert(n == s->submitted - s->ended);
        assert(away == s->away);
        assert(parked == s->parked);
        assert(bytes == s->budget_bytes);
    }
    assert((s->queued != NULL) == fair_flow_waits(&s->flow));
    assert(s->parked == 0 || s->away > 0 || s->queued != NULL || !list_empty(&s->link)); /* something will wake it */
    assert(s->parked > 0 || s->holder.holds == NULL);
    assert(s->holder.holds != NULL || list_empty(&s->holder.waiters));
}
