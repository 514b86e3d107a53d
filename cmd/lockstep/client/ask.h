/* Sends one command to a node over a connection of its own. These functions never send a command again after a failure,
 * so they also suit commands that are not idempotent. Any thread.
 *
 *   struct ask ask = {.argc = 2, .argv = words, .timeout_ms = 1000};
 *   const bool ok = ask_once(&ask, &node) && reply_read(&ask.reply, &item);
 *   ask_fini(&ask);
 */
#ifndef LOCKSTEP_LOCKSTEP_CLIENT_ASK_H
#define LOCKSTEP_LOCKSTEP_CLIENT_ASK_H

#include "cmd/lockstep/client/connection.h"

struct ask {
    /* public */
    int argc;
    const char *const *argv;
    const size_t *lens;  /* may be NULL if the arguments end with a NUL */
    unsigned timeout_ms; /* limits connecting and logging in, and by default the wait for the reply */
    unsigned answer_ms;  /* limits the wait for the reply, unless it is 0 */
    size_t bytes_max;    /* limits the reply; the default is CONNECTION_ANSWER_BYTES */
    /* results */
    struct reply_cursor reply;        /* is valid until the next call with this struct */
    char error[CONNECTION_ERROR_MAX]; /* says why there is no reply */
    /* private */
    struct connection *connection;
};

/* Returns true if the node has replied, even with an error. Otherwise the command may or may not have been executed.
 * The same struct can then be used to ask another node. */
bool ask_once(struct ask *ask, const struct address *node);
/* Calls ask_once, and reads the first item of the reply. */
bool ask_item(struct ask *ask, const struct address *node, struct reply_item *item);
/* Calls ask_once. If the node refuses the command and names its leader, sets `node` to the leader and asks that once.
 */
bool ask_leader(struct ask *ask, struct address *node);
/* Closes the connection, if there is one. `error` stays valid. */
void ask_fini(struct ask *ask);

#endif
