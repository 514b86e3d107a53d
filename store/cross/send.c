/* LEDGER.SEND between ledgers of two shards. */
#include "store/commands/ledger/send.h"
#include "store/speculation/speculation.h"

static void send_to_owner(const struct cross_call *call, enum operation_kind kind, const struct send_command *command,
                          unsigned flags)
{
    cross_send(call, operation_of(kind, command->argv, command->argc, call->request.database), flags);
}

static bool read_check_result(const struct cross_call *call, size_t ticket, int64_t *verdict)
{
    struct reply_reader reader = exchange_reply(call->scripts, ticket);
    struct reply_element element;
    reply_next(&reader, &element);
    if (element.kind == REPLY_ARRAY && element.n == 1) {
        reply_next(&reader, &element);
    }
    if (element.kind == REPLY_INTEGER) {
        *verdict = element.integer;
    } else if (element.kind == REPLY_ERROR) {
        call->reply->reply.ops->error(&call->reply->reply, element.text.iov_base, element.text.iov_len);
    } else {
        speculation_fail(call->scripts, STORE_FAILURE_LATER);
    }
    return element.kind == REPLY_INTEGER;
}

static bool try_halves_cb(void *ctx, const struct send *send, int64_t verdicts[SEND_SIDES])
{
    const struct cross_call *call = ctx;
    const size_t first = call->scripts->cross.exchange.n_tickets;
    for (unsigned i = 0; i < SEND_SIDES; i++) {
        send_to_owner(call, OPERATION_DRY_RUN, &send->halves[i], 0);
    }
    bool ok = exchange_wait(call->scripts);
    for (unsigned i = 0; ok && i < SEND_SIDES; i++) {
        ok = read_check_result(call, first + i, &verdicts[i]);
    }
    exchange_release(call->scripts, first);
    return ok;
}

static void run_cb(void *ctx, const struct send_command *command)
{
    send_to_owner(ctx, OPERATION_RUN, command, OPERATION_QUIET | OPERATION_ESSENTIAL);
}

static void answer_cb(void *ctx, const struct send_command *command, bool must_succeed)
{
    const struct cross_call *call = ctx;
    const size_t ticket = call->scripts->cross.exchange.n_tickets;
    send_to_owner(call, OPERATION_RUN, command, must_succeed ? OPERATION_ESSENTIAL : 0);
    exchange_defer(call->scripts, call->reply, ticket, NULL);
}

void cross_ledger_send(const struct cross_call *call)
{
    struct store_call own = {.argv = call->request.argv, .argc = call->request.argc, .reply = &call->reply->reply};
    struct send send;
    if (send_parse(&own, &send)) {
        send_run(&own, &send, &(struct send_host){try_halves_cb, run_cb, answer_cb, (void *)(uintptr_t)call});
    }
}
