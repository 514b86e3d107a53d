/* A run with writes goes to the coordinator as one transaction. As in any transaction, each command has its own reply
 * or error. */
#include "cmd/lockstepd/session/shards/staging/internal.h"

#include <stdlib.h>

#include "net/scan/resp_scan.h"
#include "store/merge.h"

/* These commands mean something else in a transaction, or can abort it. */
#define NOT_PLAIN                                                                                                      \
    (COMMAND_SCRIPT | COMMAND_GUARD | COMMAND_BLOCKING | COMMAND_LEDGER | COMMAND_PUBSUB | COMMAND_NO_MULTI |          \
     COMMAND_ALL_KEYS | COMMAND_INSPECTS)

/* Requests to a merge group are not batched, since it refuses a whole transaction because of one command. */
unsigned batched_parts(const struct staging *st, const struct router_input *input)
{
    return session_pipeline_order(st->session) == PIPELINE_ORDER_BATCH && input->head.kind == FORWARD_COMMAND &&
           (input->flags & ROUTER_NEEDS_SESSION) == 0 && input->to.slot < KEY_SLOTS &&
           (input->in->command->flags & NOT_PLAIN) == 0 && input->in->command->reaches == NULL &&
           !store_is_merge_group(group_name(input->to.group));
}

/* An error in place of the array, such as -UNKNOWN, holds for each command. */
static void take_cb(struct router_operation *operation, enum exec_outcome outcome, struct iovec reply)
{
    struct staging *st = LIST_OWNER(operation, struct staging, operation);
    struct iovec elements = reply;

    if (st->session->conn == NULL) {
        return;
    }
    if (outcome != EXEC_EXECUTED && outcome != EXEC_NOT_KNOWN) {
        staging_fall_back(st);
        return;
    }
    const bool is_array = resp_scan_enter(&elements, st->n_running);
    router_stats(staging_router(st))->coordinated += is_array ? st->n_running - 1 : 0; /* the router counts one */
    while (st->n_running > 0) {
        staging_answer(st, outcome, is_array ? resp_scan_take(&elements) : reply);
    }
}

void batched_start(struct staging *st)
{
    const struct staged *at = staged_after(&st->requests);
    struct store_queued *commands = malloc(st->n_running * sizeof *commands);
    const struct store_request all = {.commands = commands, .n_commands = st->n_running};
    struct router_input input = at->input;

    for (unsigned i = 0; commands != NULL && i < st->n_running; i++, at = staged_after(&at->link)) {
        commands[i] = (struct store_queued){at->input.in->argv, at->input.in->argc, at->input.in->database};
    }
    input.in = &all;
    input.to.slot = STORE_SEVERAL_SLOTS;
    input.flags = ROUTER_COORDINATED;
    input.head.kind = FORWARD_RECORD;
    st->operation.take = take_cb;
    if (commands == NULL || !router_operation_add(&st->operation, &input, true)) {
        staging_fall_back(st);
    }
    free(commands);
}
