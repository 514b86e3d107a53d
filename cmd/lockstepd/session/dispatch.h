/* Decides where a client's request goes: to the executor, to a command of the node itself, or into a transaction. Loop
 * thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_DISPATCH_H
#define LOCKSTEP_LOCKSTEPD_SESSION_DISPATCH_H

#include "net/server.h"
#include "store/command.h"

struct call;
struct command_entry;
struct session;
struct wait;

/* One request of a client, borrowed while it is routed. */
struct client_request {
    const struct command_entry *entry; /* the command, or NULL if it is unknown */
    const struct iovec *argv;
    unsigned argc;
    unsigned conditions; /* bits of enum condition (checks.h) */
    const char *refusal; /* an error, for reasons that the command can't know; NULL: none */
    bool is_retry;       /* it was deferred, and is dispatched again */
    bool is_forwarded;   /* the request goes to whichever shard owns its keys */
    unsigned slot;       /* if it is forwarded: the result of store_request_slot */
};

/* Returns how many requests a connection whose input has ended may have above its user's budget, so that they keep
 * their place before later writes. None, if memory is short. */
unsigned dispatch_ended_pending_max(const struct session *session);
/* Dispatches one request of a session. Implements server_config.request. */
bool dispatch_request(void *session, struct conn *conn, const struct iovec *argv, unsigned argc);
/* Implements server_config.preview. */
void dispatch_preview(void *sessions, const struct server_preview *previews, unsigned n);
/* Run a command that the node answers by itself, and count it. */
void dispatch_run(const struct command_entry *entry, struct call *call);
/* Defer the request in a wait, whose `run` is dispatch_again or leads to it. If memory is exhausted, it returns false
 * and sets request->refusal. */
bool dispatch_later(struct session *session, struct client_request *request, void (*run)(struct wait *wait));
/* End the wait, and route its request. */
void dispatch_again(struct wait *wait);
/* Re-checks a request that only waits for earlier replies. Once the input has ended, it may no longer have to wait. */
void dispatch_again_if_deferred(struct wait *wait);
/* True unless the request is forwarded to another shard. */
bool dispatch_is_for_own_shard(const struct session *session, const struct client_request *request);
/* Call after submitting a request. Pauses the session while its user is above its budget. */
void dispatch_check_load(struct session *session);

#endif
