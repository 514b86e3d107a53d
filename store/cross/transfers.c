/* Handles a request across shards that is refused for lack of memory or disk space. If it is a retry of transfers, its
 * client must not be told that nothing was transferred (store/commands/ledger/idmp_lookup.h). So the shard of each
 * ledger is asked whether it has the transfer. */
#include "store/arg.h"
#include "store/command.h"
#include "store/commands/ledger/idmp_lookup.h"
#include "store/speculation/speculation.h"

void cross_lookup_transfers(struct store_scripts *s, const struct store_request *recall, struct store_reply *reply)
{
    struct iovec argv[LEDGER_IDMP_LOOKUP_PART_ARGS];
    const size_t first = s->cross.exchange.n_tickets;
    for (unsigned i = 0; ledger_idmp_lookup_part(recall, i, argv); i++) {
        const struct operation operation = operation_of(OPERATION_RUN, argv, LEDGER_IDMP_LOOKUP_PART_ARGS, 0);
        exchange_send(s, cross_shard_of(s, argv[operation.request.command->keys[0].first]), &operation);
    }
    if (s->cross.exchange.n_tickets == first) {
        speculation_fail(s, STORE_FAILURE_BROKEN);
    } else if (exchange_wait(s)) {
        size_t chosen = first;
        while (chosen + 1 < s->cross.exchange.n_tickets &&
               !arg_equal(exchange_first(s, chosen).text, arg_of(STORE_TRANSFERDONE))) {
            chosen++;
        }
        exchange_play(s, chosen, reply);
    }
    exchange_release(s, first);
}

bool cross_idmp_lookup_refused(struct store_scripts *s, size_t check, struct store_reply *reply)
{
    struct reply_reader reader = exchange_reply(s, check);
    struct reply_element element;
    struct store_idmp_lookup recall;
    reply_next(&reader, &element);
    if (element.kind != REPLY_ARRAY || element.n != 2 ||
        !ledger_idmp_lookup_init(&recall, s->running.caller.request, "")) {
        return false;
    }
    reply_next(&reader, &element);
    recall.argv[1] = element.text; /* the refusal */
    cross_lookup_transfers(s, &recall.request, reply);
    return true;
}
