#include "cmd/lockstep/client/ask.h"

#include "base/error.h"
#include "cmd/topology/answer.h"

bool ask_once(struct ask *ask, const struct address *node)
{
    ask_fini(ask);
    ask->connection = connection_open(node, ask->timeout_ms, false, ask->error);
    if (ask->connection == NULL) {
        return false;
    }
    connection_limit(ask->connection, ask->answer_ms != 0 ? ask->answer_ms : ask->timeout_ms,
                     ask->bytes_max != 0 ? ask->bytes_max : CONNECTION_ANSWER_BYTES);
    return (connection_send(ask->connection, ask->argc, ask->argv, ask->lens) &&
            connection_read(ask->connection, &ask->reply)) ||
           FAIL(ask->error, "%s", connection_error(ask->connection));
}

bool ask_item(struct ask *ask, const struct address *node, struct reply_item *item)
{
    return ask_once(ask, node) && (reply_read(&ask->reply, item) || FAIL(ask->error, "the server's reply is not RESP"));
}

bool ask_leader(struct ask *ask, struct address *node)
{
    char text[ANSWER_TEXT_BYTES];
    struct reply_item item;

    if (!ask_once(ask, node)) {
        return false;
    }
    struct reply_cursor cursor = ask->reply;
    if (!reply_read(&cursor, &item) || item.type != '-') {
        return true;
    }
    (void)snprintf(text, sizeof text, "-%.*s", (int)item.len, item.text);
    const struct answer answer = answer_of(text);
    if (answer.kind != ANSWER_ELSEWHERE) {
        return true;
    }
    *node = answer.address;
    return ask_once(ask, node);
}

void ask_fini(struct ask *ask)
{
    connection_close(ask->connection);
    ask->connection = NULL;
}
