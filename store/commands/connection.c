/* Commands that need no data. The store implements them so that they can be part of a transaction. */
#include "store/commands/call.h"

void cmd_ping(struct store_call *call)
{
    if (call->argc > 2) {
        reply_error(call, "ERR wrong number of arguments for 'ping' command");
    } else if (call->argc == 2) {
        reply_bulk(call, call->argv[1]);
    } else {
        reply_status(call, "PONG");
    }
}

void cmd_echo(struct store_call *call)
{
    reply_bulk(call, call->argv[1]);
}

/* UNWATCH does nothing in a transaction, since EXEC has already compared the revisions of the watched keys. */
void cmd_unwatch(struct store_call *call)
{
    reply_ok(call);
}
