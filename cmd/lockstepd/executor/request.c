/* The executor's sessions, and the submission of requests. */
#include "cmd/lockstepd/executor/request.h"

#include <assert.h>

#include "cmd/lockstepd/executor/internal.h"

/* --- Sessions ----------------------------------------------------------------------------------------------------- */

void exec_session_init(struct executor *ex, struct exec_session *s)
{
    *s = (struct exec_session){.executor = ex, .id = ++ex->next_session_id};
    list_init(&s->queue);
    list_init(&s->link);
    list_init(&s->holder.waiters);
    list_init(&s->reads);
    list_init(&s->reads_link);
}

void exec_session_hang_up(struct executor *ex, struct exec_session *s)
{
    if (s->holder.hung_up_at != 0) {
        return;
    }
    s->holder.hung_up_at = list_empty(&s->queue) ? ++ex->queues.arrivals
                                                 : LIST_OWNER(s->queue.prev, struct exec_request, queue_link)->arrival;
    for (const struct list *l = s->queue.next; l != &s->queue && s->parked > 0; l = l->next) {
        const struct exec_request *request = LIST_OWNER(l, struct exec_request, queue_link);
        if (request->state == EXEC_PARKED && exec_is_logged(request)) {
            closed_hold(request);
        }
    }
    if (s->away > 0 && s->parked == 0 && s->route.node == ex->config.id) {
        queue_keep_requests(s); /* its scripts may leave their batches again (writes/rerun.h) */
    }
    forward_hang_up(ex, s);
}

void exec_session_detach(struct executor *ex, struct exec_session *s)
{
    exec_session_hang_up(ex, s);
    stops_session_ends(ex, s);
    budget_detach(s);
    s->detached = true;
    if (s->parked > 0) {
        queue_make_due(s);
    }
}

/* --- Records ------------------------------------------------------------------------------------------------------ */

bool exec_new_record(struct exec_request *request, size_t len)
{
    struct block_pool *small = &request->session->executor->small_records;

    request->record = len <= EXEC_SMALL_RECORD_BYTES
                          ? block_pool_get(small, sizeof *request->record + EXEC_SMALL_RECORD_BYTES)
                          : store_record_copy(NULL, len);
    if (request->record != NULL) {
        request->record->len = (uint32_t)len;
        exec_count_record(request->session->executor, (uint32_t)len, 1);
        budget_charge(request, len);
    }
    return request->record != NULL;
}

/* True if there is memory to copy the request. Only new requests of clients are ever refused. */
static bool may_keep(const struct exec_request *request, size_t len)
{
    struct executor *ex = request->session->executor;

    return request->state != EXEC_NEW || request->session == &ex->own ||
           (request->command != NULL && (request->command->flags & COMMAND_INTERNAL) != 0) ||
           account_reserve_request(ex->config.account, len, !ex->scheduler.leads);
}

bool exec_keep_record(struct exec_request *request, const struct store_request *in)
{
    const size_t len = request->record == NULL ? store_request_bytes(in) : 0;

    if (len > 0 && (len <= BUDGET_SMALL_BYTES || may_keep(request, len)) && exec_new_record(request, len)) {
        store_request_write(request->record->bytes, in, len);
    }
    return request->record != NULL;
}

/* --- Submitting --------------------------------------------------------------------------------------------------- */

bool exec_is_permitted(struct exec_request *request, const struct store_request *in)
{
    struct exec_session *s = request->session;

    /* The `user` of a detached session is no longer updated, so a match with it proves nothing. */
    if ((request->user.id == s->user.id && request->user.mark == s->user.mark && !s->detached) || s->owner == NULL) {
        return true;
    }
    const char *error = s->owner->check_again(s, in, &request->user);
    if (error != NULL) {
        queue_refuse(request, error);
    }
    return error == NULL;
}

void executor_submit(struct executor *ex, struct exec_session *s, struct exec_request *request,
                     const struct store_command *command, const struct iovec *argv, unsigned argc)
{
    const struct store_request in = {.command = command, .argv = argv, .argc = argc, .database = s->database};

    assert(command != NULL);
    assert(argc > 0);
    queue_add(s, request, command);
    route_request(ex, request, &in);
}

void executor_submit_as(struct exec_session *s, struct exec_request *request, struct exec_user user,
                        enum exec_read_mode mode, const struct store_request *in)
{
    queue_add(s, request, in->command);
    request->user = user;
    request->mode = (uint8_t)mode;
    route_request(s->executor, request, in);
}
