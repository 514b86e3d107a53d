/* Messages to channels. They go through the log, so that all subscribers see them in one order with the writes. The
 * store has no subscribers, and only notifies its observers. */
#include "store/commands/call.h"
#include "store/keyspace/mutation.h"

/* Replies 0. The store doesn't know the number of subscribers; the node that sends the reply does. */
static void publish(struct store_call *call, enum store_event event)
{
    (void)keyspace_should_continue(call->store, KEYSPACE_WORK_KEY); /* the last message may have had many subscribers */
    mutation_published(call->store, event, call->argv[1], call->argv[2]);
    reply_integer(call, 0);
}

void cmd_publish(struct store_call *call)
{
    publish(call, STORE_EVENT_PUBLISH);
}

void cmd_spublish(struct store_call *call)
{
    publish(call, STORE_EVENT_SPUBLISH);
}
